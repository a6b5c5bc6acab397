// The connection to the container runtime that a new agent makes before it asks for the node, so that one agent is
// connected at all times. A container is "protected" here if the agent must refuse it rather than let it start
// unchecked. The connection goes through these phases:
//
// 1. `watching`: the previous agent still binds the containers. This agent answers at once, and only keeps a list.
// 2. `draining`: protected containers have been starting for a minute without a pause. This agent refuses new ones.
// 3. `holding`: no protected container is starting, and the node changes hands. This agent delays its answers to
//    creations and starts. When an answer is due, it refuses a protected container and lets every other one pass.
// 4. `adopted`: this agent owns the node. Its usual handlers get the list, the delayed events and all later events.
//
// Where possible, a protected container is refused at its creation, which the kubelet retries. A refused start would
// end a pod with `restartPolicy: Never`.

import { once } from 'node:events';
import { endsWithin, withoutUrgency } from '../base/event-loop.ts';
import { createRefusalMemory, describeRefusal } from '../node/refusals.ts';
import { DEFAULT_REQUEST_TIMEOUT_MS } from '../nri/deadline.ts';
import { ContainerRefusedError, type NriHandlers, type NriRuntime } from '../nri/handlers.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { createNriPlugin, type NriPlugin, type NriPluginOptions } from '../nri/plugin.ts';
import type { PolicyPreview } from './policy-preview.ts';
import { ReportedContainers } from './reported-containers.ts';

export interface HandoverTimings {
  /**
   * How long the new agent waits for a moment in which no container is starting that must not run unchecked. No pod is
   * delayed by this wait.
   */
  readonly watchMs: number;
  /**
   * If such containers are still starting after `watchMs`, the agent refuses new ones for up to this long, so that the
   * starts in progress can finish. Afterwards it continues with the handover in any case.
   */
  readonly drainMs: number;
  /**
   * For how long in total the agent delays its answers to the runtime while the node changes hands, as a multiple of
   * the runtime's request timeout. Afterwards it answers at once. The limit matters because the runtime sends one event
   * at a time, so every pod of the node waits.
   */
  readonly delayTimeouts: number;
  /**
   * If the agent does not own the node this long after it began to delay events, it disconnects. Otherwise a stuck
   * handover would keep protected pods from starting forever.
   */
  readonly holdMs: number;
}

const TIMINGS: HandoverTimings = { watchMs: 60_000, drainMs: 15_000, delayTimeouts: 5, holdMs: 120_000 };
/**
 * During a handover, the agent delays its reply to a container's creation by this fraction of the time that it has for
 * the reply. If the agent gets the node meanwhile, it needs the remaining time to load the container's policies.
 */
const CREATION_DELAY_SHARE = 0.6;
/**
 * How often the agent checks again whether a container is starting that must not run unchecked. The answer can change
 * without an event of the runtime, when a policy is edited or a created container never starts.
 */
const CHECK_AGAIN_MS = 250;
const REPLACED = 'the agent of this node is being replaced, and cannot check the container yet';

type Phase = 'watching' | 'draining' | 'holding' | 'adopted' | 'closed';

interface HandoverConnectionParts {
  readonly plugin: Omit<NriPluginOptions, 'handlers'>;
  readonly policies: Omit<PolicyPreview, 'listed'>;
  /** Called when a container is refused, but not again for the kubelet's retries. */
  readonly onRefused?: (pod: NriPodSandbox, container: NriContainer, reason: string) => void;
  /**
   * Called when a connection ends before the runtime has sent its containers, as long as this agent does not own the
   * node.
   */
  readonly onUnsynchronized?: () => void;
  readonly timings?: Partial<HandoverTimings>;
}

export class HandoverConnection {
  /**
   * Remembers the containers that were refused during the handover. If the kubelet's retry succeeds once this agent
   * owns the node, the agent can then report that the refused container is bound after all.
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
   * When the agent began to wait for a moment in which no container is starting that must not run unchecked. The wait
   * begins anew when the agent reconnects to the runtime.
   */
  #waitStartMs = 0;
  #delayUntilMs = 0;
  #holdTimer: NodeJS.Timeout | undefined;
  #refusals = 0;

  /** The handlers that bind containers. They are set when this agent owns the node, and then get all events. */
  #owner: NriHandlers | undefined;
  /** Resolves when the agent owns the node and has taken this connection over, or when the connection is closed. */
  readonly #released = Promise.withResolvers<undefined>();
  /** Resolves when the agent owns the node and has bound the listed containers, or when the connection is closed. */
  readonly #listBound = Promise.withResolvers<undefined>();
  #isListBound = false;

  constructor(parts: HandoverConnectionParts) {
    this.#parts = parts;
    this.#timings = { ...TIMINGS, ...parts.timings };
    const handlers = this.#createHandlers();
    // There is no time limit for connecting, because the previous agent keeps the node until this agent is connected.
    this.#plugin = createNriPlugin({ ...parts.plugin, handlers, firstConnectTimeoutMs: Infinity });
  }

  /**
   * Connects to the runtime, waits until no container is starting that must not run unchecked, and then begins to delay
   * the runtime's events. Call it once. It never rejects.
   * @param owned aborts when this agent has the node's lock. No other agent binds containers then, so the wait ends at
   *   once.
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
    // The loop above has just seen that no protected container is starting. Do not await anything before `#hold`, or
    // such a container could be created in the meantime.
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
   * Passes this connection to the handlers that bind containers, beginning with the list of containers. Returns false
   * if that is not possible, so that a new connection is needed.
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
    // Count a container as starting until PostStartContainer. StartContainer is too early, because the runtime calls
    // its plugins one by one, and may not have called the previous agent yet, which must bind the container.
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
        // After a reconnection, restart the wait for a moment without starting containers. Otherwise an outage of the
        // runtime would use up the waiting time, and the agent would then refuse the start of a container that is
        // already created.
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
    // List the container even if it is refused below. CRI-O starts it anyway, so it must be bound after the handover.
    // containerd reports a refused container as stopped, which removes it from the list.
    this.#reported.addRunning(pod, container);
    // A container that must not run unchecked is normally refused at its creation. It reaches this point only if it had
    // been created before the agent began to delay events.
    if (this.isHolding && policies.isProtected(pod, container)) throw this.#refuse(pod, container, REPLACED);
  }

  #forget(container: NriContainer): void {
    this.#reported.remove(container);
    this.#changed.resolve(undefined);
  }

  #refuse(pod: NriPodSandbox, container: NriContainer, reason: string): ContainerRefusedError {
    this.#refusals++;
    if (this.refusalMemory.isNew(pod, container, { kind: 'late', reason }))
      this.#parts.onRefused?.(pod, container, reason);
    return new ContainerRefusedError(describeRefusal(pod, container, reason));
  }
}
