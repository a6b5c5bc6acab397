// Takes part in the leader election, and runs the leader's tasks for as long as this process holds the lease.

import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createLeaseElector, type LeaseTimings } from '@runtime-enforcer/kube/lease-elector';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createLeaderClient } from './leader-client.ts';
import type { Task } from '../watches.ts';

/**
 * The name of the lease. It must stay the same in all releases, or an old and a new controller would both lead during
 * an upgrade. Rancher's Runtime Enforcer uses the same name, so if both products run in one namespace, only one of
 * their controllers leads.
 */
const LEASE_NAME = '4e873589.rancher.io';

export interface LeadershipOptions {
  readonly client: ApiClient;
  /** The namespace in which the Lease object is stored. */
  readonly namespace: string;
  /** The name under which this process holds the lease. It must be unique for each process. */
  readonly identity: string;
  /** The timings of the leader election. If this is undefined, no election is held, and this process always leads. */
  readonly timings: LeaseTimings | undefined;
  /**
   * Creates the leader's tasks each time this process becomes the leader. Writes through `client` fail once the process
   * has lost the leadership.
   */
  readonly createTasks: (client: ApiClient) => Task;
  /** Called just before the leader's tasks are stopped. */
  readonly onStopping: () => void;
  readonly log: Logger;
}

export interface Leadership {
  start(): void;
  /** Stops the leader's tasks, and then releases the lease. */
  stop(): Promise<void>;
  isLeader(): boolean;
}

export function createLeadership(options: LeadershipOptions): Leadership {
  const { client, namespace, identity, timings, createTasks, onStopping, log } = options;
  /**
   * The end of a chain of promises that runs each start and stop of the leader's tasks in turn. The chain ensures that
   * the old tasks have ended before new tasks start.
   */
  let tail: Promise<void> = Promise.resolve();
  let running: Task | undefined;
  let isStopping = false;
  /** Whether this process leads because the election is turned off. */
  let isAlone = false;

  const elector =
    timings &&
    createLeaseElector({
      client,
      namespace,
      name: LEASE_NAME,
      identity,
      timings,
      onStarted: (leadership) => begin(() => !leadership.aborted),
      onStopped: end,
      onError: (err) => log.warn({ err }, 'reading or writing the lease failed; will retry'),
    });
  const isLeader = (): boolean => elector?.isLeader() ?? isAlone;

  function begin(isCurrent: () => boolean): void {
    tail = tail.then(() => {
      if (!isCurrent() || isStopping) return;
      log.info({ identity }, 'started leading');
      running = createTasks(createLeaderClient(client, isLeader));
      running.start();
    });
  }

  function end(reason: string): void {
    tail = tail.then(async () => {
      if (running === undefined) return;
      log.info({ identity, reason }, 'stopped leading');
      onStopping();
      await running.stop();
      running = undefined;
    });
  }

  return {
    start() {
      if (elector !== undefined) {
        elector.start();
        return;
      }
      isAlone = true;
      begin(() => true);
    },
    async stop() {
      isStopping = true;
      // The tasks must end before the lease is released, or the next leader could write at the same time as they do.
      end('stopping');
      await tail;
      isAlone = false;
      await elector?.stop();
      await tail;
    },
    isLeader,
  };
}
