// Creates the tasks that only the leader runs. They are created anew each time this replica becomes the leader.

import { setTimeout as sleep } from 'node:timers/promises';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createEventRecorder, type EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createMissingDriverReporter } from './certificates/missing-driver.ts';
import { ClusterPolicyLoop } from './cluster-policies/cluster-policy-loop.ts';
import { addExceptionExpiry } from './exceptions/exception-expiry.ts';
import { PauseHistory } from './exceptions/pause-history.ts';
import { addPauseRequests } from './exceptions/pause-requests.ts';
import type { ControllerMetrics } from './metrics.ts';
import { createPromotion, type Promotion } from './promotion/promotion-loop.ts';
import { createStartupTaintRemover, type StartupTaintRemover } from './startup-taint.ts';
import { StatusLoop, type StatusLoopOptions } from './status/status-loop.ts';
import { type Task, Watches } from './watches.ts';

const FLUSH_MS = 1_000;
const COMPONENT = 'runtime-enforcer-controller';
/**
 * A request for a pause expires after 30 seconds, so the leader must notice a stalled watch of the policies well before
 * that. The API server is asked to end each watch within 10 seconds, so a watch that is silent for 15 seconds has failed.
 * The next watch resumes where the previous one ended, without listing the policies again.
 */
const POLICY_WATCHES = { watchSeconds: 5, silenceMs: 15_000, stableMs: 4_000, listSeconds: 300 };

export interface LeaderTasksContext {
  /** The name of the controller's pod, which appears as the source of Events. */
  readonly host: string;
  readonly log: Logger;
  readonly metrics: ControllerMetrics;
  readonly reportsMissingDriver: boolean;
  /**
   * The key of the taint that keeps pods off a new node. The controller removes the taint once the node's agent is
   * ready. If this is undefined, no taint is removed.
   */
  readonly startupTaint: string | undefined;
  readonly exemptNamespaces: readonly string[];
  readonly maxPauseMs: number;
  readonly status: Omit<StatusLoopOptions, 'client' | 'watches' | 'events' | 'log'>;
}

/** The tasks of one term as the leader, with the parts from which the metrics read. */
export interface LeaderTasks extends Task {
  readonly promotion: Promotion;
  readonly statusLoop: StatusLoop;
  readonly clusterPolicies: ClusterPolicyLoop;
  readonly pauseHistory: PauseHistory;
  readonly taintRemover: StartupTaintRemover | undefined;
}

/** @param client a client that refuses to write once this process is no longer the leader */
export function createLeaderTasks(client: ApiClient, context: LeaderTasksContext): LeaderTasks {
  const { host, log, metrics, reportsMissingDriver, startupTaint: key, exemptNamespaces, status } = context;
  const { namespace, agentSelector } = status;
  const createRecorder = (): EventRecorder =>
    createEventRecorder({
      client,
      component: COMPONENT,
      host,
      onLost: ({ reason, subject }, err) =>
        log.warn({ err, reason, subject }, 'an Event could not be written'),
    });
  const events = createRecorder();
  const exceptionEvents = createRecorder();
  const watches = new Watches({
    client,
    log,
    timingsByResource: new Map([[WORKLOAD_POLICIES, POLICY_WATCHES]]),
  });
  const shared = { client, watches, events, log };

  const statusLoop = new StatusLoop({ ...shared, ...status });
  const pauseHistory = new PauseHistory(context.maxPauseMs);
  addExceptionExpiry({ ...shared, events: exceptionEvents }, pauseHistory);
  addPauseRequests({ ...shared, events: exceptionEvents }, context.maxPauseMs);
  if (reportsMissingDriver) watches.run(createMissingDriverReporter({ ...shared, namespace, agentSelector }));
  watches.run(createEventTask([events, exceptionEvents]));
  return {
    statusLoop,
    pauseHistory,
    promotion: createPromotion({
      ...shared,
      observe: (outcome, durationMs) => metrics.promotion(outcome, durationMs),
    }),
    clusterPolicies: new ClusterPolicyLoop({ ...shared, exemptNamespaces }),
    taintRemover:
      key === undefined ? undefined : createStartupTaintRemover({ ...shared, key, nodes: statusLoop }),
    start: () => watches.start(),
    stop: () => watches.stop(),
  };
}

function createEventTask(recorders: readonly EventRecorder[]): Task {
  return {
    start: () => undefined,
    async stop() {
      // Events are written in the background, so those that were just recorded get a moment to reach the API server.
      const flushed = Promise.all(recorders.map((recorder) => recorder.flush()));
      await Promise.race([flushed, sleep(FLUSH_MS, undefined, { ref: false })]);
      await Promise.all(recorders.map((recorder) => recorder.stop()));
    },
  };
}
