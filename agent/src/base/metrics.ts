// Defines the agent's Prometheus metrics. The parts of the agent add to the counters when something happens, whereas
// the gauges are read from those parts at each scrape.

import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { RebootCoverage } from '@runtime-enforcer/api/status/nodes/reboot-coverage';
import type { UncheckedCause } from '@runtime-enforcer/api/status/workloads/unchecked-cause';
import type { RpcServer } from '@runtime-enforcer/rpc/rpc-server';
import { observeCertificateEnds } from '@runtime-enforcer/telemetry/certificate-metric';
import { observeExportSettings } from '@runtime-enforcer/telemetry/export-metric';
import type { LogExport } from '@runtime-enforcer/telemetry/log-export';
import { observeLoopDelay } from '@runtime-enforcer/telemetry/loop-delay-metric';
import { Counter, Gauge, Registry, Histogram } from '@prometheus-io/client';
import type { NriCounters, NriCounter } from './nri-counters.ts';

/** Names and help texts of the counters without labels. */
const COUNTERS = {
  containers_refused:
    'Containers that the agent prevented from starting, because it could not apply their policy.',
  containers_unchecked:
    'Containers that run unchecked, because the container runtime started them although the agent had refused them.',
  containers_failed_open:
    'Containers whose policy could not be applied, and that a fail-open setting such as NRI_FAILOPEN allowed to start unchecked.',
  containers_bound_late:
    "Containers that were already running when the agent applied their policy, so that their first programs were not checked. A DaemonSet's container that ran for less than three minutes before the first agent of a new node does not count.",
  containers_repaired:
    'Containers for which the kernel had missing or wrong policy data, which the agent then repaired. Until the repair, such a container may not have been checked correctly.',
  strays_removed:
    'Times that the agent removed leftover data from the kernel, because the data belonged to no known container. This cleanup needs no action.',
  containers_unbindable:
    'Failed attempts to apply a policy to a container that was running or was allowed to start anyway. If the value rises, a container may be running unchecked.',
  running_unlisted:
    'Programs that a policy does not allow, and that were already running when the agent applied the policy to their container. The agent reports such programs as violations, but does not stop them.',
  policy_files_broken: 'Policy files that a standalone agent rejected as invalid.',
  policy_files_unreadable:
    'Failed attempts of a standalone agent to read a policy file or the directory of these files. If the value rises, check the files, because changes to the policies may not have been applied.',
  policies_failed: 'Failed attempts to load a policy into the kernel.',
  events_learned:
    'Program starts that the kernel has reported to the agent for learning. A rising value is normal while workloads are being learned.',
  events_violation:
    'Reports of violations that the agent has received from the kernel. The value rises when containers start programs that a policy does not allow.',
  events_without_container:
    'Program starts that the kernel reported for a container that was already removed when the agent read the report. Enforcement is not affected.',
  events_failed:
    'Program starts that the kernel reported, but that the agent could not process because of an error. If the value rises, violations or learned programs may be missing.',
  learned_paths_refused:
    'Programs that were left out of a proposal, because their path is invalid or the proposal has reached a size limit. A policy that is promoted from the proposal does not allow those programs.',
  learned_workloads_refused:
    'Containers whose programs are not learned, because no proposal can be created for their workload.',
  learned_containers_lost:
    'Containers whose programs were not learned, because their pod was deleted before the agent had looked up its workload.',
  learned_paths_lost:
    'Programs that were not learned, because their pod or workload was deleted or a queue of the agent was full. If the value rises, proposals may be incomplete.',
  learned_callers_lost:
    'Learned programs whose callers could not be recorded, because a caller has no usable path or there are too many callers. The proposal then lacks some of the callers of those programs.',
  learning_lookup_failures:
    'Requests to the API server that the agent made for learning and that failed. If the value keeps rising, proposals may be late or incomplete.',
  observations_refused:
    'Times that the agent could not record how a learned program was started, such as its caller, because the agent had reached its limit for the node. If the value rises, proposals lack some of these details.',
  proposal_writes: 'Times that the agent wrote newly learned programs to a proposal.',
  proposal_failures: 'Failed attempts to read or write a proposal.',
  violations_over_quota:
    "Violations that were counted without the program's path, because their container already had too many different violations.",
  violation_lines_written:
    'Lines that the agent has written to the file on the node in which it logs violations.',
  violation_lines_dropped:
    'Lines that the agent could not write to the file on the node in which it logs violations. If the value rises, violations are missing from that file.',
  violation_lines_dropped_stdout:
    'Lines about violations that the agent dropped, because its standard output was blocked. If the value rises, violations are missing from the log of the agent.',
  violation_write_errors: 'Failed attempts to write to the violations file.',
  journal_write_errors:
    "Failed writes to the violation log, in which the agent keeps violations on the node's disk for the controller.",
  journal_lines_broken: "Corrupt lines that the agent found in its violation log on the node's disk.",
  journal_entries_forgotten:
    'Violations of ended containers that the agent dropped from its violation log before the controller had read them. These violations are missing from the status of their policy.',
  journal_entries_not_kept:
    'Violations that the agent keeps only in memory, because its violation log on disk has reached its size limit. If the agent restarts before the controller has stored these violations, they are lost.',
  log_lines_dropped: 'Log lines that the agent dropped, because its standard error was blocked.',
  output_errors: "Errors while writing to the agent's standard output or standard error.",
  flush_failures:
    "Failures of the agent's periodic work on the eBPF maps, such as reading the counts of violations.",
} as const;

export type CounterName = keyof typeof COUNTERS;

/**
 * Maps each value of the label `place` of the metric `drops_total` to the counter that supplies its number. A string
 * names a counter of the agent, and `outcome` names a counter of the eBPF program.
 */
const DROPS: Readonly<Record<string, CounterName | { readonly outcome: string }>> = {
  learning_ring: { outcome: 'learning_ring_full' },
  violation_ring: { outcome: 'violation_ring_full' },
  violations_file: 'violation_lines_dropped',
  violations_output: 'violation_lines_dropped_stdout',
  journal: 'journal_entries_forgotten',
  log: 'log_lines_dropped',
};

export interface AgentCounters {
  add(name: CounterName, by?: number): void;
  value(name: CounterName): number;
}

/** Metric labels that describe the container runtime. Unknown values are empty. */
export type RuntimeLabels = Readonly<Record<'runtime' | 'version' | 'oci_runtime' | 'cgroup_driver', string>>;

export interface LargePod {
  readonly podUid: string;
  readonly namespace: string;
  readonly podName: string;
  readonly environmentBytes: number;
}

export interface UncheckedContainer {
  readonly podUid: string;
  readonly containerName: string;
  readonly cause: UncheckedCause;
}

/** The functions that supply the metrics about enforcement on the node. They are called at each scrape. */
export interface MetricsSource {
  outcomes(): Promise<Readonly<Record<string, bigint>>>;
  recursionMisses(): bigint;
  missesByProgram(): ReadonlyMap<string, bigint>;
  readonly attachment: Readonly<
    Record<'kind' | 'programs' | 'adopted' | 'kernel', string> & { skipCause?: string }
  >;
  readonly degraded: boolean;
  override(): string;
  /** Returns the number of policies in each state. `containers` does the same for containers. */
  policies(): ReadonlyMap<string, number>;
  containers(): ReadonlyMap<string, number>;
  uncheckedContainers(): Iterable<UncheckedContainer>;
  nriConnected(): boolean;
  oversizedPods(): number;
  largestPods(): readonly LargePod[];
  containerRuntime(): RuntimeLabels;
  attached(): boolean;
  called(): boolean;
}

type OversizedPodSource = Pick<MetricsSource, 'oversizedPods' | 'largestPods'>;

/** What the agent knows about the gate, which makes protected containers wait while no agent answers. */
export interface GateSource {
  /** Returns the number of containers that the gate has let start, by reason. */
  passed(): ReadonlyMap<string, number>;
  /** Returns `closed`, `disconnected`, or the reason why the gate is open. */
  state(): Promise<string>;
  rebootCoverage(): Promise<RebootCoverage>;
}

export interface ReportSource {
  /**
   * The logs in which the agent holds violations and learned programs until the controller reads them, by name. Each
   * name becomes a value of the metric label `log`.
   */
  readonly logs: Readonly<Record<string, { readonly size: Record<'keys' | 'entries', number> }>>;
  readonly store?: { readonly bytes: number; readonly waiting: number };
  readonly export?: Pick<LogExport, 'counts' | 'waiting'> | undefined;
}

export interface AgentMetrics {
  readonly counters: AgentCounters;
  readonly nri: NriCounters;
  /**
   * Counts an error after which the agent keeps running. `place` says where the error occurred, such as `policy_watch`.
   * It must be a constant, because each different value creates another Prometheus series.
   */
  readonly failures: (place: string) => void;
  setRole(role: AgentRole): void;
  /** Adds a metric with the pods, as `namespace/name`, to which this agent does not hand the node over again. */
  observeBarredPods(pods: () => readonly string[]): void;
  /** Adds a metric with the time at which the gRPC certificate expires. */
  observeCertificate(end: () => Date | undefined): void;
  observeExport(isMisconfigured: () => boolean): void;
  observe(source: MetricsSource): void;
  /**
   * Adds only the metrics about pods whose environment variables are too large for NRI. An agent uses this while
   * another agent still owns the node. `observe` adds these metrics too, so call `unobserve` before calling `observe`.
   */
  observeOversizedPods(source: OversizedPodSource): void;
  observeReports(source: ReportSource): void;
  observeGate(source: GateSource): void;
  observeServer(counters: RpcServer['counters']): void;
  /**
   * Removes the metrics that `observe`, `observeOversizedPods`, `observeReports`, `observeGate` and
   * `observeServer` have added. Call it when the agent gives up the node.
   */
  unobserve(): void;
  /** Returns all metrics in the text format of Prometheus. Never rejects. */
  text(): Promise<string>;
  readonly contentType: string;
  stop(): void;
}

/**
 * The values of the metric `role`. An `owner` enforces the policies of the node, a `standby` agent waits for another
 * agent to give up the node, and a `released` agent waits for the command `agent resume`.
 */
const ROLES = ['starting', 'owner', 'standby', 'released'] as const;
export type AgentRole = (typeof ROLES)[number];

/** Creates the registry and starts measuring the event loop delay. */
export function startMetrics(): AgentMetrics {
  const registry = new Registry();
  /**
   * The metrics that `unobserve` removes. Most of them exist only while this agent enforces the policies of the node.
   */
  const owned = new Registry();
  const failureCounter = new Counter({
    name: 'runtime_enforcer_failures_total',
    help: 'Errors after which the agent kept running, by the part of the agent in which they occurred. If the value keeps rising, read the log of the agent.',
    labelNames: ['place'],
    registers: [registry],
  });
  const failures = (place: string): void => failureCounter.inc({ place });
  const add = createMetricAdder(registry, failures);
  const addOwned = createMetricAdder(owned, failures);
  const counts = new Map<CounterName, number>();
  const counters: AgentCounters = {
    add(name, by = 1) {
      if (by > 0) counts.set(name, counters.value(name) + by);
    },
    value: (name) => counts.get(name) ?? 0,
  };
  let currentRole: AgentRole = 'starting';

  for (const [name, help] of Object.entries(COUNTERS) as [CounterName, string][])
    add(`${name}_total`, help, [], () => counters.value(name));
  add(
    'build_info',
    'Always 1. The labels give the versions of the agent and of Node.js.',
    ['version', 'node'],
    () => [[PRODUCT_VERSION, process.version, 1]],
  );
  add('resident_memory_bytes', "The resident memory of the agent's process, in bytes.", [], () =>
    process.memoryUsage.rss(),
  );
  add(
    'start_time_seconds',
    "The time at which the agent started, in seconds since 1970. The agent's counters began at 0 then, but those that the kernel keeps continue from the previous agent.",
    [],
    () => performance.timeOrigin / 1_000,
  );
  add(
    'role',
    '1 for the current role of the agent, and 0 for the other roles. An owner enforces the policies of its node, a standby agent waits for another agent to exit, and a released agent waits for the command "agent resume".',
    ['role'],
    () => ROLES.map((role) => [role, role === currentRole]),
  );

  return {
    counters,
    nri: createNriCounters(registry),
    failures,
    setRole: (role) => void (currentRole = role),
    observeBarredPods: (pods) =>
      add(
        'barred_agent_info',
        'Always 1. The label names the pod of a new agent that failed after it took the node from this agent. This agent does not hand the node to that pod again. Delete the pod to try again.',
        ['barred_pod'],
        () => pods().map((pod) => [pod, 1]),
      ),
    observeCertificate: (end) => observeCertificateEnds(registry, { grpc: end }),
    observeExport: (isMisconfigured) => observeExportSettings(registry, isMisconfigured),
    observeOversizedPods: (source) => observeOversizedPods(addOwned, source),
    observeReports: (source) => observeReports(addOwned, source),
    observeGate: (source) => observeGate(addOwned, source),
    observe(source) {
      observeEnforcer(addOwned, source);
      addOwned(
        'drops_total',
        'Reports of program starts, and log lines, that were lost because a buffer or an output could not take them. The value of the label place names that buffer or output. Policies are still enforced, but violations or learned programs may be missing.',
        ['place'],
        async () => {
          const outcomes = await source.outcomes().catch(() => failures('metrics'));
          return Object.entries(DROPS).flatMap(([place, by]): Sample[] => {
            if (typeof by === 'string') return [[place, counters.value(by)]];
            return outcomes === undefined ? [] : [[place, outcomes[by.outcome] ?? 0]];
          });
        },
      );
    },
    observeServer: (server) =>
      addOwned(
        'grpc_connections_total',
        "Connections to the agent's gRPC server, which the controller and the debugger read, by result.",
        ['result'],
        () => [
          ['accepted', server.accepted],
          ['handshake_failed', server.handshakesFailed],
          ['refused', server.connectionsRefused],
        ],
      ),
    unobserve: () => owned.clear(),
    text: async () => `${await registry.metrics()}${await owned.metrics()}`,
    contentType: registry.contentType,
    stop: observeLoopDelay(registry),
  };
}

type Value = number | bigint | boolean;
type Sample = readonly [...labelValues: string[], value: Value];
type ReadSamples = () => Value | Iterable<Sample> | Promise<Iterable<Sample>>;
/** Adds a metric that is read at each scrape: a counter if its name ends with `_total`, otherwise a gauge. */
type AddMetric = (name: string, help: string, labelNames: string[], read: ReadSamples) => void;

function createMetricAdder(registry: Registry, failures: AgentMetrics['failures']): AddMetric {
  return (name, help, labelNames, read) => {
    const collect = async (): Promise<void> => {
      try {
        const result = await read();
        metric.reset();
        for (const sample of typeof result === 'object' ? result : [[result]])
          metric.labels(...sample.slice(0, -1).map(String)).inc(Number(sample.at(-1)));
      } catch {
        failures('metrics');
      }
    };
    const options = { name: `runtime_enforcer_${name}`, help, labelNames, registers: [registry], collect };
    const metric = name.endsWith('_total') ? new Counter(options) : new Gauge(options);
  };
}

function observeEnforcer(add: AddMetric, source: MetricsSource): void {
  add(
    'exec_outcomes_total',
    'Program starts that the eBPF program has seen on the node, by outcome.',
    ['outcome'],
    async () => Object.entries(await source.outcomes()),
  );
  add(
    'recursion_misses_total',
    'Times that the kernel did not run an eBPF program of the agent when it should have. If the value rises, a container may have started an executable without a check against its policy.',
    [],
    () => source.recursionMisses(),
  );
  add(
    'program_misses_total',
    'Times that the kernel did not run an eBPF program of the agent when it should have, by eBPF program. The value should stay at 0. A container can start an executable unchecked only if the kernel leaves out all eBPF programs named check_* for the same exec. Each miss of another eBPF program can let an interpreter or a library load unchecked.',
    ['program'],
    () => source.missesByProgram(),
  );
  add(
    'attachment_info',
    "Always 1. The labels say how the eBPF programs are attached to the kernel, whether the agent took them over from a previous agent, and the kernel's version. On a degraded node, skip_cause says why the agent uses no return probes.",
    ['kind', 'programs', 'adopted', 'kernel', 'skip_cause'],
    () => {
      const { kind, programs, adopted, kernel, skipCause = '' } = source.attachment;
      return [[kind, programs, adopted, kernel, skipCause, 1]];
    },
  );
  add(
    'degraded',
    '1 if the kernel of the node can skip the eBPF program, so that a program can start unchecked. The command "agent status" says how to repair the node.',
    [],
    () => source.degraded,
  );
  add(
    'override_info',
    'Always 1. The label gives the mode that the command "agent override" has forced on all policies of the node, or none.',
    ['override'],
    () => [[source.override(), 1]],
  );
  add(
    'policies',
    'The number of policies that the agent knows, by whether it could load them into the kernel.',
    ['state'],
    () => source.policies(),
  );
  add(
    'containers',
    'The number of containers on the node, by whether and how the agent checks them.',
    ['state'],
    () => source.containers(),
  );
  // Any pod can read an agent's metrics, so they name no namespace and no pod.
  const uncheckedLabels = ['pod_uid', 'container', 'cause'];
  add(
    'unchecked_container_info',
    '1 for each container in which one of its policies is not enforced. The label cause says why.',
    uncheckedLabels,
    function* () {
      for (const { podUid, containerName, cause } of source.uncheckedContainers())
        yield [podUid, containerName, cause, 1];
    },
  );
  add(
    'nri_connected',
    '1 while the agent is connected to the container runtime through NRI, and otherwise 0.',
    [],
    () => source.nriConnected(),
  );
  observeOversizedPods(add, source);
  const labels = ['runtime', 'version', 'oci_runtime', 'cgroup_driver'] as const;
  add(
    'container_runtime_info',
    "Always 1. The labels describe the node's container runtime, and are empty where the agent does not know the value.",
    [...labels],
    () => [[...labels.map((label) => source.containerRuntime()[label]), 1]],
  );
  add(
    'attached',
    '1 while the eBPF program is attached to the kernel. 0 means that something has removed the program, so that no policy is enforced on the node.',
    [],
    () => source.attached(),
  );
  add(
    'program_called',
    '1 while the kernel calls the attached eBPF program. 0 means that it does not, so that no policy is enforced on the node.',
    [],
    () => source.called(),
  );
}

function observeGate(add: AddMetric, source: GateSource): void {
  add(
    'gate_passed_containers_total',
    'Containers that may be in protect mode, and that the gate let start although no agent had answered for them, by reason. They include containers that had ended when the agent returned. The Events ContainerStartedUnchecked name their pods.',
    ['reason'],
    () => source.passed(),
  );
  add(
    'gate_state_info',
    'Always 1. The label is closed if the gate would make protected containers wait for the agent, and disconnected if no gate is connected to the container runtime. Any other value is the reason why the gate is open.',
    ['state'],
    async () => [[await source.state(), 1]],
  );
  add(
    'gate_reboot_info',
    'Always 1. The label is covered if the container runtime has started the gate from its file on the host, so that protected containers also wait for the agent after a reboot. It is unproven if the file is installed but has not been started. Any other value says why the file is missing.',
    ['coverage'],
    async () => [[await source.rebootCoverage(), 1]],
  );
}

function observeOversizedPods(add: AddMetric, source: OversizedPodSource): void {
  add(
    'oversized_pods',
    'The number of pods whose environment variables are too large for the NRI messages that the container runtime sends to the agent. The value should be 0, because such pods can break the connection between the runtime and the agent.',
    [],
    () => source.oversizedPods(),
  );
  add(
    'oversized_pod_environment_bytes',
    'The size of the environment variables of the pods that are too large for NRI, in bytes. Only the largest pods have a series.',
    ['pod_uid'],
    () => source.largestPods().map((pod) => [pod.podUid, pod.environmentBytes]),
  );
}

/**
 * The two units in which the OTLP export is counted. One exported record can stand for many occurrences of a violation.
 */
const EXPORT_UNITS = {
  records: 'Log records about violations',
  occurrences: 'Single occurrences of violations',
};

function observeReports(add: AddMetric, { logs, store, export: exporter }: ReportSource): void {
  const sizes = (unit: 'keys' | 'entries') => (): Sample[] =>
    Object.entries(logs).map(([log, { size }]) => [log, size[unit]]);
  add(
    'log_keys',
    'The number of different violations that the agent keeps in memory so that the controller can collect them. A second series counts the different ways in which learned programs were started. A higher value means that the agent uses more memory.',
    ['log'],
    sizes('keys'),
  );
  add(
    'log_entries',
    'The number of reports on violations and learned programs that the agent keeps in memory so that the controller can collect them. A repeated violation can have several reports until the controller has stored them. If the value keeps rising, check that the controller can reach the agent.',
    ['log'],
    sizes('entries'),
  );
  add(
    'queue_depth',
    'The number of items that are waiting to be written to the violation log or to be exported over OTLP, by queue. If the value stays high, the disk or the OTLP collector is not keeping up.',
    ['queue'],
    function* () {
      if (store) yield ['journal', store.waiting];
      if (exporter) yield ['export', exporter.waiting];
    },
  );
  if (store)
    add(
      'journal_bytes',
      "The size of the agent's violation log on the node's disk, in bytes.",
      [],
      () => store.bytes,
    );
  if (exporter === undefined) return;
  add(
    'export_failures_total',
    'Requests to the OTLP collector that failed.',
    [],
    () => exporter.counts().failures,
  );
  for (const unit of ['records', 'occurrences'] as const) {
    add(
      `export_${unit}_total`,
      `${EXPORT_UNITS[unit]} that the agent has exported over OTLP.`,
      [],
      () => exporter.counts().exported[unit],
    );
    add(
      `export_lost_${unit}_total`,
      `${EXPORT_UNITS[unit]} that the agent could not export over OTLP, by the reason for the loss. If the value rises, data is missing from your OTLP collector.`,
      ['reason'],
      () => Object.entries(exporter.counts().lost).map(([reason, lost]) => [reason, lost[unit]]),
    );
  }
}

/** The buckets of the histogram of NRI response times, in seconds. They end at the runtime's default timeout of 2 s. */
const ANSWER_BUCKETS = [0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 1.5, 2];

const NRI_COUNTERS: Readonly<Record<NriCounter, string>> = {
  connects: "Connections that the agent has made to the container runtime's NRI socket.",
  disconnects: "Connections to the container runtime's NRI socket that have ended.",
  requests: 'NRI calls that the container runtime has made to the agent, by method.',
  errors:
    'NRI calls of the container runtime that the agent answered with an error, by method. An error can mean that the agent refused to let a container start.',
  deadline_exceeded:
    'NRI calls of the container runtime that the agent could not finish before their deadline, by method. If the value rises, the agent is too slow, and containers may be refused or start unchecked.',
  malformed_frames: "Malformed messages that the agent has received on the container runtime's NRI socket.",
};
const NRI_COUNTERS_BY_METHOD = new Set(['requests', 'errors', 'deadline_exceeded']);

function createNriCounters(registry: Registry): NriCounters {
  const metrics = new Map<string, Counter<string>>();
  for (const [counter, help] of Object.entries(NRI_COUNTERS)) {
    const name = `runtime_enforcer_nri_${counter}_total`;
    const labelNames = NRI_COUNTERS_BY_METHOD.has(counter) ? ['method'] : [];
    metrics.set(counter, new Counter({ name, help, labelNames, registers: [registry] }));
  }
  const answers = new Histogram({
    name: 'runtime_enforcer_nri_answer_seconds',
    help: "How long the container runtime waited for the agent's answer to an NRI call, in seconds.",
    labelNames: ['method'],
    buckets: ANSWER_BUCKETS,
    registers: [registry],
  });
  return {
    increment(counter, method) {
      metrics.get(counter)?.inc(method === undefined ? {} : { method });
    },
    answered: (method, seconds) => answers.observe({ method }, seconds),
  };
}
