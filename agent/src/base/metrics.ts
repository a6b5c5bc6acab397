// The agent's Prometheus metrics. Components add to counters as things happen; gauges are read from them at each
// scrape.

import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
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
  containers_refused: 'containers that were refused because they could not be bound',
  containers_unchecked: 'refused containers that the runtime started and that run unchecked',
  containers_failed_open: 'containers that could not be bound and started because of NRI_FAILOPEN',
  containers_bound_late: 'containers that were already running when they were bound',
  containers_repaired: 'containers whose BPF map entries were repaired',
  strays_removed: 'stale container entries removed from BPF maps',
  containers_unbindable: 'failed attempts to bind a container that runs or starts anyway',
  running_unlisted: 'running executables of late-bound containers that are not on the allow-list',
  policy_files_broken: 'policy files that were rejected',
  policy_files_unreadable: 'policy files, or their directory, that could not be read',
  policies_failed: 'policies that failed to load',
  events_learned: 'learning records taken from the kernel',
  events_violation: 'violation records taken from the kernel',
  events_without_container: 'records of containers that had already been removed',
  events_failed: 'records that could not be handled',
  learned_paths_refused: 'observed executables that were invalid or exceeded a proposal limit',
  learned_workloads_refused: 'observed containers whose workload can have no proposal',
  learned_containers_lost: 'containers not learned because their pod was deleted before the lookup',
  learned_paths_lost: 'executables not learned because of a deleted pod or workload, or a full queue',
  learned_callers_lost: 'learned executables whose callers have no usable path or exceed a limit',
  learning_lookup_failures: 'failed API requests of the learner',
  observations_refused: 'observations dropped because of the limit per node',
  proposal_writes: 'proposals written with new paths',
  proposal_failures: 'attempts to read or write a proposal that failed',
  violations_over_quota: 'distinct violations beyond the limit per container, counted without a path',
  violation_lines_written: 'lines written to the violations file',
  violation_lines_dropped: 'lines that could not be written to the violations file',
  violation_lines_dropped_stdout: 'violation lines dropped because standard output was blocked',
  violation_write_errors: 'attempts to write the violations file that failed',
  journal_write_errors: 'failed writes to the violation log',
  journal_lines_broken: 'corrupt lines in the violation log',
  journal_entries_forgotten: 'violation log entries of ended containers dropped before they were read',
  journal_entries_not_kept: 'violation log entries kept only in memory because of the size limit',
  log_lines_dropped: 'log lines dropped because standard error was blocked',
  output_errors: 'errors of standard output and standard error',
  flush_failures: 'periodic readings of the kernel counters that failed',
} as const;

export type CounterName = keyof typeof COUNTERS;

/** The source of each `place` of the drops metric: a counter or a kernel outcome. */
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
  readonly namespace: string;
  readonly podName: string;
  readonly environmentBytes: number;
}

export interface UncheckedContainer {
  readonly namespace: string;
  readonly podName: string;
  readonly containerName: string;
  readonly cause: UncheckedCause;
}

/** Read at each scrape. */
export interface MetricsSource {
  outcomes(): Promise<Readonly<Record<string, bigint>>>;
  recursionMisses(): bigint;
  missesByProgram(): ReadonlyMap<string, bigint>;
  readonly attachment: Readonly<Record<'kind' | 'programs' | 'adopted' | 'kernel', string>>;
  readonly degraded: boolean;
  override(): string;
  /** Counts by state. */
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

export interface ReportSource {
  /** By the value of the `log` label. */
  readonly logs: Readonly<Record<string, { readonly size: Record<'keys' | 'entries', number> }>>;
  readonly store?: { readonly bytes: number; readonly waiting: number };
  readonly export?: Pick<LogExport, 'counts' | 'waiting'> | undefined;
}

export interface AgentMetrics {
  readonly counters: AgentCounters;
  readonly nri: NriCounters;
  /** Counts a non-fatal error. `place` is a label value and must be a constant. */
  readonly failures: (place: string) => void;
  setRole(role: AgentRole): void;
  /** Adds the expiry time of the gRPC certificate. */
  observeCertificate(end: () => Date | undefined): void;
  observeExport(isMisconfigured: () => boolean): void;
  observe(source: MetricsSource): void;
  observeReports(source: ReportSource): void;
  observeServer(counters: RpcServer['counters']): void;
  /** Removes the metrics of `observe`, `observeReports` and `observeServer` when the agent gives up the node. */
  unobserve(): void;
  /** Prometheus text format. Never rejects. */
  text(): Promise<string>;
  readonly contentType: string;
  stop(): void;
}

/** `owner` enforces, `standby` waits for another agent to exit, and `released` waits for `agent resume`. */
const ROLES = ['starting', 'owner', 'standby', 'released'] as const;
export type AgentRole = (typeof ROLES)[number];

/** Creates the registry and starts measuring the event loop delay. */
export function startMetrics(): AgentMetrics {
  const registry = new Registry();
  /** Metrics that only the owner of the node exports. */
  const owned = new Registry();
  const failureCounter = new Counter({
    name: 'runtime_enforcer_failures_total',
    help: 'Non-fatal errors, by place.',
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
    add(`${name}_total`, `${help.charAt(0).toUpperCase()}${help.slice(1)}.`, [], () => counters.value(name));
  add('build_info', 'Version of the agent.', ['version', 'node'], () => [
    [PRODUCT_VERSION, process.version, 1],
  ]);
  add('resident_memory_bytes', 'Resident memory of the agent.', [], () => process.memoryUsage.rss());
  add(
    'start_time_seconds',
    'When the agent started. Its own counters were 0 then.',
    [],
    () => performance.timeOrigin / 1_000,
  );
  add('role', '1 for the current role of the agent, 0 for the others.', ['role'], () =>
    ROLES.map((role) => [role, role === currentRole]),
  );

  return {
    counters,
    nri: createNriCounters(registry),
    failures,
    setRole: (role) => void (currentRole = role),
    observeCertificate: (end) => observeCertificateEnds(registry, { grpc: end }),
    observeExport: (isMisconfigured) => observeExportSettings(registry, isMisconfigured),
    observeReports: (source) => observeReports(addOwned, source),
    observe(source) {
      observeEnforcer(addOwned, source);
      addOwned('drops_total', 'Records and lines dropped because a buffer was full.', ['place'], async () => {
        const outcomes = await source.outcomes().catch(() => failures('metrics'));
        return Object.entries(DROPS).flatMap(([place, by]): Sample[] => {
          if (typeof by === 'string') return [[place, counters.value(by)]];
          return outcomes === undefined ? [] : [[place, outcomes[by.outcome] ?? 0]];
        });
      });
    },
    observeServer: (server) =>
      addOwned('grpc_connections_total', 'Connections to the gRPC server, by result.', ['result'], () => [
        ['accepted', server.accepted],
        ['handshake_failed', server.handshakesFailed],
        ['refused', server.connectionsRefused],
      ]),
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
  const { kind, programs, adopted, kernel } = source.attachment;
  add('exec_outcomes_total', 'Execs that the BPF program saw, by outcome.', ['outcome'], async () =>
    Object.entries(await source.outcomes()),
  );
  add('recursion_misses_total', 'Skipped runs of the BPF program; each may be an unchecked exec.', [], () =>
    source.recursionMisses(),
  );
  add(
    'program_misses_total',
    'Skipped runs, by BPF program. An exec can be unchecked only if every check_ program was skipped.',
    ['program'],
    () => source.missesByProgram(),
  );
  add('attachment_info', 'How the program is attached.', ['kind', 'programs', 'adopted', 'kernel'], () => [
    [kind, programs, adopted, kernel, 1],
  ]);
  add('degraded', '1 if an exec can pass unchecked; see agent status.', [], () => source.degraded);
  add('override_info', 'The mode override of the node.', ['override'], () => [[source.override(), 1]]);
  add('policies', 'Policies, by state.', ['state'], () => source.policies());
  add('containers', 'Containers, by state.', ['state'], () => source.containers());
  const uncheckedLabels = ['namespace', 'pod', 'container', 'cause'];
  add(
    'unchecked_container_info',
    'A container that one of its policies does not check.',
    uncheckedLabels,
    function* () {
      for (const { namespace, podName, containerName, cause } of source.uncheckedContainers())
        yield [namespace, podName, containerName, cause, 1];
    },
  );
  add('nri_connected', '1 while the agent is connected to the runtime.', [], () => source.nriConnected());
  add('oversized_pods', 'Pods whose environment is too large for NRI.', [], () => source.oversizedPods());
  add('oversized_pod_environment_bytes', 'Size of the largest pod environments.', ['namespace', 'pod'], () =>
    source.largestPods().map((pod) => [pod.namespace, pod.podName, pod.environmentBytes]),
  );
  const labels = ['runtime', 'version', 'oci_runtime', 'cgroup_driver'] as const;
  add('container_runtime_info', 'The container runtime; unknown labels are empty.', [...labels], () => [
    [...labels.map((label) => source.containerRuntime()[label]), 1],
  ]);
  add('attached', '0 if the BPF program was detached while the agent runs.', [], () => source.attached());
  add('program_called', '0 while the kernel does not call the attached program.', [], () => source.called());
}

function observeReports(add: AddMetric, { logs, store, export: exporter }: ReportSource): void {
  const sizes = (unit: 'keys' | 'entries') => (): Sample[] =>
    Object.entries(logs).map(([log, { size }]) => [log, size[unit]]);
  add('log_keys', 'Distinct violations and observations that are stored.', ['log'], sizes('keys'));
  add('log_entries', 'Stored entries, including unacknowledged versions.', ['log'], sizes('entries'));
  add('queue_depth', 'Pending items, by queue.', ['queue'], function* () {
    if (store) yield ['journal', store.waiting];
    if (exporter) yield ['export', exporter.waiting];
  });
  if (store) add('journal_bytes', 'Size of the violation log on disk.', [], () => store.bytes);
  if (exporter === undefined) return;
  add('export_failures_total', 'Failed export requests.', [], () => exporter.counts().failures);
  for (const unit of ['records', 'occurrences'] as const) {
    add(`export_${unit}_total`, `Exported violation ${unit}.`, [], () => exporter.counts().exported[unit]);
    add(`export_lost_${unit}_total`, `Violation ${unit} that were not exported, by reason.`, ['reason'], () =>
      Object.entries(exporter.counts().lost).map(([reason, lost]) => [reason, lost[unit]]),
    );
  }
}

/** In seconds, up to the runtime's default request timeout. */
const ANSWER_BUCKETS = [0.000_5, 0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.25, 0.5, 1, 1.5, 2];

function createNriCounters(registry: Registry): NriCounters {
  const createCounter = (name: string, help: string, labelNames: string[]): Counter<string> =>
    new Counter({ name: `runtime_enforcer_nri_${name}_total`, help, labelNames, registers: [registry] });
  const metrics: Readonly<Record<NriCounter, Counter<string>>> = {
    connects: createCounter('connects', 'Connections made to the NRI socket.', []),
    disconnects: createCounter('disconnects', 'Connections to the NRI socket that ended.', []),
    requests: createCounter('requests', 'Calls of the container runtime.', ['method']),
    errors: createCounter('errors', 'Calls of the container runtime that were answered with an error.', [
      'method',
    ]),
    deadline_exceeded: createCounter('deadline_exceeded', 'Calls that exceeded their deadline.', ['method']),
    malformed_frames: createCounter('malformed_frames', 'Malformed frames from the NRI socket.', []),
  };
  const answers = new Histogram({
    name: 'runtime_enforcer_nri_answer_seconds',
    help: 'How long the container runtime waited for an answer.',
    labelNames: ['method'],
    buckets: ANSWER_BUCKETS,
    registers: [registry],
  });
  return {
    increment(counter, method) {
      metrics[counter].inc(method === undefined ? {} : { method });
    },
    answered: (method, seconds) => answers.observe({ method }, seconds),
  };
}
