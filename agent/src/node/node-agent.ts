// The part of the agent that is the same whether policies come from the API server or from a directory. It receives the
// container runtime's events, fetches the policies of each container, and puts them into force in the kernel.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { RunOptions } from '../options/run-options.ts';
import { createRuntimeLabels } from '../runtime-check/runtime-labels.ts';
import {
  type BoundContainer,
  CONTAINER_STATES,
  enforcedForAllPods,
  ownPolicy,
  policyAt,
} from '../base/bound-container.ts';
import { CONTAINER_LOG_DIRECTORY } from '../containers/kubelet-discovery.ts';
import { HOST_PID } from '../kernel/mount-info.ts';
import { readAgentPod } from '../containers/own-pods.ts';
import type { ContainerLookup } from '../kernel/enforcer.ts';
import { readMounts } from '../kernel/mount-info.ts';
import type { Learner } from '../learning/learner.ts';
import type { AgentMetrics } from '../base/metrics.ts';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import type { NriHandlers, NriRuntime } from '../nri/handlers.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { createNriPlugin, type NriPlugin } from '../nri/plugin.ts';
import type { ViolationTracker } from '../violations/violation-tracker.ts';
import type { AgentStatus } from './agent-status.ts';
import type { ContainerNotices } from './binding-reporter.ts';
import { ContainerPreparation } from './container-preparation.ts';
import { ContainerWatch, type PodSource } from './container-watch.ts';
import { CounterReading } from './counter-reading.ts';
import { createEnforcementWatch, type EnforcementWatch } from './enforcement-watch.ts';
import type { IdentitySource, InitRunSource } from './identity-source.ts';
import type { KernelHandles } from './kernel-side.ts';
import { LateBindings } from './late-bindings.ts';
import { createMovableVolumeCheck } from './movable-volumes.ts';
import { createOversizedPods, type OversizedPods } from './oversized-list.ts';
import { toPluginOptions } from './plugin-options.ts';
import { createPolicyApplier, type PolicyApplier } from './policy-applier.ts';
import { createPolicySelector, type PolicySelector } from './policy-selector.ts';
import type { PolicySource } from './policy-source.ts';
import { PreviousContainers } from './previous-containers.ts';
import type { RefusalMemory } from './refusals.ts';
import { createRunningProcessCheck, type RunningProcessCheck } from './running-process-check.ts';
import { createRuntimeHandlers, type RuntimeHandlers } from './runtime-handlers.ts';
import { findUncheckedContainers } from './unchecked-containers.ts';

/**
 * How often the agent checks whether the wall clock has been changed. With `allowPodMonitorUntil`, a policy lets pods
 * ask for monitor mode until a set time. The kernel stores that time relative to the boot, so it must be corrected
 * after such a change. `withWindows` is the interval while such a policy exists.
 */
const CLOCK_MS = { withWindows: 3_000, otherwise: 60_000 };

type ContainerStatus = AgentStatus['containers'][number];

interface NodeAgentParts {
  readonly options: RunOptions;
  readonly kernel: KernelHandles;
  readonly tracker: ViolationTracker;
  readonly learner: Learner | undefined;
  readonly policies: PolicySource;
  readonly podSource: PodSource;
  /**
   * Returns an NRI plugin that uses the connection which the agent made during a handover. If this is absent, the agent
   * opens a new connection.
   */
  readonly adoptConnection?: ((handlers: NriHandlers) => NriPlugin) | undefined;
  readonly refusalMemory?: RefusalMemory | undefined;
  readonly identities?: IdentitySource;
  readonly initRuns?: InitRunSource;
  readonly notices?: ContainerNotices;
  readonly firstAgentAtMs?: number | undefined;
  readonly onImplicitChanged?: (namespace: string) => void;
  /**
   * Called when the agent connects to the runtime or disconnects, when the state of the eBPF program changes, and when
   * the command `agent override` changes the mode of the whole node.
   */
  readonly onStateChange?: (() => void) | undefined;
  readonly log: Logger;
  readonly metrics: AgentMetrics;
}

export class NodeAgent {
  readonly applier: PolicyApplier;

  readonly #parts: NodeAgentParts;
  readonly #ownPod = readAgentPod(process.env);
  readonly #startedAt = new Date().toISOString();
  readonly #runtimeLabels = createRuntimeLabels();
  readonly #select: PolicySelector<WorkloadPolicy>;
  readonly #processCheck: RunningProcessCheck;
  readonly #checkVolumes: (container: BoundContainer) => Promise<void>;
  readonly #preparation: ContainerPreparation;
  readonly #lateBindings: LateBindings;
  readonly #counterReading: CounterReading;
  readonly #previousContainers: PreviousContainers;
  readonly #clock: PeriodicTask;
  readonly #enforcementWatch: EnforcementWatch;
  readonly #oversizedPods: OversizedPods;
  readonly #handlers: RuntimeHandlers;
  readonly #plugin: NriPlugin;
  readonly #containerWatch: ContainerWatch;
  /** Whether the agent has begun to read the eBPF program's records of violations and learned programs. */
  #isActive = false;
  /**
   * Whether this agent has loaded a new eBPF program, but has put off activating it until the policies are loaded.
   * Meanwhile the previous agent's program stays in force.
   */
  #awaitsPolicies = false;

  constructor(parts: NodeAgentParts) {
    const { options, kernel, tracker, learner, policies, log, metrics } = parts;
    const { enforcer, binder, tree, pinDirectory } = kernel;
    const { counters, failures } = metrics;
    const policy = (key: string) => policies.policy(key);
    this.#parts = parts;
    this.#select = createPolicySelector({
      policy,
      implicitIn: (namespace) => binder.implicit.of(namespace),
      ownPod: this.#ownPod,
    });
    this.#processCheck = createRunningProcessCheck({
      binder,
      tracker,
      learner,
      policy,
      log,
      counters,
      failures,
      pathBytesMax: enforcer.attachment.pathBytesMax,
      initRuns: parts.initRuns,
    });
    this.#checkVolumes = createMovableVolumeCheck({ policy, readMounts, log });
    this.#preparation = new ContainerPreparation({ ...parts, select: this.#select });
    this.#lateBindings = new LateBindings({
      ...parts,
      counters,
      check: (container) => {
        void this.#checkVolumes(container);
        this.#processCheck.add(container);
      },
    });
    this.#counterReading = this.#createCounterReading();
    binder.onReplaced((previous) => this.#counterReading.leave(previous));
    const { stateDirectory } = options;
    this.#previousContainers = new PreviousContainers({ stateDirectory, binder, log, failures });
    this.#clock = this.#createClock();
    this.#enforcementWatch = createEnforcementWatch({
      enforcer,
      pinDirectory,
      log,
      failures,
      onChange: parts.onStateChange,
    });
    this.#oversizedPods = createOversizedPods({
      openTree: () => tree,
      consequence: 'containers are bound after their start',
      logDirectory: CONTAINER_LOG_DIRECTORY,
      binder,
      log,
      failures,
    });
    this.#handlers = this.#createHandlers();
    const handlers = this.#createNriHandlers();
    this.#plugin =
      parts.adoptConnection?.(handlers) ?? createNriPlugin({ ...toPluginOptions(parts), handlers });
    this.#containerWatch = this.#createContainerWatch();
    this.applier = this.#createApplier();
  }

  /** Whether the agent is connected to the container runtime, and has processed the runtime's list of containers. */
  get synchronized(): boolean {
    return this.#plugin.connected;
  }

  get attached(): boolean {
    return this.#enforcementWatch.attached;
  }

  /**
   * Set while the eBPF program is attached but the kernel does not call it. The text gives the cause and the remedy.
   */
  get notCalled(): string | undefined {
    return this.#enforcementWatch.notCalled;
  }

  /** Registers the node's metrics. Call once. */
  observe(): void {
    const { enforcer, table, binder } = this.#parts.kernel;
    this.#parts.metrics.observe({
      outcomes: () => enforcer.outcomes(),
      recursionMisses: () => enforcer.recursionMisses(),
      missesByProgram: () => enforcer.missesByProgram(),
      get attachment() {
        return { ...enforcer.attachment, programs: enforcer.attachment.programs.join(',') };
      },
      get degraded() {
        return enforcer.attachment.degraded !== undefined;
      },
      override: () => enforcer.override(),
      policies: () => countStates(table.states().values(), ['ready', 'failed', 'retained']),
      containers: () => countStates(binder.containers(), CONTAINER_STATES),
      uncheckedContainers: () =>
        findUncheckedContainers(binder.containers(), this.#parts.policies, this.#ownPod),
      nriConnected: () => this.synchronized,
      oversizedPods: () => this.#oversizedPods.pods,
      largestPods: () => this.#oversizedPods.largest,
      containerRuntime: () => this.#runtimeLabels.labels,
      attached: () => this.attached,
      called: () => this.notCalled === undefined,
    });
  }

  /**
   * Connects to the container runtime, and resolves when its containers are bound. Rejects if the runtime is
   * unreachable.
   */
  async start(): Promise<void> {
    await this.#previousContainers.load();
    this.#containerWatch.start();
    this.#clock.schedule();
    await this.#plugin.start();
  }

  /**
   * Stops handling containers, and then reads the kernel's counts of violations and learned programs one last time. The
   * eBPF program and its maps stay open.
   */
  async stop(): Promise<void> {
    await this.#containerWatch.stop();
    await this.#plugin.stop();
    await this.#oversizedPods.settled();
    await this.#enforcementWatch.stop();
    await this.#clock.stop();
    await this.#processCheck.settled();
    await this.#counterReading.stop();
    // Stop reading the kernel's records of violations before the counters are read for the last time. A record that
    // this agent read after that point would never be reported. Unread records stay in the kernel, where the next agent
    // finds them.
    await this.#parts.kernel.enforcer.stopEvents();
    await this.#counterReading.read();
    await this.#previousContainers.settled();
  }

  async status(): Promise<AgentStatus> {
    const { enforcer, table, binder } = this.#parts.kernel;
    const outcomes = await enforcer.outcomes();
    return {
      version: PRODUCT_VERSION,
      pid: process.pid,
      nodeName: this.#parts.options.nodeName,
      startedAt: this.#startedAt,
      attachment: enforcer.attachment,
      attached: await enforcer.attached(),
      notCalled: this.notCalled,
      override: enforcer.override(),
      nriConnected: this.synchronized,
      outcomes: Object.fromEntries(Object.entries(outcomes).map(([name, count]) => [name, Number(count)])),
      recursionMisses: Number(enforcer.recursionMisses()),
      policies: [...table.states()].map(([name, state]) => ({ name, ...state })),
      containers: Array.from(binder.containers(), (container) => toContainerStatus(container, enforcer)),
    };
  }

  #onConnectionChanged(): void {
    this.#containerWatch.connectionChanged();
    this.#parts.onStateChange?.();
  }

  /**
   * Called when the agent has bound the running containers, and activates the eBPF program. If this agent has created
   * new BPF maps and could not copy all containers into them, the activation first waits until the policies are loaded.
   * Meanwhile the previous agent's program stays in force.
   */
  async #onReconciled(): Promise<void> {
    const { kernel, policies, log, metrics } = this.#parts;
    if (!kernel.enforcer.pending || policies.complete === undefined) {
      await this.#activate();
      return;
    }
    if (this.#awaitsPolicies) return;
    this.#awaitsPolicies = true;
    log.info({}, 'the previous BPF program stays until the policies are known');
    policies.complete
      .then(() => this.#activate())
      .catch((err: unknown) => {
        this.#awaitsPolicies = false;
        metrics.failures('take_effect');
        log.error({ err }, 'failed to activate the new BPF program; the previous one stays attached');
      });
  }

  /** Puts the eBPF program and its maps into force, and starts reading the program's records and counters. */
  async #activate(): Promise<void> {
    const { kernel, tracker, learner, metrics } = this.#parts;
    const { enforcer, binder } = kernel;
    await enforcer.commit();
    this.#parts.onStateChange?.();
    if (!this.#isActive) {
      this.#isActive = true;
      const ended = this.#previousContainers.takeEnded();
      for (const container of ended) this.#counterReading.leave(container);
      const lookUp: ContainerLookup = (slot, generation) =>
        binder.lookup(slot, generation) ??
        ended.find((each) => policyAt(each, slot)?.generation === generation);
      enforcer.startEvents(lookUp, {
        violation: (events) => tracker.events(events),
        learned: (events) => learner?.events(events),
        failed: (count) => metrics.counters.add('events_failed', count),
      });
      this.#enforcementWatch.start();
      await enforcer.onMarked((slot) => this.#counterReading.mark(slot));
    }
    this.#counterReading.start();
  }

  #createCounterReading(): CounterReading {
    const { kernel, tracker, learner, log, metrics } = this.#parts;
    const { enforcer, binder } = kernel;
    return new CounterReading({
      containers: () => binder.containers(),
      rearm: (slot) => enforcer.rearm(slot),
      total: (slot) => enforcer.containerTotals(slot).violations,
      seen: () => enforcer.seen((slot, generation) => binder.lookup(slot, generation)),
      onContainer: (container, slot, total, seen) => {
        tracker.addCounters(container, slot, total, seen);
        learner?.counts(seen);
      },
      onRead: (presentIds) => {
        tracker.endScan(presentIds);
        learner?.counted(presentIds);
        if (this.#isActive) this.#previousContainers.store();
      },
      onFailure: () => metrics.counters.add('flush_failures'),
      log,
    });
  }

  #createClock(): PeriodicTask {
    const { kernel, log, metrics } = this.#parts;
    return createPeriodicTask({
      intervalMs: CLOCK_MS.withWindows,
      run: () => (kernel.table.followClock() ? CLOCK_MS.withWindows : CLOCK_MS.otherwise),
      onFailure(err) {
        metrics.counters.add('flush_failures');
        log.warn({ err }, 'failed to adjust the monitor windows to the clock; will retry');
      },
    });
  }

  #createHandlers(): RuntimeHandlers {
    const { options, kernel, policies, notices = {}, log, metrics } = this.#parts;
    return createRuntimeHandlers({
      binder: kernel.binder,
      log,
      counters: metrics.counters,
      notices,
      policies,
      select: this.#select,
      refusalMemory: this.#parts.refusalMemory,
      failOpen: options.failOpen,
      policyFailOpen: options.policyFailOpen,
      prepareRunning: (pod, container) => this.#preparation.prepareRunning([pod], [container]),
      events: {
        onReconciled: () => this.#onReconciled(),
        onBoundLate: (container) => this.#lateBindings.onFoundRunning(container),
        onPending: () => this.#containerWatch.compareSoon(),
      },
    });
  }

  /**
   * Returns the handlers for the container runtime's events. `#handlers` decides whether a container may start. The
   * returned handlers call `#handlers`, and also inform other components, such as `#containerWatch`.
   */
  #createNriHandlers(): NriHandlers {
    const { options } = this.#parts;
    const handlers: NriHandlers = {
      ...this.#handlers,
      connected: () => {
        this.#oversizedPods.reset();
        this.#onConnectionChanged();
      },
      disconnected: () => this.#onConnectionChanged(),
      unsynchronized: () => this.#oversizedPods.failed(),
      synchronize: (pods, containers, runtime) => {
        const synchronization = this.#synchronize(pods, containers, runtime);
        this.#preparation.waitForSynchronization(synchronization);
        return synchronization;
      },
      createContainer: (pod, container, budgetMs) => this.#createContainer(pod, container, budgetMs),
      startContainer: (pod, container, deadline) => this.#startContainer(pod, container, deadline),
    };
    // Request a new pod's policies and owners before its first container needs them. A standalone agent has no API
    // server, so it does not subscribe to this event.
    if (options.cluster !== undefined) handlers.runPod = (pod) => void this.#preparation.prepareSandbox(pod);
    return handlers;
  }

  async #synchronize(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
    runtime: NriRuntime,
  ): Promise<void> {
    const { policies, kernel, initRuns } = this.#parts;
    this.#runtimeLabels.connected(runtime);
    this.#containerWatch.remember(pods);
    initRuns?.onConnected(pods, containers);
    await this.#preparation.prepareRunning(pods, containers);
    policies.onPodsKnown();
    await this.#handlers.synchronize(pods, containers, runtime);
    policies.anticipate(kernel.binder.containers());
  }

  async #createContainer(pod: NriPodSandbox, container: NriContainer, budgetMs: number): Promise<void> {
    this.#containerWatch.remember([pod], container);
    const isReady = await this.#preparation.prepareCreation(pod, container, budgetMs);
    this.#handlers.createContainer(pod, container);
    if (!isReady) this.#handlers.checkLateCreation(pod, container);
  }

  async #startContainer(pod: NriPodSandbox, container: NriContainer, deadline: AbortSignal): Promise<void> {
    const { policies, kernel, initRuns } = this.#parts;
    this.#containerWatch.remember([pod]);
    initRuns?.onStarted(pod, container);
    await this.#handlers.startContainer(pod, container, deadline);
    const bound = kernel.binder.container(container.id);
    if (bound === undefined) return;
    void this.#checkVolumes(bound);
    policies.anticipate([bound]);
  }

  /**
   * Binds containers again after their workload, their image or the times of their init containers have become known.
   * Never rejects.
   */
  async identitiesChanged(containerIds: readonly string[]): Promise<void> {
    const { kernel, log, metrics } = this.#parts;
    try {
      this.#handlers.reportProblems(await kernel.binder.identitiesChanged(containerIds));
    } catch (err) {
      metrics.failures('pod_identity');
      log.error({ err, containerIds }, 'failed to bind containers to the exceptions of their workload');
    }
  }

  #createContainerWatch(): ContainerWatch {
    const { kernel, policies, podSource, log, metrics } = this.#parts;
    const { enforcer, binder, tree } = kernel;
    return new ContainerWatch({
      tree,
      logDirectory: CONTAINER_LOG_DIRECTORY,
      hostRoot: `/proc/${HOST_PID}/root`,
      binder,
      prepare: (pods, containers) => this.#preparation.prepareRunning(pods, containers),
      podSource,
      isConnected: () => this.#plugin.connected,
      register: () => this.#plugin.resynchronize(),
      onReport: (report) => {
        this.#handlers.report(report);
        policies.anticipate(binder.containers());
      },
      onScanned: async (isComplete) => {
        if (isComplete) policies.onPodsKnown();
        if (isComplete || !enforcer.pending) await this.#onReconciled();
      },
      remove: (containerId) => binder.unbind(containerId),
      log,
      failures: metrics.failures,
    });
  }

  #createApplier(): PolicyApplier {
    const { kernel, log, metrics, onImplicitChanged } = this.#parts;
    return createPolicyApplier({
      table: kernel.table,
      binder: kernel.binder,
      log,
      counters: metrics.counters,
      onBoundLate: (container) => this.#lateBindings.onPolicyLoaded(container),
      onMonitorWindow: () => this.#clock.schedule(0),
      onImplicitChanged,
      onChanged: (container, key, previous) => {
        this.#processCheck.addChanged(container, key, previous);
        void this.#checkVolumes(container);
      },
      onRebound: this.#handlers.reportProblems,
    });
  }
}

function toContainerStatus(container: BoundContainer, enforcer: KernelHandles['enforcer']): ContainerStatus {
  const { namespace, podName, containerName, containerId, state, problem } = container;
  let violations = 0;
  for (const slot of new Set([container, ...container.policies].map((each) => each.slot)))
    if (slot > 0) violations += Number(enforcer.containerTotals(slot).violations);
  const status: Writable<ContainerStatus> = {
    namespace,
    podName,
    containerName,
    containerId,
    state,
    violations,
  };
  const policy = ownPolicy(container);
  const allPodsPolicies = enforcedForAllPods(container).map(({ key }) => key);
  if (policy !== undefined) status.policy = policy;
  if (allPodsPolicies.length > 0) status.allPodsPolicies = allPodsPolicies;
  if (problem !== undefined) status.problem = problem;
  return status;
}

function countStates<T extends string>(
  items: Iterable<{ readonly state: T }>,
  states: readonly T[],
): ReadonlyMap<string, number> {
  const counts = new Map<string, number>(states.map((state) => [state, 0]));
  for (const { state } of items) counts.set(state, (counts.get(state) ?? 0) + 1);
  return counts;
}
