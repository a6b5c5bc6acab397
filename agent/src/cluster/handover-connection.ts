// The connection to the container runtime that a new agent makes before it asks for the node, so that one agent is
// connected at all times. A container is "protected" here if the agent must refuse it rather than let it start
// unchecked. The connection goes through these phases:
//
// 1. `watching`: the previous agent still binds the containers. This agent answers at once, and only keeps a list.
// 2. `draining`: protected containers have been starting for a minute without a pause. This agent refuses new ones.
// 3. `holding`: the node changes hands, normally while no protected container is starting. This agent delays its
//    answers to creations and starts. When an answer is due, it refuses a protected container and lets every other one
//    pass.
// 4. `adopted`: this agent owns the node. Its usual handlers get the list, the delayed events and all later events.
//
// Where possible, a protected container is refused at its creation, which the kubelet retries. A refused start would
// end a pod with `restartPolicy: Never`.

import { once } from 'node:events';
import { ignoresRefusedStart } from '@runtime-enforcer/api/platform/container-runtime';
import { endsWithin, withoutUrgency } from '../base/event-loop.ts';
import type { ContainerNotices } from '../node/binding-reporter.ts';
import { createRefusalMemory, describeRefusal } from '../node/refusals.ts';
import { DEFAULT_REQUEST_TIMEOUT_MS } from '../nri/deadline.ts';
import { ContainerRefusedError, type NriHandlers, type NriRuntime } from '../nri/handlers.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { createNriPlugin, type NriPlugin, type NriPluginOptions } from '../nri/plugin.ts';
import type { PolicyPreview } from './policy-preview.ts';
import { ReportedContainers } from './reported-containers.ts';

export interface HandoverTimings {
  /**
   * How long a new agent waits for a good moment to take over from the running agent. A moment is good if none of the
   * starting containers is one that must not start unchecked. This wait does not delay any pod.
   */
  readonly watchMs: number;
  /**
   * If containers that must not start unchecked are still starting after `watchMs`, the new agent rejects further ones
   * for up to this long, so that the starts in progress can finish. Then it takes over from the running agent in any
   * case.
   */
  readonly drainMs: number;
  /**
   * While a new agent takes over from the running agent, it delays its replies to the container runtime. It stops
   * delaying them after this multiple of the runtime's request timeout. The runtime sends one event at a time, so
   * without a limit every pod of the node would keep waiting. The limit does not apply to the start of a container that
   * must not start unchecked.
   */
  readonly delayTimeouts: number;
  /**
   * While a new agent takes over from the running agent, it blocks the containers that must not start unchecked. If it
   * has not taken over after this time, it disconnects from the runtime, so that those containers are not blocked
   * forever. The time must be longer than the previous agent needs to take the node back from a new agent that hangs.
   */
  readonly holdMs: number;
}

const TIMINGS: HandoverTimings = { watchMs: 60_000, drainMs: 15_000, delayTimeouts: 5, holdMs: 300_000 };
/**
 * While a new agent takes over from the running agent, it delays its reply to the runtime's CreateContainer call. The
 * delay is at most this fraction of the time that the runtime allows for the reply. The rest of that time is kept for
 * loading the container's policies, in case the takeover finishes during the delay.
 */
const CREATION_DELAY_SHARE = 0.6;
/**
 * How often a new agent checks whether any container that must not start unchecked is still starting. Waiting for
 * events of the runtime is not enough: no event arrives when a policy is edited, or when a created container never
 * starts.
 */
const CHECK_AGAIN_MS = 250;
const REPLACED = 'the agent of this node is being replaced, and cannot check the container yet';

type Phase = 'watching' | 'draining' | 'holding' | 'adopted' | 'closed';

interface HandoverConnectionParts {
  readonly plugin: Omit<NriPluginOptions, 'handlers'>;
  readonly policies: Omit<PolicyPreview, 'listed'>;
  /** Called when a container is refused, but not again for the kubelet's retries. */
  readonly onRefused?: ContainerNotices['refused'];
  /**
   * Called if the connection to the runtime ends before the runtime has sent its list of containers. It is no longer
   * called once this agent has taken over from the previous agent.
   */
  readonly onUnsynchronized?: () => void;
  readonly timings?: Partial<HandoverTimings>;
}

export class HandoverConnection {
  /**
   * Remembers the containers that this agent kept from starting while it took over from the previous agent. When the
   * kubelet later retries such a container successfully, the agent can report that the problem is over.
   */
  readonly refusalMemory = createRefusalMemory();

  readonly #parts: HandoverConnectionParts;
  readonly #timings: HandoverTimings;
  readonly #plugin: NriPlugin;
  readonly #reported = new ReportedContainers();
  #phase: Phase = 'watching';
  #runtime: NriRuntime = { name: '', version: '', requestTimeoutMs: DEFAULT_REQUEST_TIMEOUT_MS };
  /**
   * Wakes {@link holdWhenQuiet} when something has happened that may end its wait, such as the end of a container's
   * start.
   */
  #changed = Promise.withResolvers<undefined>();
  /**
   * When this agent began to wait for a good moment to take over from the running agent. A moment is good if none of
   * the starting containers is one that must not start unchecked. The time is reset when the agent reconnects to the
   * runtime.
   */
  #waitStartMs = 0;
  #delayUntilMs = 0;
  #holdTimer: NodeJS.Timeout | undefined;
  #refusals = 0;

  /**
   * The NRI handlers that bind containers to policies. The field is set once this agent has taken over from the
   * previous agent. From then on, the runtime's events are forwarded to these handlers.
   */
  #owner: NriHandlers | undefined;
  /**
   * Resolves when the runtime's events need no longer be delayed. That is when this agent has taken over from the
   * previous agent, or when the connection is closed.
   */
  readonly #released = Promise.withResolvers<undefined>();
  /** Resolves when the agent owns the node and has bound the listed containers, or when the connection is closed. */
  readonly #listBound = Promise.withResolvers<undefined>();
  #isListBound = false;

  constructor(parts: HandoverConnectionParts) {
    this.#parts = parts;
    this.#timings = { ...TIMINGS, ...parts.timings };
    const handlers = this.#createHandlers();
    // Keep trying to connect to the runtime without a time limit. That is safe, because the previous agent goes on
    // binding containers until this agent is connected.
    this.#plugin = createNriPlugin({ ...parts.plugin, handlers, firstConnectTimeoutMs: Infinity });
  }

  /**
   * Connects to the runtime, and waits until none of the starting containers is one that must not start unchecked, but
   * no longer than `watchMs` plus `drainMs` after the latest connection. Then it begins to delay the runtime's events,
   * so that this agent can safely take over from the running agent. Call it once. It never rejects.
   * @param owned aborts when this agent has the node's lock or has stopped trying to get it. The wait then ends.
   */
  async holdWhenQuiet(owned: AbortSignal): Promise<void> {
    const { policies, plugin } = this.#parts;
    const { watchMs, drainMs } = this.#timings;
    const wake = (): void => this.#changed.resolve(undefined);
    owned.addEventListener('abort', wake, { once: true });
    // The error can be ignored, because `start` rejects only after `close`.
    this.#plugin.start().catch(() => undefined);
    while (!owned.aborted && !this.#isClosed() && !this.#isConnected()) await this.#nextChange();
    if (!owned.aborted) await policies.prepare(this.#reported.pods);

    this.#waitStartMs = performance.now();
    while (!owned.aborted && !this.#isClosed()) {
      const waitedMs = this.#isConnected() ? performance.now() - this.#waitStartMs : 0;
      const isDrainOver = waitedMs >= watchMs + drainMs;
      if (this.#isConnected() && (isDrainOver || !this.#isProtectedContainerStarting())) break;
      if (this.#phase === 'watching' && waitedMs >= watchMs) {
        this.#phase = 'draining';
        plugin.log.warn(
          { waitedMs: Math.round(waitedMs) },
          'protected containers start without a pause, so the agent refuses new ones until the handover; the kubelet retries them',
        );
      }
      await this.#nextChange();
    }
    owned.removeEventListener('abort', wake);
    // Do not await anything between the loop above and `#hold`, which begins to delay new containers. The loop has
    // waited for the starts of the containers that must not start unchecked, and the runtime could create another such
    // container during an await.
    if (!this.#isClosed()) this.#hold(performance.now() - this.#waitStartMs);
  }

  /**
   * Whether the connection is delaying the runtime's events, and so can be taken over once this agent owns the node.
   */
  get isHolding(): boolean {
    return this.#phase === 'holding';
  }

  /**
   * Returns the NRI plugin that the agent uses once it owns the node. The plugin's `start` passes this connection to
   * `handlers`, or makes a new connection if this one has been lost or closed.
   */
  toPlugin(handlers: NriHandlers): NriPlugin {
    const replacement = createNriPlugin({ ...this.#parts.plugin, handlers });
    const isAdoptedAndConnected = (): boolean => this.#isListBound && this.#isConnected();
    return {
      start: async () => {
        if (await this.#passTo(handlers)) return;
        await this.close();
        await replacement.start();
      },
      resynchronize: () => (this.#isClosed() ? replacement : this.#plugin).resynchronize(),
      stop: async () => {
        await Promise.all([replacement.stop(), this.close()]);
      },
      get connected() {
        return isAdoptedAndConnected() || replacement.connected;
      },
    };
  }

  /** Answers the delayed events, and disconnects. */
  async close(): Promise<void> {
    this.#phase = 'closed';
    clearTimeout(this.#holdTimer);
    this.#changed.resolve(undefined);
    this.#released.resolve(undefined);
    this.#listBound.resolve(undefined);
    await Promise.all([this.#plugin.stop(), this.#parts.policies.stop()]);
  }

  #isClosed(): boolean {
    return this.#phase === 'closed';
  }

  #isConnected(): boolean {
    return this.#plugin.connected;
  }

  #isProtectedContainerStarting(): boolean {
    return this.#reported.isStarting((pod, container) => this.#parts.policies.isProtected(pod, container));
  }

  async #nextChange(): Promise<void> {
    this.#changed = Promise.withResolvers();
    await endsWithin(CHECK_AGAIN_MS, this.#changed.promise);
  }

  #hold(waitedMs: number): void {
    const { log } = this.#parts.plugin;
    const { delayTimeouts, holdMs } = this.#timings;
    this.#phase = 'holding';
    this.#delayUntilMs = performance.now() + delayTimeouts * this.#runtime.requestTimeoutMs;
    this.#holdTimer = setTimeout(() => {
      log.error(
        { holdMs },
        'the handover is taking too long, so the agent disconnects from the container runtime; ' +
          'new containers start unchecked until an agent connects',
      );
      void this.close();
    }, holdMs);
    log.info({ waitedMs: Math.round(waitedMs) }, 'new containers wait until this agent owns the node');
  }

  /**
   * Passes this runtime connection to `owner`, the handlers that bind containers. They first get the list of existing
   * containers, and then all further events. Returns false if that fails, and the caller must then connect again.
   */
  async #passTo(owner: NriHandlers): Promise<boolean> {
    const { plugin, policies } = this.#parts;
    if (this.#phase !== 'holding' || !this.#isConnected()) return false;
    this.#phase = 'adopted';
    this.#owner = owner;
    clearTimeout(this.#holdTimer);
    const binding = owner.synchronize(this.#reported.pods, this.#reported.containers, this.#runtime);
    this.#reported.reset([], []);
    this.#released.resolve(undefined);
    try {
      await Promise.all([binding, policies.stop()]);
    } catch (err) {
      plugin.log.error({ err }, 'failed to bind the containers after the handover; connecting again');
      return false;
    }
    if (this.#isClosed()) return false;
    this.#isListBound = true;
    this.#listBound.resolve(undefined);
    plugin.log.info({ refusals: this.#refusals }, 'this agent has taken over the containers of the node');
    if (this.#isConnected()) owner.connected?.();
    return true;
  }

  #createHandlers(): NriHandlers {
    const isAdopted = (): boolean => this.#owner !== undefined;
    // A container counts as starting until the runtime sends PostStartContainer. At StartContainer, the previous agent
    // may not have bound the container yet, because the runtime calls its plugins one by one. Taking over from that
    // agent then would let the container start unchecked.
    const endStart = (container: NriContainer): void => {
      this.#reported.endStart(container);
      this.#changed.resolve(undefined);
    };
    return {
      synchronize: (pods, containers, runtime) => this.#synchronize(pods, containers, runtime),
      runPod: (pod) => this.#runPod(pod),
      createContainer: (pod, container, budgetMs) => this.#createContainer(pod, container, budgetMs),
      startContainer: (pod, container, deadline) => this.#startContainer(pod, container, deadline),
      get postStartContainer() {
        return isAdopted() ? undefined : endStart;
      },
      stopContainer: (container) => {
        const owner = this.#owner;
        if (owner === undefined) this.#forget(container);
        else void this.#listBound.promise.then(() => owner.stopContainer(container));
      },
      removeContainer: async (pod, container) => {
        if (this.#owner === undefined) this.#forget(container);
        else await this.#listBound.promise;
        await this.#owner?.removeContainer(pod, container);
      },
      connected: () => {
        // The agent waits a limited time for a moment in which no container is starting. Restart that wait after a
        // reconnection. Otherwise an outage of the runtime would use up the time, and the agent would then reject the
        // start of a container that is already created.
        this.#waitStartMs = performance.now();
        if (this.#phase === 'draining') this.#phase = 'watching';
        this.#changed.resolve(undefined);
        if (this.#isListBound) this.#owner?.connected?.();
      },
      unsynchronized: () => {
        if (this.#owner === undefined) this.#parts.onUnsynchronized?.();
        else this.#owner.unsynchronized?.();
      },
      disconnected: (reason) => this.#owner?.disconnected?.(reason),
    };
  }

  async #synchronize(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
    runtime: NriRuntime,
  ): Promise<void> {
    this.#runtime = runtime;
    if (this.#owner === undefined) {
      this.#reported.reset(pods, containers);
      void this.#parts.policies.prepare(pods);
      return;
    }
    await this.#listBound.promise;
    await this.#owner.synchronize(pods, containers, runtime);
  }

  #runPod(pod: NriPodSandbox): void {
    if (this.#owner !== undefined) {
      this.#owner.runPod?.(pod);
      return;
    }
    this.#reported.addPod(pod);
    void this.#parts.policies.prepare([pod]);
  }

  async #createContainer(pod: NriPodSandbox, container: NriContainer, budgetMs: number): Promise<void> {
    const startMs = performance.now();
    const delayMs = Math.min(CREATION_DELAY_SHARE * budgetMs, this.#delayUntilMs - startMs);
    if (this.#phase === 'holding' && delayMs > 0)
      await withoutUrgency(endsWithin(delayMs, this.#released.promise));
    if (this.#owner !== undefined) {
      await this.#owner.createContainer(pod, container, budgetMs - (performance.now() - startMs));
      return;
    }
    if (this.#phase !== 'watching' && this.#parts.policies.isProtected(pod, container))
      throw this.#refuse(pod, container, `${REPLACED}; the kubelet tries again`);
    this.#reported.addCreated(pod, container);
  }

  async #startContainer(pod: NriPodSandbox, container: NriContainer, deadline: AbortSignal): Promise<void> {
    const { policies } = this.#parts;
    const isHeld = this.#phase === 'holding';
    if (!this.#isListBound && !deadline.aborted && (isHeld || this.#owner !== undefined)) {
      const bound = Promise.race([this.#listBound.promise, once(deadline, 'abort')]);
      const mayPassEarly = isHeld && !policies.isProtected(pod, container);
      const delayMs = mayPassEarly ? this.#delayUntilMs - performance.now() : Infinity;
      await withoutUrgency(endsWithin(delayMs, bound));
    }
    if (this.#owner !== undefined) {
      await this.#owner.startContainer(pod, container, deadline);
      return;
    }
    // Record the container as running even if the agent rejects its start below. CRI-O starts a rejected container
    // anyway, so the agent must bind it later. containerd reports it as stopped, which removes the record again.
    this.#reported.addRunning(pod, container);
    // This agent cannot bind containers yet, so it rejects the start of a container that must not run unchecked.
    // Normally it has already rejected the container's creation. This case remains for containers that were created
    // before the agent began to delay events.
    if (!this.isHolding || !policies.isProtected(pod, container)) return;
    // Only the agent that owns the node can make the kernel deny a container's execs. So if the runtime ignores the
    // refusal, nothing keeps the container from running.
    const startsUnchecked = ignoresRefusedStart(this.#runtime);
    if (startsUnchecked) {
      this.#parts.plugin.log.warn(
        {
          namespace: pod.namespace,
          podName: pod.name,
          containerName: container.name,
          containerId: container.id,
        },
        'the container runtime ignores a refused start, so the container can run unchecked until this agent owns the node',
      );
    }
    throw this.#refuse(pod, container, REPLACED, startsUnchecked);
  }

  #forget(container: NriContainer): void {
    this.#reported.remove(container);
    this.#changed.resolve(undefined);
  }

  #refuse(
    pod: NriPodSandbox,
    container: NriContainer,
    reason: string,
    startsUnchecked = false,
  ): ContainerRefusedError {
    this.#refusals++;
    if (this.refusalMemory.isNew(pod, container, { kind: 'late', reason }) || startsUnchecked)
      this.#parts.onRefused?.(pod, container, reason, startsUnchecked);
    return new ContainerRefusedError(describeRefusal(pod, container, reason));
  }
}
