// Keeps the statuses of all policies and proposals up to date. It reads the agents of all nodes, writes each changed
// status, and then reports to the agents which of their reports are stored. This file creates the parts that do that,
// and passes each change of an agent, a node or a pod on to the parts that it affects.
//
// The loop is `starting` until its caches are synced and the agents have reported once. It writes nothing before that,
// but it waits for the agents for at most `FIRST_REPORTS_MS`.

import { builtInType } from '@runtime-enforcer/api/resources/workload-type';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RepeatFilter } from '@runtime-enforcer/api/base/repeat-filter';
import type { AgentPlacement, ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import {
  createAgentClient,
  type AgentClient,
  type AgentClientOptions,
} from '@runtime-enforcer/rpc/agent-client';
import { createPolicyEntryPool } from '@runtime-enforcer/rpc/policy-entry-pool';
import { createAgentFleet } from './agents/agent-fleet.ts';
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
import type { StatusGauges } from './metrics/status-metrics.ts';
import { createWorkloadIndex, type WorkloadIndex } from './pods/workload-index.ts';
import type { StatusContext, StatusSettings } from './writing/status-writer.ts';
import type { Task } from '../watches.ts';

/** The longest time for which a new leader waits for the first reports of all agents, before it writes statuses. */
const FIRST_REPORTS_MS = 30_000;
const FIRST_REPORTS_POLL_MS = 50;
/**
 * After a node reports a change, the affected statuses are queued for an update when no further change has arrived for
 * `quietMs`, or at the latest after `maxMs`. One write can then cover all nodes that report the same change.
 */
const REPORT_DEBOUNCE = { quietMs: 300, maxMs: 5_000 };
const MAX_ACKNOWLEDGE_INTERVAL_MS = 5_000;
/** The log says at most once in this interval, for each node and reason, that an agent's reports were discarded. */
const LOG_INTERVAL_MS = 60_000;
const EXPIRY_INTERVAL_MS = 60_000;

export interface StatusLoopOptions extends StatusSettings {
  /** The namespace in which the controller and the agents run. */
  readonly namespace: string;
  readonly agentSelector: string;
  /** The node selector and affinity of the agents' DaemonSet. If undefined, an agent is expected on every node. */
  readonly agentPlacement?: AgentPlacement | undefined;
  readonly agentPort: number;
  /**
   * The DNS name that the controller expects in every agent's certificate. If this is undefined, each agent's
   * certificate must name that agent's pod.
   */
  readonly agentServerName?: string | undefined;
  /**
   * The client certificates for calls to the agents. Without them no agent is read, and the nodes that need an agent
   * are `Missing`.
   */
  readonly certificates?: AgentClientOptions['certificates'] | undefined;
  /** The settings for OpenReports reports. Without them, no reports are written. */
  readonly reports?: ReportSettings | undefined;
  /** Replaces the gRPC connection to an agent in tests. */
  readonly connect?: (pod: AgentPod, address: string) => AgentClient;
}

export class StatusLoop implements Task {
  readonly #options: StatusLoopOptions;
  readonly #context: StatusContext;
  readonly #policies: PolicyReconciler;
  readonly #proposals: ReturnType<typeof createProposalReconciler>;
  readonly #workloads: WorkloadIndex;
  readonly #reportWriter: ReportWriter | undefined;
  readonly #nodeChangeQueue: WorkQueue;
  readonly #rejectionRepeats = new RepeatFilter({ intervalMs: LOG_INTERVAL_MS });
  readonly #timers: NodeJS.Timeout[] = [];
  /** The nodes that became unable to have an agent, or able again, since `#nodeChangeQueue` last ran. */
  readonly #changedExclusions = new Set<string>();
  /** Whether a change since `#nodeChangeQueue` last ran can affect every status, such as an agent that went down. */
  #areAllPoliciesAffected = false;
  readonly #running = Promise.withResolvers<undefined>();
  #state: 'starting' | 'running' | 'stopped' = 'starting';

  constructor(options: StatusLoopOptions) {
    const { client, watches, log, intervalMs, reports } = options;
    const onChange = (namespace: string): void => this.#onNamespaceChange(namespace);
    this.#options = options;
    this.#context = this.#createContext();
    this.#policies = new PolicyReconciler(this.#context, onChange);
    this.#proposals = createProposalReconciler(this.#context);
    this.#workloads = createWorkloadIndex(this.#context, this.#policies, onChange);
    if (reports !== undefined) {
      const policiesIn = (namespace: string) => this.#policies.cache.violatedIn(namespace);
      const { workloadsIn } = this.#workloads;
      this.#reportWriter = createReportWriter({
        ...reports,
        client,
        watches,
        synced: this.#running.promise,
        log,
        intervalMs,
        policiesIn,
        workloadsIn,
      });
    }
    this.#nodeChangeQueue = createWorkQueue({
      process: () => this.#enqueueAffectedPolicies(),
      onFailure: (_, err) => log.error({ err }, 'scheduling status updates failed; will retry'),
    });
    const { pods, completeness } = this.#context;
    for (const view of [this.#policies.cache.store, this.#proposals.store, pods])
      view.onError((retryMs) => completeness.watchFailed(retryMs));
    // The agents are connected only after all policies are cached. Each agent reports one hash over all its policies,
    // and the controller cannot recognize that hash while a policy is missing from its cache.
    watches.run(this.#context.fleet, this.#policies.cache.store);
    watches.run(this, this.#policies.cache.store, this.#proposals.store, pods);
  }

  start(): void {
    void this.#startWriting();
  }

  async stop(): Promise<void> {
    this.#state = 'stopped';
    for (const timer of this.#timers) clearInterval(timer);
    await Promise.all(this.#queues().map((queue) => queue.stop()));
  }

  /** Returns the connection to the agent that reports for a node. */
  agentOn(nodeName: string): AgentStream | undefined {
    return this.#context.fleet.nodes().byName.get(nodeName);
  }

  /**
   * Returns why a node cannot have an agent, for example because it runs Windows. Returns undefined while the loop
   * starts, because a node would then seem to have no agent only because the agents' pods are not known yet.
   */
  exclusionOf(nodeName: string): ExclusionReason | undefined {
    return this.#state === 'running' ? this.#context.exclusions.reasonOf(nodeName) : undefined;
  }

  gauges(): StatusGauges {
    const { fleet, exclusions, pods } = this.#context;
    const { cache, writer } = this.#policies;
    return {
      agents: fleet.counts(),
      silentNodes: () =>
        fleet.nodes().others.flatMap(({ nodeName, agent }) => (agent?.isReporting() ? [] : [nodeName])),
      excludedNodes: () => exclusions.all(),
      knownPolicies: () => (this.#state === 'running' ? Array.from(cache.store.values()) : undefined),
      activeViolations: () =>
        Array.from(cache.store.entries(), ([key, { object }]) => [key, statusOf(object).violations.length]),
      workloads: async () => (this.#state === 'running' ? await this.#workloads.counts() : new Map()),
      policies: () => Array.from(pods.namespaces()).flatMap((namespace) => cache.policiesIn(namespace)),
      cronJobExists: async (namespace, name, signal) => {
        const path = objectPath({ resource: builtInType('CronJob'), namespace, name });
        return (await readObject(this.#options.client, { path, signal })) !== undefined;
      },
      pending: this.#countPending(),
      oldestPendingMs: Math.max(0, performance.now() - this.#oldestPendingMs()),
      waitingPolicies: writer.queue.depth().waiting,
    };
  }

  /** Creates the parts that read agents, nodes and pods. They call none of their handlers before they are started. */
  #createContext(): StatusContext {
    const { client, watches, log, namespace } = this.#options;
    const completeness = createCacheCompleteness();
    const policyReports = createPolicyReports();
    const onRejected = this.#onRejected.bind(this);
    const fleet = createAgentFleet({
      watches,
      namespace,
      selector: this.#options.agentSelector,
      connect: this.#options.connect ?? createConnector(this.#options),
      intake: {
        violation: (entry) => this.#policies.add(entry),
        observation: (entry) => this.#proposals.add(entry),
        rejected: onRejected,
        pending: () => this.#countPending(),
      },
      reports: policyReports,
      onChange: (what) => this.#onNodeChange(what),
      log,
    });
    const exclusions = new NodeExclusions({
      watches,
      placement: this.#options.agentPlacement,
      hasAgentPod: (nodeName) => fleet.nodes().byName.has(nodeName),
      onChange: (nodeName) => this.#onExclusionChange(nodeName),
      onReachabilityChange: () => this.#onNodeChange('all'),
    });
    const pods = createPodIndex({
      client,
      watches,
      productNamespace: namespace,
      onChange: (pod) => this.#onPodChange(pod),
      onOwnerRead: (changed) => this.#onNamespaceChange(changed),
      onOwnerError: (err, retryMs) => log.warn({ err, retryMs }, "failed to read a pod's owner; will retry"),
    });
    return { ...this.#options, fleet, exclusions, policyReports, pods, completeness, onRejected };
  }

  #queues(): Task[] {
    const { writer, podCountQueue, earlyWrites } = this.#policies;
    return [writer.queue, podCountQueue, earlyWrites, this.#proposals.queue, this.#nodeChangeQueue];
  }

  async #startWriting(): Promise<void> {
    const { fleet, exclusions, policyReports, intervalMs } = this.#context;
    // The loop waits, for a limited time, until every agent has reported once and the nodes are listed. A status that
    // is written earlier would list a node as lacking an agent, only because the node's agent or labels have not been
    // read yet.
    const deadlineMs = performance.now() + FIRST_REPORTS_MS;
    const isReading = () => this.#state === 'starting' && (fleet.isConnecting() || exclusions.isLoading());
    while (isReading() && performance.now() < deadlineMs) await sleep(FIRST_REPORTS_POLL_MS);
    if (this.#state === 'stopped') return;
    this.#state = 'running';
    policyReports.takeChanged();
    for (const queue of this.#queues()) queue.start();
    this.#running.resolve(undefined);
    const acknowledgeMs = Math.min(intervalMs, MAX_ACKNOWLEDGE_INTERVAL_MS);
    this.#timers.push(setInterval(() => fleet.acknowledge(), acknowledgeMs));
    this.#timers.push(setInterval(() => this.#expire(), EXPIRY_INTERVAL_MS));
  }

  #onNodeChange(what: 'policies' | 'all'): void {
    // While the loop starts, every policy is already queued for its first reconcile.
    if (this.#state !== 'running') return;
    this.#areAllPoliciesAffected ||= what === 'all';
    this.#nodeChangeQueue.addDebounced('reports', REPORT_DEBOUNCE);
  }

  #onExclusionChange(nodeName: string): void {
    if (this.#state !== 'running') return;
    this.#changedExclusions.add(nodeName);
    this.#onNodeChange('policies');
  }

  /** Queues a reconcile for each policy whose status the recent changes of nodes can affect. */
  #enqueueAffectedPolicies(): undefined {
    const { pods, policyReports } = this.#context;
    if (this.#changedExclusions.size > 0) {
      for (const pod of pods.podsOn(this.#changedExclusions)) this.#onPodChange(pod);
      this.#changedExclusions.clear();
    }
    let keys: Iterable<string> = policyReports.takeChanged();
    if (this.#areAllPoliciesAffected) keys = Array.from(this.#policies.cache.store.entries(), ([key]) => key);
    this.#areAllPoliciesAffected = false;
    for (const key of keys) this.#policies.nodesChanged(key);
  }

  #onPodChange(pod: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>): void {
    this.#policies.podChanged(pod, this.#state);
    this.#onNamespaceChange(pod.namespace);
  }

  #onNamespaceChange(namespace: string): void {
    this.#workloads.invalidate(namespace);
    this.#reportWriter?.enqueue(namespace);
  }

  #onRejected(node: string, refusal: Rejection, entries: number, fields: object): void {
    this.#options.metrics?.rejected(refusal, entries);
    if (this.#rejectionRepeats.admit(`${node}/${refusal}`, performance.now()) === undefined) return;
    this.#options.log.warn({ node, refusal, entries, ...fields }, 'entries of an agent were rejected');
  }

  #countPending(): number {
    return this.#policies.writer.pending.size() + this.#proposals.pending.size();
  }

  #oldestPendingMs(): number {
    return Math.min(this.#policies.writer.pending.oldestMs(), this.#proposals.pending.oldestMs());
  }

  /** Frees the memory that is kept for deleted pods, deleted policies and nodes that have left the cluster. */
  #expire(): void {
    const { fleet, pods, policyReports } = this.#context;
    const isUnread = (nodeName: string): boolean => {
      const agent = this.agentOn(nodeName);
      return agent !== undefined && (!agent.isReporting() || agent.isHeldBack());
    };
    pods.expire({ oldestPendingMs: this.#oldestPendingMs(), isUnread });
    policyReports.expire();
    fleet.forgetDeparted((nodeNames) => pods.podsOn(nodeNames).map(({ nodeName }) => nodeName));
  }
}

/**
 * Returns a function that creates the gRPC client for an agent, or undefined if there are no client certificates. The
 * clients share one pool of parsed policy states, because most agents report the same states.
 */
function createConnector(options: StatusLoopOptions): StatusLoopOptions['connect'] {
  const { namespace, certificates, agentPort: port, agentServerName: serverName } = options;
  if (certificates === undefined) return undefined;
  const policyPool = createPolicyEntryPool();
  return (pod, address) =>
    createAgentClient({ address, port, podName: pod.name, namespace, certificates, policyPool, serverName });
}
