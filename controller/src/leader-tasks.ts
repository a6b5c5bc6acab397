// Creates the tasks that only the leader runs. They are created anew each time this replica becomes the leader, and the
// metrics always read from the current ones.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterPolicyStatus } from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createEventRecorder, type EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createMissingDriverReporter } from './certificates/missing-driver.ts';
import { ClusterPolicyLoop } from './cluster-policies/cluster-policy-loop.ts';
import { createExceptionExpiry } from './exceptions/exception-expiry.ts';
import type { LeaderTask } from './leadership/leadership.ts';
import type { ControllerMetrics } from './metrics.ts';
import { createPromotion, type Promotion } from './promotion/promotion-loop.ts';
import { createStartupTaintRemover, type StartupTaintRemover } from './startup-taint.ts';
import { StatusLoop, type StatusLoopOptions } from './status/status-loop.ts';
import type { StatusGauges } from './status/metrics/status-metrics.ts';

const FLUSH_MS = 1_000;
const COMPONENT = 'runtime-enforcer-controller';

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
  readonly status: Omit<StatusLoopOptions, 'client' | 'events' | 'log'>;
}

export interface LeaderTasks {
  /** Creates new tasks. `client` must refuse to write once this process is no longer the leader. */
  create(client: ApiClient): readonly LeaderTask[];
  promotionDepth(): number;
  /** Returns the status loop's values for the metrics, or undefined if this process is not the leader. */
  statusGauges(): StatusGauges | undefined;
  /** Returns the status of each cluster policy by its name. The map is empty if this process is not the leader. */
  clusterPolicyStatuses(): ReadonlyMap<string, ClusterPolicyStatus>;
  /** Returns the valid cluster policies. The list is empty if this process is not the leader. */
  clusterPolicies(): readonly ClusterWorkloadPolicy[];
  /** Returns the nodes that still have the startup taint. The list is empty if this process is not the leader. */
  taintedNodes(): readonly string[];
}

export function createLeaderTasks(context: LeaderTasksContext): LeaderTasks {
  const { host, log, metrics, reportsMissingDriver, startupTaint, exemptNamespaces, status } = context;
  const { namespace, agentSelector } = status;
  let promotion: Promotion | undefined;
  let statusLoop: StatusLoop | undefined;
  let clusterPolicies: ClusterPolicyLoop | undefined;
  let taintRemover: StartupTaintRemover | undefined;

  function createRecorder(client: ApiClient): EventRecorder {
    return createEventRecorder({
      client,
      component: COMPONENT,
      host,
      onLost: ({ reason, subject }, err) =>
        log.warn({ err, reason, subject }, 'an Event could not be written'),
    });
  }

  function createTaintTask(client: ApiClient, key: string, nodes: StatusLoop): LeaderTask {
    const remover = createStartupTaintRemover({ client, key, nodes, log });
    taintRemover = remover;
    return beforeStop(remover, () => {
      if (taintRemover === remover) taintRemover = undefined;
    });
  }

  return {
    create(client) {
      const events = createRecorder(client);
      const exceptionEvents = createRecorder(client);
      const created = createPromotion({
        client,
        events,
        log,
        observe: (outcome, durationMs) => metrics.promotion(outcome, durationMs),
      });
      promotion = created;
      const loop = new StatusLoop({ ...status, client, events, log });
      statusLoop = loop;
      const managing = new ClusterPolicyLoop({ client, log, exemptNamespaces });
      clusterPolicies = managing;
      const tasks: LeaderTask[] = [
        created,
        beforeStop(managing, () => {
          if (clusterPolicies === managing) clusterPolicies = undefined;
        }),
        createExceptionExpiry({ client, events: exceptionEvents, log }),
      ];
      if (reportsMissingDriver)
        tasks.push(createMissingDriverReporter({ client, events, namespace, agentSelector, log }));
      if (startupTaint !== undefined) tasks.push(createTaintTask(client, startupTaint, loop));
      tasks.push(
        beforeStop(loop, () => {
          if (statusLoop === loop) statusLoop = undefined;
        }),
        createEventTask([events, exceptionEvents]),
      );
      return tasks;
    },
    promotionDepth: () => promotion?.depth() ?? 0,
    statusGauges: () => statusLoop?.gauges(),
    clusterPolicyStatuses: () => clusterPolicies?.statuses() ?? new Map(),
    clusterPolicies: () => clusterPolicies?.policies() ?? [],
    taintedNodes: () => taintRemover?.taintedNodes() ?? [],
  };
}

/** Wraps a task so that `action` runs just before the task is stopped. */
function beforeStop(task: LeaderTask, action: () => void): LeaderTask {
  return {
    name: task.name,
    start: () => task.start(),
    async stop() {
      action();
      await task.stop();
    },
  };
}

function createEventTask(recorders: readonly EventRecorder[]): LeaderTask {
  return {
    name: 'events',
    start: () => undefined,
    async stop() {
      // Events are written in the background, so those that were just recorded get a moment to reach the API server.
      const flushed = Promise.all(recorders.map((recorder) => recorder.flush()));
      await Promise.race([flushed, sleep(FLUSH_MS, undefined, { ref: false })]);
      await Promise.all(recorders.map((recorder) => recorder.stop()));
    },
  };
}
