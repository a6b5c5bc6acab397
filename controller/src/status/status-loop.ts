// Keeps the statuses of all policies and proposals current. It reads the agents of all nodes, writes each changed
// status once per interval or early, and then acknowledges the stored entries to the agents.
//
// The loop is `starting` until the caches are synced and the agents have reported once. It writes nothing before that.

import { setTimeout as sleep } from 'node:timers/promises';
import { RepeatFilter } from '@runtime-enforcer/api/base/repeat-filter';
import type { AgentPlacement, ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import {
  createAgentClient,
  type AgentClient,
  type AgentClientOptions,
} from '@runtime-enforcer/rpc/agent-client';
import { createPolicyEntryPool } from '@runtime-enforcer/rpc/policy-entry-pool';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { LeaderTask } from '../leadership/leadership.ts';
import { type AgentFleet, createAgentFleet } from './agents/agent-fleet.ts';
import type { AgentStream } from './agents/agent-stream.ts';
import { createCacheCompleteness } from './agents/entry-validation.ts';
import { statusOf } from './known-policy.ts';
import { NodeExclusions } from './agents/node-exclusions.ts';
import type { Rejection } from './agents/pending-entries.ts';
import { type AgentPod, createPodIndex, type IndexedPod } from './pods/pod-index.ts';
import { PolicyReconciler } from './writing/policy-reconciler.ts';
import { createPolicyReports } from './agents/policy-reports.ts';
import { createProposalReconciler } from './writing/proposal-reconciler.ts';
import { createReportWriter, type ReportSettings, type ReportWriter } from './writing/report-writer.ts';
import type { SessionStore } from './pods/session-store.ts';
import type { StatusGauges, StatusMetrics } from './metrics/status-metrics.ts';
import { createWorkloadIndex } from './pods/workload-index.ts';

/** Longest time that a new leader waits for the first reports of all agents. */
const FIRST_REPORTS_MS = 30_000;
const FIRST_REPORTS_POLL_MS = 50;
/** Nodes report the same change one after the other; one write should cover all of them. */
const REPORT_DEBOUNCE = { quietMs: 300, maxMs: 5_000 };
const MAX_ACKNOWLEDGE_INTERVAL_MS = 5_000;
/** Rejected entries are logged at most once per interval for a node and a reason. */
const LOG_INTERVAL_MS = 60_000;
const EXPIRY_INTERVAL_MS = 60_000;

export interface StatusLoopOptions {
  /** Writes only while this process leads. */
  readonly client: ApiClient;
  readonly events: EventRecorder;
  readonly log: Logger;
  /** Namespace of the controller and the agents. */
  readonly namespace: string;
  readonly agentSelector: string;
  /** Undefined: every node needs an agent. */
  readonly agentPlacement?: AgentPlacement | undefined;
  readonly agentPort: number;
  /** Server name in the certificate of every agent; undefined: each certificate names its own pod. */
  readonly agentServerName?: string | undefined;
  readonly intervalMs: number;
  /** Client certificates for agents; undefined: agents are not read, and every node is missing. */
  readonly certificates?: AgentClientOptions['certificates'] | undefined;
  readonly metrics?: StatusMetrics;
  /** Sends an event to a collector. Must not throw or block. */
  readonly emit?: ((event: ExportedEvent) => void) | undefined;
  /** Undefined: no reports are written. */
  readonly reports?: ReportSettings | undefined;
  readonly sessionsOf?: SessionStore['sessionsOf'] | undefined;
  readonly timings?: Partial<ReflectorTimings>;
  /** For tests. */
  readonly connect?: (pod: AgentPod, address: string) => AgentClient;
}

export interface StatusLoop extends LeaderTask {
  gauges(): StatusGauges;
  /** The agent that reports for a node. */
  readonly agentOn: (nodeName: string) => AgentStream | undefined;
  /** Why a node cannot have an agent. */
  readonly exclusionOf: (nodeName: string) => ExclusionReason | undefined;
}

export function createStatusLoop(options: StatusLoopOptions): StatusLoop {
  const { client, log, namespace, agentSelector, intervalMs, metrics, timings = {} } = options;
  const completeness = createCacheCompleteness();
  const rejectionRepeats = new RepeatFilter({ intervalMs: LOG_INTERVAL_MS });
  const policyReports = createPolicyReports();
  /** Whether the state of a node changed during the current debounce. */
  let isNodeChanged = false;
  /** The nodes that became excluded, or ceased to be, during the current debounce. */
  const changedExclusions = new Set<string>();
  let hasHadExclusion = false;
  let state: 'starting' | 'running' | 'stopped' = 'starting';
  let acknowledgeTimer: NodeJS.Timeout | undefined;
  let expiryTimer: NodeJS.Timeout | undefined;

  const pods = createPodIndex({
    client,
    timings,
    productNamespace: namespace,
    onChange: onPodChange,
    onOwnerRead: onNamespaceChange,
    onOwnerError: (err, retryMs) =>
      options.log.warn({ err, retryMs }, "failed to read a pod's owner; will retry"),
    onWatchError: (error, retryMs) => onWatchError('pods', error, retryMs),
  });
  const exclusions = new NodeExclusions({
    client,
    log,
    timings,
    placement: options.agentPlacement,
    hasAgentPod: (nodeName) => fleet.nodes().byName.has(nodeName),
    onChange: onExclusionChange,
    onReachabilityChange: () => onReported('all'),
  });
  const context = {
    ...options,
    timings,
    fleet: () => fleet,
    exclusions,
    policyReports,
    pods,
    completeness,
    onRejected,
    onWatchError,
  };
  const policies = new PolicyReconciler({ ...context, onPolicyChange: onNamespaceChange });
  const policiesIn = (name: string) => policies.cache.policiesIn(name);
  const workloads = createWorkloadIndex({
    ...context,
    policiesIn,
    formerIn: (name) => policies.cache.formerIn(name),
    verdictOn: (policy, nodeName) => policies.verdictOn(policy, nodeName),
    onEvent: onNamespaceChange,
  });
  const reportWriter: ReportWriter | undefined =
    options.reports &&
    createReportWriter({
      ...options.reports,
      client,
      log,
      intervalMs,
      policiesIn: (name) => policies.cache.violatedIn(name),
      workloadsIn: workloads.workloadsIn,
    });
  const proposals = createProposalReconciler(context);
  const fleet: AgentFleet = createAgentFleet({
    client,
    namespace,
    selector: agentSelector,
    connect: options.connect ?? createConnector(options),
    intake: {
      violation: (entry) => policies.add(entry),
      observation: proposals.add,
      rejected: onRejected,
      pending: countPending,
    },
    reports: policyReports,
    onChange: onReported,
    log,
    timings,
  });
  const reportQueue = createWorkQueue({
    process: enqueueReported,
    onFailure: (_, err) => log.error({ err }, 'scheduling status updates failed; will retry'),
  });
  const watches = [policies.writer.watch, proposals.watch, pods];
  const queues: Pick<WorkQueue, 'start' | 'stop'>[] = [
    policies.writer.queue,
    policies.podCountQueue,
    policies.earlyWrites,
    proposals.queue,
    reportQueue,
    workloads,
  ];
  if (reportWriter !== undefined) queues.push(reportWriter);

  /** Queues the statuses that the changes of the last debounce concern. */
  function enqueueReported(): undefined {
    if (changedExclusions.size > 0) {
      for (const pod of pods.podsOn(changedExclusions)) onPodChange(pod);
      changedExclusions.clear();
    }
    const changed = policyReports.takeChanged();
    const keys = isNodeChanged ? Array.from(policies.cache.store.entries(), ([key]) => key) : changed;
    isNodeChanged = false;
    for (const key of keys) policies.nodesChanged(key);
  }

  function onPodChange(pod: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>): void {
    policies.podChanged(pod, state);
    onNamespaceChange(pod.namespace);
  }

  function onExclusionChange(nodeName: string): void {
    if (state !== 'running') return;
    changedExclusions.add(nodeName);
    // From the first excluded node on, every status names the nodes of its pods.
    if (!hasHadExclusion) isNodeChanged = true;
    hasHadExclusion = true;
    reportQueue.addDebounced('reports', REPORT_DEBOUNCE);
  }

  function onNamespaceChange(changed: string): void {
    workloads.invalidate(changed);
    reportWriter?.enqueue(changed);
  }

  function countPending(): number {
    return policies.writer.pending.size() + proposals.pending.size();
  }

  function oldestPendingMs(): number {
    return Math.min(policies.writer.pending.oldestMs(), proposals.pending.oldestMs());
  }

  /** Forgets what is known of pods, policies and nodes that have ended. */
  function expire(): void {
    const { byName } = fleet.nodes();
    pods.expire({
      oldestPendingMs: oldestPendingMs(),
      isUnread(nodeName) {
        const agent = byName.get(nodeName);
        return agent !== undefined && (!agent.isReporting() || agent.isHeldBack());
      },
    });
    policyReports.expire();
    fleet.forgetDeparted((nodeNames) => pods.podsOn(nodeNames).map(({ nodeName }) => nodeName));
  }

  function onReported(what: 'policies' | 'all'): void {
    // Until the queues start, every policy is queued already.
    if (state !== 'running') return;
    isNodeChanged ||= what === 'all';
    reportQueue.addDebounced('reports', REPORT_DEBOUNCE);
  }

  function onRejected(node: string, rejection: Rejection, entries: number, fields: object): void {
    metrics?.rejected(rejection, entries);
    if (rejectionRepeats.admit(`${node}/${rejection}`, performance.now()) === undefined) return;
    log.warn({ node, refusal: rejection, entries, ...fields }, 'entries of an agent were rejected');
  }

  function onWatchError(resource: string, err: unknown, waitMs: number): void {
    completeness.watchFailed(waitMs);
    log.warn({ err, waitMs }, `watching ${resource} failed; will retry`);
  }

  async function startQueues(): Promise<void> {
    // Agents summarize their policies as a version, which only a synced cache recognizes.
    await policies.writer.watch.synced;
    if (state !== 'stopped') fleet.start();
    await Promise.all([...watches, fleet].map(({ synced }) => synced));
    // A status that is written earlier would list nodes as missing whose agents or labels have not been read yet.
    const deadlineMs = performance.now() + FIRST_REPORTS_MS;
    const isReading = () => state === 'starting' && (fleet.isConnecting() || exclusions.isLoading());
    while (isReading() && performance.now() < deadlineMs) await sleep(FIRST_REPORTS_POLL_MS);
    if (state === 'stopped') return;
    state = 'running';
    policyReports.takeChanged();
    for (const queue of queues) queue.start();
    acknowledgeTimer = setInterval(
      () => fleet.acknowledge(),
      Math.min(intervalMs, MAX_ACKNOWLEDGE_INTERVAL_MS),
    );
    expiryTimer = setInterval(expire, EXPIRY_INTERVAL_MS);
  }

  return {
    name: 'status',
    agentOn: (nodeName) => fleet.nodes().byName.get(nodeName),
    // Before the pods of the agents are known, a node can seem to have none.
    exclusionOf: (nodeName) => (state === 'running' ? exclusions.reasonOf(nodeName) : undefined),
    start() {
      for (const watch of [...watches, exclusions]) watch.start();
      void startQueues();
    },
    async stop() {
      state = 'stopped';
      clearInterval(acknowledgeTimer);
      clearInterval(expiryTimer);
      await Promise.all(queues.map((queue) => queue.stop()));
      await Promise.all([...watches, fleet, exclusions].map((watch) => watch.stop()));
    },
    gauges() {
      return {
        agents: fleet.counts(),
        silentNodes: () =>
          fleet.nodes().others.flatMap(({ nodeName, agent }) => (agent?.isReporting() ? [] : [nodeName])),
        excludedNodes: () => exclusions.all(),
        knownPolicies: () => (state === 'running' ? Array.from(policies.cache.store.values()) : undefined),
        activeViolations: () =>
          Array.from(policies.cache.store.entries(), ([key, { object }]) => [
            key,
            statusOf(object).violations.length,
          ]),
        workloads: workloads.counts,
        policies: () => Array.from(context.pods.namespaces()).flatMap(policiesIn),
        pending: countPending(),
        oldestPendingMs: Math.max(0, performance.now() - oldestPendingMs()),
        waitingPolicies: policies.writer.queue.depth().waiting,
      };
    },
  };
}

/** Undefined without certificates. The clients share one pool, because most agents report the same policy states. */
function createConnector(options: StatusLoopOptions): StatusLoopOptions['connect'] {
  const { namespace, certificates, agentPort: port, agentServerName: serverName } = options;
  if (certificates === undefined) return undefined;
  const policyPool = createPolicyEntryPool();
  return (pod, address) =>
    createAgentClient({ address, port, podName: pod.name, namespace, certificates, policyPool, serverName });
}
