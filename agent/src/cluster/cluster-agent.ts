// Assembles the agent for a cluster. It adds to the `NodeAgent` the policies from the API server, learning into
// proposals, Events on pods, and the data that the controller reads.

import { randomUUID } from 'node:crypto';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import type { NodeState } from '@runtime-enforcer/rpc/reported';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { ClusterOptions } from '../options/cluster-options.ts';
import type { RunOptions } from '../options/run-options.ts';
import { KeptLog } from '../violations/log/cumulative-log.ts';
import { createClusterLearner } from '../learning/cluster-learner.ts';
import type { AgentMetrics } from '../base/metrics.ts';
import type { GateFiles } from '../gate/gate-files.ts';
import { GateKeeper } from '../gate/gate-keeper.ts';
import { GateMarks } from '../gate/gate-marks.ts';
import type { AgentStatus } from '../node/agent-status.ts';
import type { KernelHandles } from '../node/kernel-side.ts';
import { NodeAgent } from '../node/node-agent.ts';
import { toPluginOptions } from '../node/plugin-options.ts';
import type { NriHandlers } from '../nri/handlers.ts';
import { createNriPlugin, type NriPlugin } from '../nri/plugin.ts';
import { createPeriodicTask } from '../base/periodic-task.ts';
import { PodCache } from '../pods/pod-cache.ts';
import type { ObserverSources } from '../server/observer-server.ts';
import type { NodeViolation } from '../violations/node-violation.ts';
import { createViolationLog } from '../violations/violation-log.ts';
import { createViolationSource, createViolationTracker } from '../violations/violation-tracker.ts';
import { createConfirmedPolicies } from './confirmed-policies.ts';
import { ContainerIdentities } from './container-identities.ts';
import { GateReports } from './gate-reports.ts';
import type { HandoverConnection } from './handover-connection.ts';
import { createImplicitPolicyStore } from './implicit-policy-store.ts';
import { InitRuns } from './init-runs.ts';
import type { HealthSubjects } from './node-health.ts';
import { createPodNotices } from './pod-notices.ts';
import { createPolicyComparison } from './policy-comparison.ts';
import { PolicyWatch } from './policy-watch.ts';

/** How long the agent waits for the list of policies before it connects to the runtime anyway. */
const POLICY_SYNC_TIMEOUT_MS = 5_000;
/**
 * How long the agent waits for the list of policies when it takes the node over from a running agent. It is then
 * already connected to the runtime and holds new containers back, so a longer wait is safe. Without the list, the agent
 * would not know the policies of a namespace that is new to the node.
 */
const HELD_POLICY_SYNC_TIMEOUT_MS = 30_000;
/**
 * How long a new agent may take to bind the runtime's list of containers before that counts as its own failure. If the
 * runtime returns after a long outage, the previous agent can ask for the node just while a healthy agent binds the list.
 */
const BINDING_GRACE_MS = 30_000;
const EVENT_RENEWAL_MS = 60_000;

/** An agent that takes its policies from the API server. */
export interface ClusterAgent {
  /**
   * Starts the agent, and resolves when the running containers are bound. That works even if the API server is
   * unavailable.
   */
  start(): Promise<void>;
  /** Stops the agent's work. The eBPF program, its maps and the violation log stay open, and the caller closes them. */
  stop(): Promise<void>;
  status(): Promise<AgentStatus>;
  /**
   * Resolves when the agent has received the list of policies from the API server, and has tried to load each policy
   * that it has fetched so far into the kernel.
   */
  readonly policiesLoaded: Promise<void>;
  readonly observations: KeptLog<NodeObservation>;
  /** The data that the controller and the debugger read from this agent through gRPC. */
  readonly sources: ObserverSources;
}

/**
 * Creates the agent for a cluster. `onViolation` is called with a violation and the number of times that it has
 * occurred since it was last passed to `onViolation`.
 */
export function createClusterAgent(parts: {
  options: RunOptions;
  cluster: ClusterOptions;
  client: ApiClient;
  kernel: KernelHandles;
  /** The connection to the runtime that this agent made during a handover, before it owned the node. */
  handover?: HandoverConnection | undefined;
  /**
   * Whether the agent takes the node back after a handover. It then waits for the runtime's socket without a time
   * limit. The socket's path is known to be right, and an exit would make Kubernetes delete this agent's pod.
   */
  isTakingBack?: boolean;
  firstAgentAtMs?: number | undefined;
  gateFiles?: GateFiles | undefined;
  /** Delays the connection of the node's first gate. It is called only after a handover. */
  beforeGateConnects?: (signal: AbortSignal) => Promise<void>;
  violations: KeptLog<NodeViolation>;
  onViolation: (violation: NodeViolation, occurrences: number) => void;
  /** Called when the status that this agent reports to the controller (`sources.node`) may have changed. */
  onNodeChange?: () => void;
  health: HealthSubjects;
  log: Logger;
  metrics: AgentMetrics;
  timings?: Partial<ReflectorTimings>;
}): ClusterAgent {
  const {
    options,
    cluster,
    client,
    kernel,
    handover,
    onViolation,
    health,
    log,
    metrics,
    timings = {},
  } = parts;
  const { enforcer, table, binder } = kernel;
  const { counters, failures } = metrics;
  const { nodeName } = options;
  const startedAt = new Date().toISOString();

  const notices = createPodNotices({
    client,
    nodeName,
    log,
    container: (containerId) => binder.container(containerId),
  });
  const eventRenewal = createPeriodicTask({
    intervalMs: EVENT_RENEWAL_MS,
    run: () => notices.renew(binder.containers()),
    onFailure: (err) => log.warn({ err }, 'failed to renew pod Events; will retry'),
  });
  const violations = createViolationLog({
    log: parts.violations,
    onChange(violation, occurrences) {
      if (violation.occurrences === occurrences) notices.violation(violation);
      onViolation(violation, occurrences);
    },
  });
  const tracker = createViolationTracker({
    nodeName,
    log,
    counters,
    source: createViolationSource({ enforcer, counters, policy: (key) => watch.policy(key) }),
    write: (violation) => violations.write(violation),
    onEnded: (containerId) => violations.ended(containerId),
  });
  tracker.recover(violations.recovered());

  const observations = new KeptLog<NodeObservation>({
    incarnation: randomUUID(),
    onForgotten: (count) => counters.add('observations_refused', count),
  });
  const pods = new PodCache(client, cluster.customWorkloads);
  const learner =
    cluster.learningSelector === undefined
      ? undefined
      : createClusterLearner({
          client,
          nodeName,
          selector: cluster.learningSelector,
          pods,
          learnCommands: options.learnCommands,
          learnsLoads: kernel.loadLearning?.covers,
          observations,
          log,
          counters,
          isPromoted: (namespace, proposal) => watch.catalog.isPromoted(namespace, proposal),
          containers: () => binder.containers(),
          readRunning: async (container) => (await binder.running(container)).programs,
          timings: { watches: timings },
        });

  // Prefer the directory of the violation log, because it survives a reboot and the state directory may not.
  const lastingDirectory = cluster.journalDirectory ?? options.stateDirectory;
  const store = createImplicitPolicyStore({
    directory: join(lastingDirectory, 'namespace-defaults'),
    implicit: binder.implicit,
    log,
    failures,
  });
  const confirmed = createConfirmedPolicies({
    loaded: table.states(),
    implicit: binder.implicit,
    // These functions forward to `node.applier`, but `node` does not exist yet: creating it needs the policy watch,
    // which needs this object. So each function reads `node` only when it is called.
    applier: {
      async apply(policy, origin) {
        if (await identities.identifyFor(policy)) await binder.settled();
        identities.onPolicy(policy);
        await node.applier.apply(policy, origin);
      },
      reject: (key, message, origin) => node.applier.reject(key, message, origin),
      remove(key) {
        identities.onPolicyRemoved(key);
        return node.applier.remove(key);
      },
    },
  });
  const identities: ContainerIdentities = new ContainerIdentities({
    pods,
    stateDirectory: options.stateDirectory,
    onChange: (containerIds) => node.identitiesChanged(containerIds),
    withholdConfirmation: confirmed.withhold,
    isBound: (containerId) => binder.container(containerId) !== undefined,
    log,
    failures,
  });
  const initRuns: InitRuns = new InitRuns({
    pods,
    directory: lastingDirectory,
    containers: () => binder.containers(),
    onChange: (containerIds) => node.identitiesChanged(containerIds),
    log,
    failures,
  });
  binder.identifyBy((container) => ({
    ...identities.identify(container),
    initTimes: initRuns.timesOf(container),
  }));
  const watch = new PolicyWatch({
    client,
    table,
    applier: confirmed.applier,
    users: () => binder.containers(),
    onUnloaded: confirmed.setUnloaded,
    onChange: (key) => gateKeeper?.onChange(key),
    exemptNamespaces: cluster.gate?.exemptNamespaces,
    log,
    failures,
    timings,
  });
  const gateKeeper: GateKeeper | undefined =
    cluster.gate &&
    parts.gateFiles &&
    new GateKeeper({
      files: parts.gateFiles,
      gate: cluster.gate,
      ownPod: cluster.ownPod,
      failOpen: options.failOpen,
      listPolicies: (keys) => watch.catalog.listForGate(keys),
      isOverridden: () => enforcer.override() !== 'none',
      beforeFirstList: handover && parts.beforeGateConnects,
      log,
      failures,
    });
  const gateMarks =
    cluster.gate &&
    parts.gateFiles &&
    new GateMarks({
      files: parts.gateFiles,
      isEnforced: (containerId) => binder.container(containerId)?.state === 'enforced',
      log,
      failures,
    });
  const gateReports =
    cluster.gate &&
    parts.gateFiles &&
    new GateReports({
      files: parts.gateFiles,
      isOnHost: cluster.gate.isOnHost,
      notices,
      mayProtect: (namespace, label) => watch.fetcher.mayProtect(namespace, label),
      log,
      failures,
    });
  /**
   * The `performance.now()` time from which the agent counts as failed, because it has not bound the runtime's list of
   * containers. It is Infinity while no list waits. After an error, the agent counts as failed until it has bound a list.
   */
  let bindingDueMs = Infinity;
  // An agent that takes the node back needs no grace period, because normally no older agent asks it for the node.
  // The period would only keep the agent's pod ready for longer while the binding hangs.
  const graceMs = parts.isTakingBack === true ? 0 : BINDING_GRACE_MS;
  const connect = (unmarked: NriHandlers): NriPlugin => {
    const marked = gateMarks?.observe(unmarked) ?? unmarked;
    const handlers = gateKeeper?.observe(marked) ?? marked;
    const observed: NriHandlers = {
      ...handlers,
      async synchronize(...list) {
        bindingDueMs = Math.min(bindingDueMs, performance.now() + graceMs);
        try {
          await handlers.synchronize(...list);
          bindingDueMs = Infinity;
        } catch (error) {
          bindingDueMs = 0;
          throw error;
        }
      },
    };
    if (handover !== undefined) return handover.toPlugin(observed);
    const patience = parts.isTakingBack === true ? { firstConnectTimeoutMs: Infinity } : {};
    return createNriPlugin({ ...toPluginOptions(parts), ...patience, handlers: observed });
  };
  const node: NodeAgent = new NodeAgent({
    options,
    kernel,
    tracker,
    learner,
    notices,
    log,
    metrics,
    firstAgentAtMs: parts.firstAgentAtMs,
    policies: watch,
    adoptConnection: connect,
    refusalMemory: handover?.refusalMemory,
    onImplicitChanged: (namespace) => store.update(namespace),
    onStateChange() {
      gateKeeper?.onChange();
      parts.onNodeChange?.();
    },
    identities,
    initRuns,
    podSource: { readPod: (names, signal) => pods.reader.readPod(names, { signal }) },
  });
  const comparison = createPolicyComparison({ watch, log, failures });

  let isStopped = false;
  const stopped = Promise.withResolvers<undefined>();
  let hasLoaded = false;

  const waitForPolicies = async (): Promise<void> => {
    const timeoutMs = handover === undefined ? POLICY_SYNC_TIMEOUT_MS : HELD_POLICY_SYNC_TIMEOUT_MS;
    const ends = [watch.loaded, stopped.promise, delay(timeoutMs, undefined, { ref: false })];
    if (handover === undefined) ends.push(watch.catalog.failed);
    await Promise.race(ends);
  };

  const nodeState = (): NodeState => {
    const attached = node.attached && node.notCalled === undefined;
    // Once the policies have been loaded, keep reporting them as loaded. Otherwise one policy that later loads slowly
    // would make the controller treat all policies of this node as not confirmed.
    hasLoaded ||= watch.waitingFor() === undefined;
    return {
      nodeName,
      startedAt,
      agentVersion: PRODUCT_VERSION,
      attached,
      attachment: attached ? enforcer.attachment.kind : '',
      kernel: enforcer.attachment.kernel,
      degraded: node.notCalled ?? enforcer.attachment.degraded ?? '',
      override: enforcer.override(),
      runtimeConnected: node.synchronized,
      policiesLoaded: hasLoaded && !enforcer.pending,
    };
  };

  return {
    async start() {
      node.observe();
      if (gateReports !== undefined) metrics.observeGate(gateReports);
      Object.assign(health, { node, policies: watch });
      await Promise.all([identities.start(), initRuns.start()]);
      await watch.restore(await store.read());
      if (isStopped) return;
      watch.start();
      health.hasDoneOwnPart = () => performance.now() < bindingDueMs && watch.countOverdue() === 0;
      void watch.loaded.then(parts.onNodeChange);
      void watch.complete.then(parts.onNodeChange);
      // Start the two periodic tasks now. `node.start` below waits for the container runtime, possibly forever, and the
      // tasks would not run during that wait.
      eventRenewal.schedule();
      comparison.schedule();
      // Start learning only after the policies are listed. The learner needs that list to know which proposals have
      // already been promoted to policies.
      void watch.loaded.then(() => (isStopped ? undefined : learner?.start()));
      await waitForPolicies();
      await node.start();
      // Attach the eBPF programs that learn which libraries containers load only after `node.start` has connected to
      // the container runtime. Attaching them earlier would delay that connection, and pods can start unchecked until
      // it exists.
      void watch.complete.then(kernel.loadLearning?.attach);
      // The list of policies shows that the API server is reachable, so the Events of the gate's records are not lost.
      void watch.loaded.then(() => gateReports?.start());
    },
    async stop() {
      isStopped = true;
      stopped.resolve(undefined);
      await Promise.all([eventRenewal.stop(), comparison.stop(), watch.stop(), pods.stop()]);
      await Promise.all([identities.stop(), initRuns.stop()]);
      gateMarks?.stop();
      await Promise.all([node.stop(), store.stop(), gateKeeper?.stop()]);
      await learner?.stop();
      await Promise.all([gateReports?.stop(), notices.stop()]);
    },
    status: () => node.status(),
    policiesLoaded: watch.loaded,
    observations,
    sources: {
      node: nodeState,
      policies: () => confirmed.states,
      containers: () => binder.containers(),
      kernel: kernel.readings,
      violations: violations.log,
      observations,
    },
  };
}
