// Assembles one replica of the controller. Every replica answers webhooks and has metrics, but only the leader runs the
// tasks of leader-tasks.ts. The servers and the certificates are added by program.ts.

import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { listExemptNamespaces } from '@runtime-enforcer/api/policy/gate-exemptions';
import { BUILT_IN_TYPES } from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { Admit } from './admission/admission-review.ts';
import { createKnownPolicies } from './admission/known-policies.ts';
import { NewNodes } from './admission/new-nodes.ts';
import { UnscheduledPods } from './admission/unscheduled-pods.ts';
import { createWebhooks } from './admission/webhooks.ts';
import { createLeaderTasks, type LeaderTasks, type LeaderTasksContext } from './leader-tasks.ts';
import { createLeadership, type Leadership } from './leadership/leadership.ts';
import {
  type ControllerMetrics,
  createControllerMetrics,
  observeClusterPolicies,
  observeStartupTaints,
} from './metrics.ts';
import type { ControllerOptions } from './options.ts';
import { observeExceptions, observePauses } from './status/metrics/exception-metrics.ts';
import { createSessionStore } from './status/pods/session-store.ts';
import type { StatusLoopOptions } from './status/status-loop.ts';
import { createStatusMetrics } from './status/metrics/status-metrics.ts';
import { Watches } from './watches.ts';

export interface Controller {
  readonly metrics: ControllerMetrics;
  /** The handler of each admission webhook, by its URL path. */
  readonly webhooks: ReadonlyMap<string, Admit>;
  /** The leader election. The caller starts it once the webhooks are served, and stops it before the other parts. */
  readonly leadership: Leadership;
  /** Resolves when the webhooks' cache of policies is synced. */
  readonly synced: Promise<void>;
  /** Starts the watches that the webhooks need. It does not start the leader election. */
  start(): void;
  stop(): Promise<void>;
}

interface ControllerParts {
  readonly options: ControllerOptions;
  readonly client: ApiClient;
  /** The namespace in which the controller and the agents run. */
  readonly namespace: string;
  readonly log: Logger;
  /**
   * The client certificates with which the leader connects to the agents, or a test's replacement for the connection.
   */
  readonly agents: Pick<StatusLoopOptions, 'certificates' | 'connect'>;
  readonly emit: StatusLoopOptions['emit'];
}

export function createController(parts: ControllerParts): Controller {
  const { options, client, namespace, log, agents, emit } = parts;
  const { exemptNamespaces, reportsManagedBy: managedBy, sessionConfigMap, status } = options;
  const host = options.podName ?? hostname();
  const types = [...BUILT_IN_TYPES, ...options.webhook.customWorkloads];

  const watches = new Watches({ client, log });
  /** The leader's tasks, from which most metrics read. It is undefined while this replica is not the leader. */
  let tasks: LeaderTasks | undefined;
  const clusterPolicies = () => tasks?.clusterPolicies.policies() ?? [];
  const pauseHistory = () => tasks?.pauseHistory;
  const gauges = () => tasks?.statusLoop.gauges();

  const metrics = createControllerMetrics({
    isLeader: () => leadership.isLeader(),
    promotionDepth: () => tasks?.promotion.depth() ?? 0,
  });
  const sessions =
    sessionConfigMap === undefined
      ? undefined
      : createSessionStore({
          client,
          watches,
          namespace,
          name: sessionConfigMap,
          log,
          onLost: metrics.sessionsLost,
        });
  const context: LeaderTasksContext = {
    host,
    log,
    metrics,
    reportsMissingDriver: options.reportsMissingDriver,
    startupTaint: options.startupTaint,
    exemptNamespaces,
    maxPauseMs: options.maxPauseMs,
    status: {
      ...agents,
      namespace,
      intervalMs: status.intervalMs,
      agentPort: status.agentPort,
      agentSelector: status.agentSelector,
      agentServerName: status.agentServerName,
      agentPlacement: options.agentPlacement,
      sessionsOf: sessions?.sessionsOf,
      reports: managedBy === undefined ? undefined : { managedBy, types },
      metrics: createStatusMetrics(metrics.registry, gauges, { history: pauseHistory, clusterPolicies }),
      emit,
    },
  };
  observeClusterPolicies(metrics.registry, () => tasks?.clusterPolicies.statuses() ?? new Map());
  observeExceptions(metrics.registry, { policies: () => gauges()?.policies() ?? [], clusterPolicies });
  observePauses(metrics.registry, pauseHistory, options.maxPauseMs);
  observeStartupTaints(metrics.registry, () => tasks?.taintRemover?.taintedNodes() ?? []);
  const leadership: Leadership = createLeadership({
    client,
    namespace,
    identity: `${host}_${randomBytes(8).toString('hex')}`,
    timings: options.election,
    createTasks: (leading) => (tasks = createLeaderTasks(leading, context)),
    onStopping: () => (tasks = undefined),
    log,
  });
  const policies = createKnownPolicies(client, watches);
  const scheduling = options.webhook.waitsForAgent
    ? {
        newNodes: new NewNodes({
          client,
          watches,
          namespace,
          agentSelector: status.agentSelector,
          placement: options.agentPlacement,
        }),
        pods: new UnscheduledPods({
          client,
          watches,
          exemptNamespaces: listExemptNamespaces(namespace, exemptNamespaces),
        }),
      }
    : undefined;
  const webhooks = createWebhooks({
    ownNamespace: namespace,
    client,
    policies,
    sessions,
    scheduling,
    exemptNamespaces,
    unknownPolicy: options.webhook.unknownPolicy,
    types,
    agentPlacement: options.agentPlacement,
  });

  return {
    metrics,
    webhooks,
    leadership,
    synced: policies.synced,
    start: () => watches.start(),
    stop: () => watches.stop(),
  };
}
