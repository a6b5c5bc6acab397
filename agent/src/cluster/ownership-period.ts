// What an agent does while it owns the node. Normally it enforces the policies. After `agent release`, it only waits
// for `agent resume`.

import { setTimeout as delay } from 'node:timers/promises';
import { randomUUID } from 'node:crypto';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { ClusterOptions } from '../options/cluster-options.ts';
import type { GateFiles } from '../gate/gate-files.ts';
import { startStatusSocket, type RunContext } from '../node/run-context.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { openLogStore } from '../violations/log/log-store.ts';
import type { SupportedNode } from '../node/kernel-side.ts';
import { describeRelease, waitForReleaseFile, type ReleaseFile } from '../node/release-file.ts';
import { PolicyStateMap } from '../policies/policy-state.ts';
import type { ObserverServer, ObserverSources } from '../server/observer-server.ts';
import { LineFile } from '../violations/line-file.ts';
import { parseNodeViolation, type NodeViolation } from '../violations/node-violation.ts';
import { ViolationExporter } from '../violations/violation-export.ts';
import { toViolationLine } from '../violations/violation-file.ts';
import { type ClusterAgent, createClusterAgent } from './cluster-agent.ts';
import type { HealthSubjects, NodeHealth } from './node-health.ts';
import type { OwnerPeriod } from './ownership-term.ts';
import type { Reporting } from './reporting.ts';
import type { Succession } from './succession.ts';

/**
 * The following constants are the times that the agent's components get to stop. If you raise one, check
 * `OWNER_STOP_MS`. It must cover all of them, plus the gRPC server's timeout and `STOP_RESERVE_MS` in
 * `ownership-term.ts`.
 */
const AGENT_STOP_MS = 2_000;
const STORE_STOP_MS = 5_000;
const FILE_STOP_MS = 500;
/**
 * How long the agent may take at exit to close its eBPF programs and maps. The limit is generous, because
 * `--on-exit=release` removes the programs in this time. If that is cut short, the node keeps enforcing without an
 * agent.
 */
const KERNEL_STOP_MS = 15_000;
const METRICS_STOP_MS = 100;
/** How often an agent that has started, but is not ready, looks whether it can log that it is ready. */
const READINESS_POLL_MS = 250;
/** The time for stopping all components together. It must stay below the pod's `terminationGracePeriodSeconds`. */
export const OWNER_STOP_MS = 50_000;

/** The components that live as long as the process, whether or not the agent owns the node. */
export interface OwnerDependencies {
  readonly context: RunContext;
  readonly cluster: ClusterOptions;
  readonly client: ApiClient;
  readonly reporting: Reporting;
  readonly node: SupportedNode;
  readonly succession: Succession;
  readonly health: HealthSubjects;
  readonly unreadiness: NodeHealth['unreadiness'];
  readonly journalDirectory: string;
  readonly firstAgentAtMs?: number | undefined;
  /** Undefined if the agent works without a gate. */
  readonly gateFiles?: GateFiles | undefined;
}

/**
 * Takes over the previous agent's BPF maps and violation log, and enforces the policies. Resolves when someone turns
 * enforcement off with `agent release`, or when this agent exits or hands the node to another agent.
 */
export async function enforce(term: OwnerPeriod, parts: OwnerDependencies): Promise<void> {
  const { stops, signal } = term;
  const { context, cluster, client, reporting, node, health } = parts;
  const { options, log, metrics, termination } = context;

  health.released = undefined;
  const kernel = await node.open();
  stops.add('kernel', KERNEL_STOP_MS, async () => {
    const release = options.onExit === 'release' && termination.aborted && !term.isHandingOver;
    await Promise.all([kernel.close({ release }), release ? parts.gateFiles?.removeList() : undefined]);
  });
  signal.throwIfAborted();
  const store = await openViolationStore(term, parts);
  signal.throwIfAborted();
  const file = await openViolationsFile(term, context);
  signal.throwIfAborted();
  const violationExporter = cluster.otlp && createViolationExporter(reporting);
  let observers: ObserverServer | undefined;
  health.isReportingPending = true;
  const agent: ClusterAgent = createClusterAgent({
    options,
    cluster,
    client,
    kernel,
    handover: parts.succession.connection,
    isTakingBack: term.isTakingBack,
    firstAgentAtMs: parts.firstAgentAtMs,
    gateFiles: parts.gateFiles,
    beforeGateConnects: (stopped) => parts.succession.waitBeforeGateConnects(stopped),
    violations: store.log,
    health,
    log,
    metrics,
    onNodeChange: () => observers?.nodeChanged(),
    onViolation(violation, occurrences) {
      violationExporter?.add(violation, occurrences);
      file?.write(toViolationLine(violation, new Date().toISOString()));
    },
  });
  stops.add('agent', AGENT_STOP_MS, () => agent.stop().finally(() => violationExporter?.flush()));
  stops.add('metrics', METRICS_STOP_MS, () => {
    Object.assign(health, { node: undefined, policies: undefined, hasDoneOwnPart: undefined });
    metrics.unobserve();
  });
  await startStatusSocket(context, stops, () => agent.status());
  signal.throwIfAborted();
  metrics.setRole('owner');
  void agent.policiesLoaded.then(context.onPoliciesLoaded);
  const started = agent.start();
  started.then(reporting.startNow, reporting.startNow);
  const { exporter } = await reporting.started;
  // Do not throw if the term is over. The caller must not release the node's lock before `started` has settled.
  if (!signal.aborted) {
    const logs = { violations: store.log, observations: agent.observations };
    metrics.observeReports({ logs, store, export: exporter });
    observers = await startObserverServer(term, parts, agent.sources);
  }
  health.isReportingPending = false;
  await started;
  observers?.setServing(true);
  context.onStarted();
  void logReadiness(parts, signal);
  const mark = await waitForReleaseFile('set', options.stateDirectory, signal);
  // `mark` is set if someone has turned enforcement off with `agent release`. Tell the readiness probe now, so that it
  // already reports this while the agent's components are stopping.
  if (mark !== undefined) health.released = describeRelease(mark);
}

/**
 * Logs when the agent is ready. An agent can finish its start without being ready, for example while it lacks a policy,
 * and may then have to give the node back. Never rejects.
 */
async function logReadiness({ context, unreadiness }: OwnerDependencies, signal: AbortSignal): Promise<void> {
  const problem = signal.aborted ? undefined : unreadiness();
  if (problem !== undefined)
    context.log.info({ reason: problem.reason }, 'agent has started, but is not ready yet');
  while (!signal.aborted && unreadiness() !== undefined)
    await delay(READINESS_POLL_MS, undefined, { ref: false });
  if (!signal.aborted) context.log.info({}, 'agent is ready');
}

/** Creates the exporter of violations. A violation that occurs before the reporting has started waits for it. */
function createViolationExporter({ started }: Reporting): ViolationExporter {
  const exporter = started.then(
    (parts) => parts.exporter,
    () => undefined,
  );
  return new ViolationExporter((event) => void exporter.then((opened) => opened?.emit(event)));
}

/** Starts the gRPC server, unless it is disabled. */
async function startObserverServer(
  { stops }: OwnerPeriod,
  { context: { log, metrics }, cluster, reporting }: OwnerDependencies,
  sources: ObserverSources,
): Promise<ObserverServer | undefined> {
  const { certificates } = await reporting.started;
  if (certificates === undefined) return undefined;
  const { serveObservers } = await import('./serve-observers.ts');
  return await serveObservers({ log, stops, metrics }, cluster, certificates, sources);
}

async function openViolationStore({ stops }: OwnerPeriod, { context, journalDirectory }: OwnerDependencies) {
  const { log, metrics } = context;
  const store = await openLogStore<NodeViolation>({
    directory: journalDirectory,
    name: 'violations',
    asValue: parseNodeViolation,
    log,
    counters: metrics.counters,
  });
  stops.add('violation log', STORE_STOP_MS, () => store.stop(STORE_STOP_MS));
  return store;
}

/**
 * Opens the violations file, which only the agent that owns the node may write. A failure is logged, and must not stop
 * enforcement.
 */
async function openViolationsFile({ stops }: OwnerPeriod, { options, log, metrics }: RunContext) {
  if (options.violationsFile === undefined) return undefined;
  const file = new LineFile({ file: options.violationsFile, log, counters: metrics.counters });
  await file
    .start()
    .catch((err: unknown) => log.error({ err }, 'failed to open the violations file; will retry'));
  stops.add('violations file', 2 * FILE_STOP_MS, () => file.stop(FILE_STOP_MS));
  return file;
}

/**
 * Runs the agent after `agent release`: it still owns the node and serves the violation log to the controller, but
 * enforces nothing. Resolves after `agent resume`, or when this agent exits or hands the node to another agent.
 */
export async function waitReleased(
  term: OwnerPeriod,
  mark: ReleaseFile,
  parts: OwnerDependencies,
): Promise<void> {
  const { stops, signal } = term;
  const { context, reporting, node, health } = parts;
  const { options, log, metrics } = context;
  const sentence = describeRelease(mark);
  log.error({}, sentence);
  await parts.succession.disconnect();
  // If an administrator has created the file with `touch`, the eBPF program is still attached. It would keep denying
  // under rules that no agent updates, while this agent reports that nothing is enforced.
  await node.removeEnforcement();
  health.released = sentence;
  metrics.setRole('released');
  stops.add('metrics', METRICS_STOP_MS, () => metrics.unobserve());
  const store = await openViolationStore(term, parts);
  const observations = new KeptLog<NodeObservation>({ incarnation: randomUUID() });
  metrics.observeReports({ logs: { violations: store.log, observations }, store });
  signal.throwIfAborted();
  const startedAt = new Date().toISOString();
  reporting.startNow();
  const observers = await startObserverServer(term, parts, {
    node: () => ({
      nodeName: options.nodeName,
      startedAt,
      agentVersion: PRODUCT_VERSION,
      kernel: '',
      attached: false,
      attachment: '',
      degraded: sentence,
      override: 'none',
      runtimeConnected: false,
      policiesLoaded: false,
    }),
    policies: () => new PolicyStateMap(),
    containers: () => [],
    violations: store.log,
    observations,
  });
  observers?.setServing(true);
  await waitForReleaseFile('removed', options.stateDirectory, signal);
  log.info({}, 'enforcement on this node is resumed');
}
