import { rm } from 'node:fs/promises';
import { createServer } from 'node:net';
import type { Socket } from 'node:net';
import { createNriConnection } from '../nri/connection.ts';
import type { NriConnection } from '../nri/connection.ts';
import type { Messages } from '../nri/gen/messages.ts';
import {
  CONTAINER_STATES,
  EVENT_CREATE_CONTAINER,
  EVENT_REMOVE_CONTAINER,
  EVENT_START_CONTAINER,
  EVENT_STOP_CONTAINER,
  NRI_CODECS,
  PLUGIN_SERVICE,
  RUNTIME_SERVICE,
} from '../nri/messages.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { MUX_MAX_PAYLOAD_BYTES, PLUGIN_CONNECTION_ID, RUNTIME_CONNECTION_ID } from '../nri/mux.ts';
import { TtrpcCode, TtrpcStatusError } from '../nri/ttrpc-status.ts';

/** The runtime side of NRI, without containers. Like containerd, it disconnects a plugin that replies late. */
export interface FakeRuntime {
  readonly socketPath: string;
  /** Waits for the next plugin to register. */
  accept(timeoutMs?: number): Promise<FakeRuntimePlugin>;
  /** Waits for the next plugin and configures and synchronizes it as well. */
  serve(pods?: readonly NriPodSandbox[], containers?: readonly NriContainer[]): Promise<FakeRuntimePlugin>;
  /** Disconnects all plugins and removes the socket. */
  close(): Promise<void>;
}

const EVENT_NUMBERS = {
  CreateContainer: EVENT_CREATE_CONTAINER,
  StartContainer: EVENT_START_CONTAINER,
  StopContainer: EVENT_STOP_CONTAINER,
  RemoveContainer: EVENT_REMOVE_CONTAINER,
} as const;

/** NRI 0.12 and later have a dedicated call for each event. */
export type EventCarrier = 'dedicated' | 'StateChange';

/** The runtime's view of a registered plugin. An error reply rejects the call. */
export interface FakeRuntimePlugin {
  readonly name: string;
  readonly index: string;
  readonly socket: Socket;
  /** Resolves with the reason when the connection has ended. */
  readonly closed: Promise<Error>;
  configure(): Promise<Messages['ConfigureResponse']>;
  /** Sends the state in `parts` messages. */
  synchronize(
    pods: readonly NriPodSandbox[],
    containers: readonly NriContainer[],
    parts?: number,
  ): Promise<void>;
  createContainer(pod: NriPodSandbox, container: NriContainer): Promise<void>;
  startContainer(pod: NriPodSandbox, container: NriContainer, carrier?: EventCarrier): Promise<void>;
  stopContainer(pod: NriPodSandbox, container: NriContainer): Promise<void>;
  removeContainer(pod: NriPodSandbox, container: NriContainer, carrier?: EventCarrier): Promise<void>;
  /** Any call of the Plugin service, with an encoded message; `timeoutMs` defaults to the request timeout. */
  call(method: string, payload: Uint8Array, timeoutMs?: number): Promise<Uint8Array>;
  hangUp(): void;
}

export interface FakeRuntimeOptions {
  socketPath: string;
  name?: string;
  /** Like runtimes before NRI 0.7. */
  sendsNoTimeout?: true;
  version?: string;
  /** Sent in Configure. Runtimes before NRI 0.8 send 0. */
  requestTimeoutMs?: number;
  /** The enforced timeout, if it differs from the one in Configure. */
  replyTimeoutMs?: number;
  /** Intercepts a new connection by returning true. */
  intercept?: (socket: Socket) => boolean;
}

/** The socket must not exist yet. */
export async function startFakeRuntime(options: FakeRuntimeOptions): Promise<FakeRuntime> {
  const { socketPath } = options;
  const arrived: FakeRuntimePlugin[] = [];
  const waiting: ((plugin: FakeRuntimePlugin) => void)[] = [];
  const sockets = new Set<Socket>();

  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    socket.on('close', () => sockets.delete(socket));
    if (options.intercept?.(socket) === true) return;
    acceptPlugin(socket, options, (plugin) => {
      const waiter = waiting.shift();
      if (waiter === undefined) arrived.push(plugin);
      else waiter(plugin);
    });
  });
  const listening = Promise.withResolvers<undefined>();
  server.once('error', listening.reject);
  server.listen(socketPath, () => listening.resolve(undefined));
  await listening.promise;

  const accept = async (timeoutMs = 60_000): Promise<FakeRuntimePlugin> => {
    const ready = arrived.shift();
    if (ready !== undefined) return ready;
    const { promise, resolve, reject } = Promise.withResolvers<FakeRuntimePlugin>();
    const timer = setTimeout(() => {
      waiting.splice(waiting.indexOf(resolve), 1);
      reject(new Error(`no plugin registered at ${socketPath} within ${timeoutMs} ms`));
    }, timeoutMs);
    waiting.push(resolve);
    return promise.finally(() => clearTimeout(timer));
  };

  return {
    socketPath,
    accept,
    async serve(pods = [], containers = []) {
      const plugin = await accept();
      await plugin.configure();
      await plugin.synchronize(pods, containers);
      return plugin;
    },
    async close() {
      const closed = Promise.withResolvers<undefined>();
      server.close(() => closed.resolve(undefined));
      for (const socket of sockets) socket.destroy();
      await closed.promise;
      await rm(socketPath, { force: true });
    },
  };
}

/** Serves one connection. */
export function acceptPlugin(
  socket: Socket,
  options: FakeRuntimeOptions,
  onRegistered: (plugin: FakeRuntimePlugin) => void,
): void {
  const connection = createNriConnection({
    socket,
    servedId: RUNTIME_CONNECTION_ID,
    calledId: PLUGIN_CONNECTION_ID,
    laterFrameBytes: MUX_MAX_PAYLOAD_BYTES,
    onMalformed: (reason) => connection.close(new Error(`the plugin sent a malformed frame: ${reason}`)),
    handle: (call) => {
      if (call.service !== RUNTIME_SERVICE || call.method !== 'RegisterPlugin') {
        const message = `${call.service}/${call.method} is not implemented`;
        return Promise.reject(new TtrpcStatusError(TtrpcCode.unimplemented, message));
      }
      const { pluginName, pluginIdx } = NRI_CODECS.registerPlugin.decode(call.payload);
      onRegistered(createPlugin({ socket, connection, name: pluginName, index: pluginIdx, options }));
      return Promise.resolve(new Uint8Array());
    },
  });
}

function createPlugin(parts: {
  socket: Socket;
  connection: NriConnection;
  name: string;
  index: string;
  options: FakeRuntimeOptions;
}): FakeRuntimePlugin {
  const { socket, connection, name, index, options } = parts;
  const requestTimeoutMs = options.requestTimeoutMs ?? 2_000;
  const replyTimeoutMs = options.replyTimeoutMs ?? (requestTimeoutMs > 0 ? requestTimeoutMs : 2_000);

  const call: FakeRuntimePlugin['call'] = async (method, payload, timeoutMs = replyTimeoutMs) => {
    const late = new Error(`the plugin was dropped: no reply to ${method} within ${timeoutMs} ms`);
    const timer = setTimeout(() => connection.close(late), timeoutMs);
    try {
      return await connection.client.call(PLUGIN_SERVICE, method, payload, timeoutMs);
    } finally {
      clearTimeout(timer);
    }
  };
  const event = async (
    method: keyof typeof EVENT_NUMBERS,
    subject: { pod: NriPodSandbox; container: NriContainer },
    carrier: EventCarrier,
  ): Promise<void> => {
    const message = { pod: podToMessage(subject.pod), container: containerToMessage(subject.container) };
    if (carrier === 'dedicated') {
      await call(method, NRI_CODECS.startContainer.encode(message));
    } else {
      const number = EVENT_NUMBERS[method];
      await call('StateChange', NRI_CODECS.stateChange.encode({ event: number, ...message }));
    }
  };

  return {
    name,
    index,
    socket,
    closed: connection.closed,
    call,
    async configure() {
      const request = NRI_CODECS.configure.encode({
        runtimeName: options.name ?? 'fake-runtime',
        runtimeVersion: options.version ?? 'v0',
        registrationTimeout: 5_000,
        requestTimeout: options.sendsNoTimeout === true ? 0 : requestTimeoutMs,
      });
      return NRI_CODECS.configureResponse.decode(await call('Configure', request));
    },
    async synchronize(pods, containers, count = 1) {
      try {
        for (let part = 0; part < count; part += 1) {
          const more = part < count - 1;
          const request = NRI_CODECS.synchronize.encode({
            pods: sliceOf(pods, part, count).map(podToMessage),
            containers: sliceOf(containers, part, count).map(containerToMessage),
            more,
          });
          const reply = NRI_CODECS.synchronizeResponse.decode(await call('Synchronize', request));
          if (reply.more !== more) throw new Error('the plugin does not handle split sync requests');
        }
      } catch (cause) {
        connection.close(new Error('the plugin was dropped: it could not be synchronized', { cause }));
        throw cause;
      }
    },
    createContainer: (pod, container) => event('CreateContainer', { pod, container }, 'dedicated'),
    startContainer: (pod, container, carrier = 'StateChange') =>
      event('StartContainer', { pod, container }, carrier),
    stopContainer: (pod, container) => event('StopContainer', { pod, container }, 'dedicated'),
    removeContainer: (pod, container, carrier = 'StateChange') =>
      event('RemoveContainer', { pod, container }, carrier),
    hangUp: () => connection.close(new Error('the fake runtime hung up')),
  };
}

function sliceOf<T>(items: readonly T[], part: number, parts: number): readonly T[] {
  const size = Math.ceil(items.length / parts);
  return items.slice(part * size, (part + 1) * size);
}

export function podToMessage(pod: NriPodSandbox): Messages['PodSandbox'] {
  const { id, name, uid, namespace, runtimeHandler, pid } = pod;
  return {
    id,
    name,
    uid,
    namespace,
    runtimeHandler,
    pid,
    labels: entriesFromMap(pod.labels),
    annotations: entriesFromMap(pod.annotations),
    linux: { namespaces: [], cgroupParent: pod.cgroupParent },
  };
}

/** A container as the runtime knows it. */
export interface RuntimeContainer extends NriContainer {
  /** Each as `NAME=VALUE`. */
  readonly env?: readonly string[];
}

export function containerToMessage(container: RuntimeContainer): Messages['Container'] {
  const { id, podSandboxId, name, args, env = [], pid } = container;
  return {
    id,
    podSandboxId,
    name,
    args: [...args],
    env: env.map((variable) => Buffer.from(variable)),
    pid,
    state: CONTAINER_STATES.indexOf(container.state),
    labels: entriesFromMap(container.labels),
    annotations: entriesFromMap(container.annotations),
    linux: { namespaces: [], cgroupsPath: container.cgroupsPath },
    image: { name: container.image },
  };
}

function entriesFromMap(map: ReadonlyMap<string, string>): Messages['Entry'][] {
  return Array.from(map, ([key, value]) => ({ key, value }));
}
