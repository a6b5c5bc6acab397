// Limits the rate of status writes that only update a policy's number of pods, or the nodes of those pods. When the
// limit is reached, the policy that has waited longest is written first.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

/**
 * The rate limit for status writes that only update a policy's number of pods, or their nodes. All policies share it.
 * It is low because each write sends a watch event to every agent.
 */
const RATE = { burst: 60, refillMs: 1_000 };

/** A queue to which the caller adds each policy whose number of pods may have changed. */
export type PodCountQueue = Pick<WorkQueue, 'add' | 'start' | 'stop'>;

export function createPodCountQueue(options: {
  readonly log: Logger;
  readonly intervalMs: number;
  /** Returns whether the number of pods in the policy's status, or the list of their nodes, is out of date. */
  readonly isStale: (policy: string) => boolean;
  readonly write: (policy: string) => void;
}): PodCountQueue {
  const { log, intervalMs, isStale, write } = options;
  const tokens = createTokenBucket(RATE);
  /** The policies that wait for a write, in the order in which they were found to be out of date. */
  const stale = new Set<string>();
  const onFailure = (_: string, err: unknown): void =>
    log.error({ err }, 'counting the pods of a policy failed; will retry');

  const writes = createWorkQueue({
    process() {
      for (const policy of stale) {
        if (!tokens.take(performance.now())) return Math.ceil(tokens.waitMs(performance.now()));
        stale.delete(policy);
        write(policy);
      }
      return undefined;
    },
    onFailure,
  });
  const comparisons = createWorkQueue({
    minIntervalMs: intervalMs,
    beforeProcess: nextTurn,
    process(policy) {
      if (isStale(policy)) {
        stale.add(policy);
        writes.add('');
      } else stale.delete(policy);
      return undefined;
    },
    onFailure,
  });

  return {
    add: (policy) => comparisons.add(policy),
    start() {
      writes.start();
      comparisons.start();
    },
    async stop() {
      await Promise.all([comparisons.stop(), writes.stop()]);
    },
  };
}
