// One NRI socket. It carries two logical ttrpc connections: on one the runtime calls the plugin, and on the other the
// plugin calls the runtime.

import type { Socket } from 'node:net';
import { toError } from '@runtime-enforcer/api/base/errors';
import { createMuxDecoder, encodeMuxFrames } from './mux.ts';
import { createTtrpcClient, type TtrpcClient } from './ttrpc-client.ts';
import { createTtrpcServer, type TtrpcCall } from './ttrpc-server.ts';

/**
 * The agent stops reading from the socket when more than this many bytes wait to be sent, and resumes when they have
 * been sent. It checks the limit only after writing a reply, and not after writing a call of its own. Pausing after a
 * call could leave the agent and the runtime each waiting for the other to read.
 */
const REPLY_BACKLOG_MAX_BYTES = 1_048_576;

export interface NriConnection {
  readonly client: Pick<TtrpcClient, 'call'>;
  /** Resolves with the reason when the socket closes. Never rejects. */
  readonly closed: Promise<Error>;
  /**
   * Closes the socket. The promise `closed` resolves with `reason`, and the calls in progress reject with it. If
   * `close` is called several times, the first `reason` is used.
   */
  close(reason: Error): void;
}

/**
 * Wraps an NRI socket. Incoming calls are served on the logical connection `servedId`, outgoing calls use `calledId`,
 * and frames of other connections are dropped. An invalid request is reported to `onMalformed`. A corrupt byte stream
 * is reported too, and closes the socket.
 */
export function createNriConnection(options: {
  socket: Socket;
  servedId: number;
  calledId: number;
  handle: (call: TtrpcCall) => Promise<Uint8Array>;
  onMalformed: (reason: string) => void;
  /** The largest size of each frame after the first, when an outgoing message is split into several frames. */
  laterFrameBytes?: number;
}): NriConnection {
  const { socket, servedId, calledId, onMalformed } = options;
  const { promise: closed, resolve: resolveClosed } = Promise.withResolvers<Error>();
  let reason: Error | undefined;

  const send = (connectionId: number, message: Uint8Array): void => {
    if (socket.destroyed || !socket.writable) return;
    socket.write(encodeMuxFrames(connectionId, message, options.laterFrameBytes));
  };
  const client = createTtrpcClient((message) => send(calledId, message));
  const serve = createTtrpcServer({
    send: (message) => {
      send(servedId, message);
      if (socket.writableLength > REPLY_BACKLOG_MAX_BYTES) socket.pause();
    },
    handle: options.handle,
    onMalformed,
  });
  const decode = createMuxDecoder((connectionId, payload) => {
    if (connectionId === servedId) serve(payload);
    else if (connectionId === calledId) client.receive(payload);
  });

  const close = (why: Error): void => {
    reason ??= why;
    socket.destroy();
  };
  socket.on('data', (bytes: Buffer) => {
    if (socket.destroyed) return;
    try {
      decode(bytes);
    } catch (error) {
      const failure = toError(error);
      onMalformed(failure.message);
      close(failure);
    }
  });
  socket.on('drain', () => socket.resume());
  socket.on('error', (error) => (reason ??= error));
  // Close the socket when the peer hangs up. If the peer has stopped reading, unsent replies would otherwise keep it
  // open.
  socket.on('end', () => close(new Error('the peer closed the NRI connection')));
  socket.on('close', () => {
    reason ??= new Error('the NRI connection was closed');
    client.fail(reason);
    resolveClosed(reason);
  });
  return { client, closed, close };
}
