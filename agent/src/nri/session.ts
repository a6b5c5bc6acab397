// One connection to the container runtime. The plugin registers, the runtime calls Configure and then Synchronize with
// all its pods and containers, and after that it sends an event for each change. The runtime waits for each reply, so
// every call has a deadline.

import { once } from 'node:events';
import type { Socket } from 'node:net';
import { isLimitedToSmallLists } from '@runtime-enforcer/api/platform/container-runtime';
import { endsWithin, pauseBackground, urgently } from '../base/event-loop.ts';
import { createNriConnection } from './connection.ts';
import { nriMethodLabel, type NriCounters } from '../base/nri-counters.ts';
import {
  acceptRequestTimeout,
  answerBudget,
  DEFAULT_REQUEST_TIMEOUT_MS,
  DeadlineExceededError,
  decisionTime,
  synchronizeBudget,
  withDeadline,
} from './deadline.ts';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { ContainerRefusedError, type NriHandlers, type NriRuntime } from './handlers.ts';
import {
  EVENT_CREATE_CONTAINER,
  EVENT_POST_START_CONTAINER,
  EVENT_REMOVE_CONTAINER,
  EVENT_RUN_POD_SANDBOX,
  EVENT_START_CONTAINER,
  EVENT_STOP_CONTAINER,
  eventMask,
  NRI_CODECS,
  containerFromMessage,
  podFromMessage,
  PLUGIN_SERVICE,
  RUNTIME_SERVICE,
  stateChangeEvent,
} from './messages.ts';
import type { NriContainer, NriPodSandbox, PodAndContainerMessage } from './messages.ts';
import { PLUGIN_CONNECTION_ID, RUNTIME_CONNECTION_ID } from './mux.ts';
import { createSynchronizeCollector, type RuntimeState } from './synchronize.ts';
import type { TtrpcCall } from './ttrpc-server.ts';
import { TtrpcCode, TtrpcStatusError } from './ttrpc-status.ts';

/**
 * How often the agent warns while it waits for the last part of Synchronize. That can take long, because a runtime
 * registers one plugin at a time and first waits for the containers that are stopping. The agent keeps waiting,
 * because a new connection would lose its place, and queue behind the next stop.
 *
 * The repeated warning also reveals a deadlock of containerd. Version 2.1 can deadlock if the agent connects while
 * `crictl rmp` removes a pod that still has containers. The kubelet never causes that, because it removes them first.
 */
const HANDSHAKE_WARNING_MS = 30_000;

/**
 * While the runtime sends its list of containers (Synchronize), the agent pauses its background work, for at most this
 * long. Node reads only one socket buffer in each iteration of the event loop. If each iteration also did other work,
 * receiving a large list would take seconds longer.
 */
const RECEIVE_PAUSE_MS = DEFAULT_REQUEST_TIMEOUT_MS;

const WAITS_FOR_STOP =
  'the container runtime did not finish Synchronize yet, probably because a container of this node is stopping; ' +
  'no pod can start on the node until that container has stopped, which can take the whole grace period of its pod';
const LIST_TOO_LARGE =
  'the connection ended before the container runtime sent its containers; if that keeps happening, update it, ' +
  'because containerd before 1.7.26 cannot send the containers of a full node';

const EMPTY = new Uint8Array();

interface NriSessionOptions {
  readonly socket: Socket;
  readonly pluginName: string;
  readonly pluginIndex: string;
  readonly handlers: NriHandlers;
  readonly failOpen: boolean;
  readonly log: Logger;
  readonly counters: NriCounters;
  readonly onSynchronized: () => void;
}

export class NriSession {
  /** Resolves with the reason when the connection has ended. */
  readonly ended: Promise<Error>;

  readonly #options: NriSessionOptions;
  readonly #handlers: NriHandlers;
  readonly #log: Logger;
  readonly #counters: NriCounters;
  readonly #connection: ReturnType<typeof createNriConnection>;
  readonly #handshakeTimer: NodeJS.Timeout;
  readonly #collect = createSynchronizeCollector();
  readonly #stateReceived = Promise.withResolvers<undefined>();
  #runtime: NriRuntime = { name: '', version: '', requestTimeoutMs: DEFAULT_REQUEST_TIMEOUT_MS };
  /**
   * Resolves when the list of containers from Synchronize has been processed. Later starts, stops and removals wait for
   * it, so that the older list cannot undo their effect.
   */
  #synchronized: Promise<void> | undefined;
  #firstPartAtMs: number | undefined;
  #pendingCalls = 0;
  readonly #idleWaiters: (() => void)[] = [];

  /** Registers the plugin on a connected socket, and dispatches the runtime's calls until the connection ends. */
  constructor(options: NriSessionOptions) {
    const { socket, handlers, log, counters } = options;
    this.#options = options;
    this.#handlers = handlers;
    this.#log = log;
    this.#counters = counters;
    this.#connection = createNriConnection({
      socket,
      servedId: PLUGIN_CONNECTION_ID,
      calledId: RUNTIME_CONNECTION_ID,
      handle: (call) => this.#handle(call),
      onMalformed: (reason) => {
        counters.increment('malformed_frames');
        log.warn({ reason }, 'the container runtime sent a malformed NRI frame');
      },
    });
    this.#handshakeTimer = setInterval(() => this.#onListLate(), HANDSHAKE_WARNING_MS);
    this.#register();
    this.ended = this.#connection.closed.finally(() => clearInterval(this.#handshakeTimer));
  }

  /** Resolves when no reply is pending. */
  answered(): Promise<void> {
    if (this.#pendingCalls === 0) return Promise.resolve();
    return new Promise((resolve) => void this.#idleWaiters.push(resolve));
  }

  close(reason: Error): void {
    this.#connection.close(reason);
  }

  /**
   * Returns the likely cause and the remedy if this connection has ended before the runtime sent its list of
   * containers. Returns undefined if the list has arrived, or if the cause is not known.
   */
  explainMissingList(): string | undefined {
    if (this.#synchronized !== undefined) return undefined;
    return isLimitedToSmallLists(this.#runtime) ? LIST_TOO_LARGE : undefined;
  }

  #onListLate(): void {
    // Before NRI 0.7, a registration never waits for a stopping container. But if such a runtime fails to send its list,
    // it leaves the connection open and does not try again, so only a new connection can get the list.
    const hasGivenUp = this.#runtime.name !== '' && this.#runtime.survivesBrokenPlugin !== true;
    if (hasGivenUp) this.close(new Error('the container runtime failed to send its containers'));
    else this.#log.warn({}, WAITS_FOR_STOP);
  }

  #register(): void {
    const { pluginName, pluginIndex } = this.#options;
    const registration = NRI_CODECS.registerPlugin.encode({ pluginName, pluginIdx: pluginIndex });
    this.#connection.client
      .call(RUNTIME_SERVICE, 'RegisterPlugin', registration)
      .catch((cause: unknown) =>
        this.close(new Error('the container runtime refused the registration', { cause })),
      );
  }

  #configure(call: TtrpcCall): Uint8Array {
    const { runtimeName, runtimeVersion, requestTimeout } = NRI_CODECS.configure.decode(call.payload);
    this.#runtime = {
      name: runtimeName,
      version: runtimeVersion,
      requestTimeoutMs: acceptRequestTimeout(requestTimeout),
    };
    // The runtime does not name its version of NRI, but the versions that a broken plugin can stop send no timeout.
    if (requestTimeout > 0) this.#runtime.survivesBrokenPlugin = true;
    pauseBackground(RECEIVE_PAUSE_MS, Promise.race([this.#stateReceived.promise, this.ended]));
    const events = [
      EVENT_CREATE_CONTAINER,
      EVENT_START_CONTAINER,
      EVENT_STOP_CONTAINER,
      EVENT_REMOVE_CONTAINER,
    ];
    if (this.#handlers.runPod !== undefined) events.push(EVENT_RUN_POD_SANDBOX);
    if (this.#handlers.postStartContainer !== undefined) events.push(EVENT_POST_START_CONTAINER);
    // Ask the runtime to keep the connection after a late reply. Otherwise all later containers would start unchecked.
    const failurePolicy = { failRequest: !this.#options.failOpen, keepConnected: true };
    return NRI_CODECS.configureResponse.encode({ events: eventMask(...events), failurePolicy });
  }

  async #synchronize(call: TtrpcCall): Promise<Uint8Array> {
    this.#firstPartAtMs ??= performance.now();
    const state = this.#collect(call.payload);
    if (state === undefined) return NRI_CODECS.synchronizeResponse.encode({ more: true });
    clearInterval(this.#handshakeTimer);
    this.#stateReceived.resolve(undefined);
    const work = urgently(() => this.#applyState(state));
    this.#synchronized = work;
    const elapsedMs = performance.now() - this.#firstPartAtMs;
    const budgetMs = synchronizeBudget(this.#runtime.requestTimeoutMs, call.timeoutMs, elapsedMs);
    const watched = this.#reportIfOverdue(work, state, this.#budgetOf(call));
    // Reply before the runtime's timeout, even if the containers are not bound yet. After a late reply, the runtime
    // would close the connection, and the same would happen on every new connection. An early reply is safe, because
    // later starts, stops and removals wait for the binding. If a start cannot wait that long, the handler decides at
    // the deadline whether the container may start unbound.
    if (await endsWithin(budgetMs, Promise.allSettled([watched]))) await watched;
    return EMPTY;
  }

  /**
   * Waits until the containers that the runtime listed in Synchronize are bound, and logs a warning if that takes
   * longer than `budgetMs`. That limit is later than the agent's reply to Synchronize, because on a full node it is
   * normal for the binding to continue after the reply.
   */
  async #reportIfOverdue(work: Promise<void>, state: RuntimeState, budgetMs: number): Promise<void> {
    try {
      await withDeadline(
        budgetMs,
        'NRI Synchronize exceeded its deadline; container events wait until it completes',
        () => work,
      );
    } catch (error) {
      if (!(error instanceof DeadlineExceededError)) throw error;
      this.#counters.increment('deadline_exceeded', 'Synchronize');
      this.#log.warn({ containers: state.containers.length, budgetMs }, error.message);
    }
  }

  async #applyState({ pods, containers }: RuntimeState): Promise<void> {
    try {
      await this.#handlers.synchronize(pods, containers, this.#runtime);
      if (!this.#options.socket.destroyed) this.#options.onSynchronized();
    } catch (cause) {
      // Close the connection, so that the agent reconnects and gets the list of containers again. The runtime would not
      // close it if the agent has already replied to Synchronize with success. If the agent has not replied yet,
      // `setImmediate` lets the error reply go out before the connection closes.
      setImmediate(() =>
        this.#connection.close(new Error('failed to synchronize with the container runtime', { cause })),
      );
      throw cause;
    }
  }

  async #createContainer(call: TtrpcCall): Promise<Uint8Array> {
    const { pod, container } = parseEvent(NRI_CODECS.createContainer.decode(call.payload), call.method);
    await this.#handlers.createContainer(pod, container, this.#budgetOf(call));
    return EMPTY;
  }

  /**
   * Handles the start of a pod's sandbox. It only logs errors, because an error reply would fail the whole pod, and
   * each container is checked anyway when it is created.
   */
  #runPod(decode: () => Pick<PodAndContainerMessage, 'pod'>): Uint8Array {
    try {
      const { pod } = decode();
      if (pod !== null) this.#handlers.runPod?.(podFromMessage(pod));
    } catch (err) {
      this.#log.warn({ err }, 'failed to handle the NRI event of a new pod');
    }
    return EMPTY;
  }

  async #startContainer(call: TtrpcCall, message: PodAndContainerMessage): Promise<Uint8Array> {
    const { pod, container } = parseEvent(message, call.method);
    const budgetMs = this.#budgetOf(call);
    const late = `the agent reached no decision within ${budgetMs} ms on ${describe(pod, container)}`;
    const start = async (deadline: AbortSignal): Promise<void> => {
      if (this.#synchronized === undefined) throw new Error('StartContainer came before Synchronize');
      const expired = once(deadline, 'abort').then(() =>
        this.#counters.increment('deadline_exceeded', nriMethodLabel(call.method)),
      );
      // Wait until the running containers are bound, but no longer than the deadline. Call the handler even if the
      // deadline has passed, because only the handler knows whether this container may start without being bound.
      await Promise.race([this.#synchronized, expired]);
      await this.#handlers.startContainer(pod, container, deadline);
    };
    await withDeadline(budgetMs, late, start, decisionTime(budgetMs));
    return EMPTY;
  }

  /**
   * Handles PostStartContainer. The agent needs this event only while it takes the node over from the previous agent.
   * The event keeps arriving afterwards, because a plugin cannot unsubscribe while it is connected. By then
   * `postStartContainer` is undefined, and the event is ignored.
   */
  #postStartContainer(decode: () => PodAndContainerMessage): Uint8Array {
    const { postStartContainer } = this.#handlers;
    if (postStartContainer === undefined) return EMPTY;
    const { container } = decode();
    if (container !== null) postStartContainer(containerFromMessage(container));
    return EMPTY;
  }

  /**
   * Logs an error that occurred while the agent handled StopContainer or RemoveContainer. The error is not sent to the
   * runtime, because that could keep the runtime from ending the container.
   */
  #logEndFailure(error: unknown, names: object = {}): void {
    this.#log.warn({ ...names, err: error }, 'failed to handle an NRI stop or remove event');
  }

  #stopContainer({ payload }: TtrpcCall): Uint8Array {
    try {
      const { container } = NRI_CODECS.stopContainer.decode(payload);
      if (container === null) return EMPTY;
      const stopped = containerFromMessage(container);
      this.#synchronized
        ?.then(() => this.#handlers.stopContainer(stopped))
        .catch((error: unknown) => this.#logEndFailure(error, { containerId: stopped.id }));
    } catch (error) {
      this.#logEndFailure(error);
    }
    return EMPTY;
  }

  /**
   * Handles RemoveContainer. It replies within the deadline in any case, because the runtime may disconnect a late
   * plugin.
   */
  async #removeContainer(
    call: TtrpcCall,
    decode: (payload: Uint8Array) => PodAndContainerMessage,
  ): Promise<Uint8Array> {
    let names = {};
    try {
      const { pod, container } = parseEvent(decode(call.payload), call.method);
      names = { pod: pod.name, namespace: pod.namespace, container: container.name };
      const late = `${describe(pod, container)}: removal exceeded its deadline`;
      await withDeadline(this.#budgetOf(call), late, async () => {
        await this.#synchronized;
        await this.#handlers.removeContainer(pod, container);
      });
    } catch (error) {
      if (error instanceof DeadlineExceededError)
        this.#counters.increment('deadline_exceeded', nriMethodLabel(call.method));
      this.#logEndFailure(error, names);
    }
    return EMPTY;
  }

  async #stateChange(call: TtrpcCall): Promise<Uint8Array> {
    const decode = (payload: Uint8Array) => NRI_CODECS.stateChange.decode(payload);
    const event = stateChangeEvent(call.payload);
    if (event === EVENT_REMOVE_CONTAINER) return this.#removeContainer(call, decode);
    if (event === EVENT_RUN_POD_SANDBOX) return this.#runPod(() => decode(call.payload));
    if (event === EVENT_POST_START_CONTAINER) return this.#postStartContainer(() => decode(call.payload));
    const message = decode(call.payload);
    return event === EVENT_START_CONTAINER ? this.#startContainer(call, message) : EMPTY;
  }

  async #dispatch(call: TtrpcCall): Promise<Uint8Array> {
    const method = call.service === PLUGIN_SERVICE ? call.method : '';
    switch (method) {
      case 'Configure':
        return this.#configure(call);
      case 'Synchronize':
        return this.#synchronize(call);
      case 'StateChange':
        return this.#stateChange(call);
      case 'RunPodSandbox':
        return this.#runPod(() => NRI_CODECS.runPodSandbox.decode(call.payload));
      case 'CreateContainer':
        return this.#createContainer(call);
      case 'StartContainer':
        return this.#startContainer(call, NRI_CODECS.startContainer.decode(call.payload));
      case 'PostStartContainer':
        // The request of PostStartContainer has the same fields as that of StartContainer.
        return this.#postStartContainer(() => NRI_CODECS.startContainer.decode(call.payload));
      case 'StopContainer':
        return this.#stopContainer(call);
      case 'RemoveContainer':
        return this.#removeContainer(call, (payload) => NRI_CODECS.removeContainer.decode(payload));
      case 'Shutdown':
        this.#log.info({ runtime: this.#runtime.name }, 'the container runtime is shutting down');
        return EMPTY;
      default:
        throw new TtrpcStatusError(
          TtrpcCode.unimplemented,
          `${call.service}/${call.method} is not implemented`,
        );
    }
  }

  async #handle(call: TtrpcCall): Promise<Uint8Array> {
    const method = nriMethodLabel(call.method);
    this.#counters.increment('requests', method);
    const start = performance.now();
    this.#pendingCalls++;
    try {
      return await urgently(async () => await this.#dispatch(call));
    } catch (error) {
      this.#counters.increment('errors', method);
      if (method !== 'other') {
        const level = error instanceof ContainerRefusedError ? 'debug' : 'error';
        this.#log[level]({ err: error, method }, 'NRI request failed');
      }
      throw error;
    } finally {
      this.#pendingCalls--;
      // If this was the last call in progress, resolve the promises that `answered()` has returned. The reply to this
      // call is not written yet, so use `setImmediate` to resolve them afterwards.
      if (this.#pendingCalls === 0)
        setImmediate(() => this.#idleWaiters.splice(0).forEach((resolve) => resolve()));
      this.#counters.answered?.(method, (performance.now() - start) / 1_000);
    }
  }

  /** Returns the number of milliseconds within which the agent must reply to this call. */
  #budgetOf(call: TtrpcCall): number {
    return answerBudget(this.#runtime.requestTimeoutMs, call.timeoutMs);
  }
}

function parseEvent(
  message: PodAndContainerMessage,
  method: string,
): { pod: NriPodSandbox; container: NriContainer } {
  if (message.pod === null || message.container === null) {
    const missing = message.pod === null ? 'pod' : 'container';
    throw new TtrpcStatusError(
      TtrpcCode.invalidArgument,
      `${method} has no ${missing}, expected both pod and container`,
    );
  }
  return { pod: podFromMessage(message.pod), container: containerFromMessage(message.container) };
}

function describe(pod: NriPodSandbox, container: NriContainer): string {
  return `container ${pod.namespace}/${pod.name}/${container.name}`;
}
