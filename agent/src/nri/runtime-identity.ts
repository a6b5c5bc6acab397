import { setTimeout as delay } from 'node:timers/promises';
import type { ContainerRuntime } from '@runtime-enforcer/api/platform/container-runtime';
import { createNriConnection } from './connection.ts';
import { NRI_CODECS, RUNTIME_SERVICE } from './messages.ts';
import { PLUGIN_CONNECTION_ID, RUNTIME_CONNECTION_ID } from './mux.ts';
import { connectNriSocket } from './socket.ts';
import { TtrpcCode, TtrpcStatusError } from './ttrpc-status.ts';

/**
 * How long to wait for the runtime to send its name and version. That can take a while, because the runtime registers
 * one plugin at a time, and may first wait for a container to stop.
 */
const TIMEOUT_MS = 3_000;
const HANG_UP_MS = 500;

/**
 * Asks the container runtime for its name and version. It registers as a plugin, reads both values from the runtime's
 * Configure call, and answers that call with an error, so that no container start is delayed.
 *
 * @returns undefined if the runtime does not respond in time, refuses the plugin, hangs up or sends invalid data
 * @throws NriSocketError if the socket is unreachable
 */
export async function readRuntimeIdentity(
  socketPath: string,
  timeoutMs = TIMEOUT_MS,
): Promise<ContainerRuntime | undefined> {
  const socket = await connectNriSocket(socketPath);
  const { promise: identity, resolve } = Promise.withResolvers<ContainerRuntime | undefined>();
  const connection = createNriConnection({
    socket,
    servedId: PLUGIN_CONNECTION_ID,
    calledId: RUNTIME_CONNECTION_ID,
    handle: ({ method, payload }) => {
      if (method === 'Configure') {
        const { runtimeName, runtimeVersion } = NRI_CODECS.configure.decode(payload);
        const version = runtimeVersion.replace(/^v/, '');
        resolve({ name: runtimeName, version: version === '' ? undefined : version });
      }
      const message = 'runtime-enforcer only asked for the name and version of the container runtime';
      return Promise.reject(new TtrpcStatusError(TtrpcCode.unimplemented, message));
    },
    onMalformed: () => resolve(undefined),
  });
  const registration = NRI_CODECS.registerPlugin.encode({
    pluginName: 'runtime-enforcer-check',
    pluginIdx: '99',
  });
  const timer = setTimeout(() => resolve(undefined), timeoutMs);
  void connection.closed.then(() => resolve(undefined));
  connection.client.call(RUNTIME_SERVICE, 'RegisterPlugin', registration).catch(() => resolve(undefined));
  try {
    return await identity;
  } finally {
    clearTimeout(timer);
    // Give the runtime a moment to read the error reply, after which it disconnects by itself.
    await Promise.race([connection.closed, delay(HANG_UP_MS, undefined, { ref: false })]);
    connection.close(new Error('the runtime identity request is complete'));
  }
}
