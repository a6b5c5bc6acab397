// The connection to the container runtime that a new agent makes before it asks for the node, so that one agent is
// connected at all times. A container is "protected" here if the agent must refuse it rather than let it start unchecked.
//
// 1. `watching`: the previous agent still binds the containers. This agent answers at once, and only keeps a list.
// 2. `draining`: protected containers have been starting for a minute without a pause. This agent refuses new ones.
// 3. `holding`: no protected container is starting, and the node changes hands. This agent delays its answers to
//    creations and starts. When an answer is due, it refuses a protected container and lets every other one pass.
// 4. `adopted`: this agent owns the node. Its real handlers get the list, the delayed events and all later ones.
//
// From step 3 on, a protected container is stopped at its creation, which the kubelet retries. A refused start would end
// a pod with `restartPolicy: Never`.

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
  /** How long the agent waits for a moment in which no protected container is starting. Only the rollout waits. */
  readonly watchMs: number;
  /** How long the agent then refuses protected containers to get that moment. Afterwards it continues without one. */
  readonly drainMs: number;
  /**
   * For how many of the runtime's request timeouts the agent delays its answers. The runtime sends one event at a time,
   * so every pod of the node waits. Afterwards the agent answers at once.
   */
  readonly delayTimeouts: number;
  /** After holding this long, the agent disconnects, so that a stuck handover does not stop protected pods for ever. */
  readonly holdMs: number;
}

const TIMINGS: HandoverTimings = { watchMs: 60_000, drainMs: 15_000, delayTimeouts: 5, holdMs: 120_000 };
/** The share of the time for a reply for which a creation is delayed. The owner needs the rest to load its policies. */
const CREATION_DELAY_SHARE = 0.6;
/** Policies change and containers are abandoned without an event of the runtime. */
const CHECK_AGAIN_MS = 250;
const REPLACED = 'the agent of this node is being replaced, and cannot check the container yet';

type Phase = 'watching' | 'draining' | 'holding' | 'adopted' | 'closed';

interface HandoverConnectionParts {
  readonly plugin: Omit<NriPluginOptions, 'handlers'>;
  readonly policies: Omit<PolicyPreview, 'listed'>;
  /** Called when a container is refused, but not again for the kubelet's retries. */
  readonly onRefused?: (pod: NriPodSandbox, container: NriContainer, reason: string) => void;
  /** Called when a connection ends before the runtime has sent its containers, until this agent owns the node. */
  readonly onUnsynchronized?: () => void;
  readonly timings?: Partial<HandoverTimings>;
}

export class HandoverConnection {
  /** The containers that were refused. The owner continues with this memory, and reports when they are bound. */
  readonly refusalMemory = createRefusalMemory();

  readonly #parts: HandoverConnectionParts;
  readonly #timings: HandoverTimings;
  readonly #plugin: NriPlugin;
  readonly #reported = new ReportedContainers();
  #phase: Phase = 'watching';
  #runtime: NriRuntime = { name: '', version: '', requestTimeoutMs: DEFAULT_REQUEST_TIMEOUT_MS };
  /** Resolves at the next event after which no protected container may be starting. */
  #changed = Promise.withResolvers<undefined>();
  /** When the wait for a moment in which no protected container is starting began. Each reconnection restarts it. */
  #waitStartMs = 0;
  #delayUntilMs = 0;
  #holdTimer: NodeJS.Timeout | undefined;
  #refusals = 0;

  /** The real handlers, from the adoption on. */
  #owner: NriHandlers | undefined;
  /** Resolves when the connection is adopted or closed. */
  readonly #released = Promise.withResolvers<undefined>();
  /** Resolves when the owner has bound the list of containers, or the connection is closed. */
  readonly #listBound = Promise.withResolvers<undefined>();
  #isListBound = false;

  constructor(parts: HandoverConnectionParts) {
    this.#parts = parts;
    this.#timings = { ...TIMINGS, ...parts.timings };
    const handlers = this.#createHandlers();
    // The previous agent keeps the node until this agent is connected, however long that takes.
    this.#plugin = createNriPlugin({ ...parts.plugin, handlers, firstConnectTimeoutMs: Infinity });
  }

  /**
   * Connects, waits until no protected container is starting, and then holds the runtime's events. If `owned` aborts,
   * no other agent binds containers any more, so the hold begins at once. Call it once. It never rejects.
   */
  async holdWhenQuiet(owned: AbortSignal): Promise<void> {
    const { policies, plugin } = this.#parts;
    const { watchMs, drainMs } = this.#timings;
    const wake = (): void => this.#changed.resolve(undefined);
    owned.addEventListener('abort', wake, { once: true });
    // It rejects only after `close`.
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
    // No event may be answered between the check above and the hold.
    if (!this.#isClosed()) this.#hold(performance.now() - this.#waitStartMs);
  }

  /** Whether the owner can still adopt the connection. */
  get isHolding(): boolean {
    return this.#phase === 'holding';
  }

  /**
   * Returns the owner's plugin. Its `start` passes this connection to the handlers, or makes a new connection if this
   * one has been lost or closed.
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

  /** Returns false if the owner needs a connection of its own. */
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
    // StartContainer is too early for this, because the runtime may call the previous agent after this one.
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
        // Otherwise an outage of the runtime would use up the wait, and the hold would begin while containers start.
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
    // CRI-O starts a refused container anyway, so the owner must find it in the list. containerd reports it as stopped.
    this.#reported.addRunning(pod, container);
    // A protected container gets here only if the hold began without a quiet moment.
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
