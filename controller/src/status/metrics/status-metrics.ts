import { EXCLUSION_REASONS, type ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  POD_SHELLS,
  POD_STATES,
  type PodShell,
  type PodState,
} from '@runtime-enforcer/api/status/workloads/workload-state';
import { Counter, Gauge, Histogram, type Registry } from '@prometheus-io/client';
import type { Rejection } from '../agents/pending-entries.ts';
import type { WorkloadProtection } from './protection-history.ts';
import { type CronJobExists, observeProtection } from './protection-metrics.ts';
import type { PauseSources } from './temporary-monitors.ts';
import { observeViolations, type ReadPolicies } from './violation-metrics.ts';

/** The numbers of workloads in one namespace, by their state and by whether their application can start a shell. */
export interface StateCounts {
  readonly state: ReadonlyMap<PodState, number>;
  readonly shell: ReadonlyMap<PodShell, number>;
  /**
   * The numbers of pods that have a policy in protect mode but run on a node that cannot have an agent, by reason. Pods
   * of DaemonSets are not counted.
   */
  readonly excludedPods: ReadonlyMap<ExclusionReason, number>;
  /** How each workload is protected, if its debug containers are left out. */
  readonly protections: readonly WorkloadProtection[];
}

const MS_PER_SECOND = 1_000;
const SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

/** The current values for the controller's gauges, which are read each time that Prometheus scrapes the metrics. */
export interface StatusGauges {
  readonly agents: Readonly<Record<string, number>>;
  /** Returns the nodes that have an agent's pod, but whose agent does not report. */
  readonly silentNodes: () => Iterable<string>;
  /** Returns the nodes that cannot have an agent, each with the reason. */
  readonly excludedNodes: () => Iterable<readonly [nodeName: string, reason: string]>;
  readonly knownPolicies: ReadPolicies;
  /** Returns the number of active violation records in the status of each policy. */
  readonly activeViolations: () => Iterable<readonly [policy: string, count: number]>;
  /** Returns the numbers of workloads in each state, by namespace. */
  readonly workloads: () => Promise<ReadonlyMap<string, StateCounts>>;
  /** Returns the valid policies of the namespaces that have pods. */
  readonly policies: () => Iterable<WorkloadPolicy>;
  readonly cronJobExists: CronJobExists;
  readonly pending: number;
  readonly oldestPendingMs: number;
  readonly waitingPolicies: number;
}

/** The counters and histograms that the status loop updates as it works. */
export interface StatusMetrics {
  round(durationMs: number): void;
  write(kind: 'policy' | 'proposal', outcome: 'written' | 'unchanged' | 'failed', durationMs: number): void;
  merged(occurrences: number): void;
  rejected(rejection: Rejection, entries: number): void;
}

/** Registers the metrics of the status loop. `gauges` must return undefined while this process is not the leader. */
export function createStatusMetrics(
  registry: Registry,
  gauges: () => StatusGauges | undefined,
  pauses?: PauseSources,
): StatusMetrics {
  const registers = [registry];
  new Gauge({
    name: 'runtime_enforcer_controller_agents',
    help: 'The number of agents that report to the controller (state reporting), and of those that do not (state silent).',
    labelNames: ['state'],
    registers,
    collect() {
      this.reset();
      for (const [state, count] of Object.entries(gauges()?.agents ?? {})) this.set({ state }, count);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_controller_silent_node',
    help: '1 for each node whose agent does not report to the controller.',
    labelNames: ['node_name'],
    registers,
    collect() {
      this.reset();
      for (const name of gauges()?.silentNodes() ?? []) this.set({ node_name: name }, 1);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_controller_excluded_node',
    help: `1 for each node that cannot have an agent, by reason: ${EXCLUSION_REASONS.join(', ')}.`,
    labelNames: ['node_name', 'reason'],
    registers,
    collect() {
      this.reset();
      for (const [name, reason] of gauges()?.excludedNodes() ?? []) this.set({ node_name: name, reason }, 1);
    },
  });
  observeViolations(registry, () => gauges()?.knownPolicies(), pauses);
  observeProtection(
    registry,
    () => gauges()?.workloads(),
    () => gauges()?.cronJobExists,
  );
  new Gauge({
    name: 'runtime_enforcer_active_violations',
    help: 'The number of violations in the status of a policy that have not been allowed or acknowledged yet.',
    labelNames: ['k8s_namespace_name', 'policy_name'],
    registers,
    collect() {
      this.reset();
      for (const [policy, count] of gauges()?.activeViolations() ?? []) {
        const { namespace, name } = parsePolicyKey(policy);
        this.set({ k8s_namespace_name: namespace, policy_name: name }, count);
      }
    },
  });
  new Gauge({
    name: 'runtime_enforcer_workloads',
    help: `The number of workloads with running pods, by the state of their least protected pod: ${POD_STATES.join(', ')}.`,
    labelNames: ['k8s_namespace_name', 'state'],
    registers,
    async collect() {
      const byNamespace = await gauges()?.workloads();
      this.reset();
      for (const [namespace, counts] of byNamespace ?? []) {
        for (const state of POD_STATES)
          this.set({ k8s_namespace_name: namespace, state }, counts.state.get(state) ?? 0);
      }
    },
  });
  new Gauge({
    name: 'runtime_enforcer_workload_shells',
    help: `The number of workloads with running pods, by whether their application can start a shell: ${POD_SHELLS.join(', ')}.`,
    labelNames: ['k8s_namespace_name', 'shell'],
    registers,
    async collect() {
      const byNamespace = await gauges()?.workloads();
      this.reset();
      for (const [namespace, counts] of byNamespace ?? [])
        for (const [shell, count] of counts.shell) this.set({ k8s_namespace_name: namespace, shell }, count);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_pods_on_excluded_nodes',
    help: 'The number of pods that have a policy in protect mode, but run unchecked because their node cannot have an agent. The label reason says why the node cannot. Pods of DaemonSets are not counted.',
    labelNames: ['k8s_namespace_name', 'reason'],
    registers,
    async collect() {
      const byNamespace = await gauges()?.workloads();
      this.reset();
      for (const [namespace, { excludedPods }] of byNamespace ?? [])
        for (const [reason, count] of excludedPods)
          this.set({ k8s_namespace_name: namespace, reason }, count);
    },
  });
  const gauge = (name: string, help: string, valueOf: (now: StatusGauges) => number): void => {
    new Gauge({
      name: `runtime_enforcer_controller_${name}`,
      help,
      registers,
      collect() {
        const now = gauges();
        this.set(now === undefined ? 0 : valueOf(now));
      },
    });
  };
  gauge(
    'unstored_entries',
    'The number of violations and reports on learned programs that the controller has read from agents, but has not yet stored in a status. If the value keeps rising, new violations appear late in the statuses of policies.',
    ({ pending }) => pending,
  );
  gauge(
    'oldest_unstored_entry_seconds',
    'How long the oldest violation or report on a learned program has been waiting to be stored in a status, in seconds. A value of several minutes means that the statuses of policies are out of date.',
    ({ oldestPendingMs }) => oldestPendingMs / MS_PER_SECOND,
  );
  gauge(
    'waiting_policies',
    'The number of policies that are waiting for the controller to update their status. If the value stays high, new violations appear late.',
    ({ waitingPolicies }) => waitingPolicies,
  );
  const rounds = new Histogram({
    name: 'runtime_enforcer_controller_status_round_duration_seconds',
    help: 'How long the controller took to work through all policies that were waiting for a status update, in seconds. The longer that takes, the later new violations appear.',
    buckets: SECONDS,
    registers,
  });
  const writes = new Counter({
    name: 'runtime_enforcer_controller_status_updates_total',
    help: 'Times that the controller reconciled the status of a policy or a proposal, by outcome: written, unchanged or failed.',
    labelNames: ['kind', 'outcome'],
    registers,
  });
  const durations = new Histogram({
    name: 'runtime_enforcer_controller_status_update_duration_seconds',
    help: 'How long it took to write the status of a policy or a proposal, in seconds.',
    labelNames: ['kind'],
    buckets: SECONDS,
    registers,
  });
  const merged = new Counter({
    name: 'runtime_enforcer_controller_violations_merged_total',
    help: 'Occurrences of violations that the controller has added to the statuses of policies.',
    registers,
  });
  const rejected = new Counter({
    name: 'runtime_enforcer_controller_entries_refused_total',
    help: 'Violations and reports on learned programs that the controller received from an agent and discarded, by reason. For example, UnknownPod means that the report names a pod that the controller does not know. A discarded report does not appear in any status.',
    labelNames: ['reason'],
    registers,
  });
  // Prometheus sees no increase in the first sample of a series, so an alert would miss the first discarded reports.
  rejected.inc({ reason: 'NotStored' satisfies Rejection }, 0);
  return {
    round: (durationMs) => rounds.observe(durationMs / MS_PER_SECOND),
    write(kind, outcome, durationMs) {
      writes.inc({ kind, outcome });
      if (outcome === 'written') durations.observe({ kind }, durationMs / MS_PER_SECOND);
    },
    merged: (occurrences) => merged.inc(occurrences),
    rejected: (reason, entries) => rejected.inc({ reason }, entries),
  };
}
