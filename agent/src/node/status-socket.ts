// A Unix socket in the state directory that sends one JSON document to each client. `agent status` reads it.

import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createConnection, createServer, type Server, type Socket } from 'node:net';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { CommandError } from '../base/command-error.ts';
import { problemOf } from '../base/bounded-file.ts';

const SOCKET_NAME = 'agent.sock';
const MAX_CONNECTIONS = 16;
const TIMEOUT_MS = 5_000;
const MAX_ANSWER_BYTES = 64 * 1024 * 1024;

export interface StatusSocket {
  /** Starts listening. Rejects if the socket cannot be created. */
  start(): Promise<void>;
  stop(): Promise<void>;
}

/**
 * Creates the socket from which `agent status` reads.
 * @param read returns the status for each client. If it rejects, the client receives the error.
 */
export function createStatusSocket(stateDirectory: string, read: () => Promise<object>): StatusSocket {
  const path = join(stateDirectory, SOCKET_NAME);
  const sockets = new Set<Socket>();
  let server: Server | undefined;

  const answer = async (socket: Socket): Promise<void> => {
    let text: string;
    try {
      text = JSON.stringify(await read());
    } catch (error) {
      text = JSON.stringify({ error: describeError(error) });
    }
    socket.end(text);
  };

  return {
    async start() {
      server = await listenPrivately(path, 'set --state-dir to a directory with a short path', (socket) => {
        sockets.add(socket);
        socket.on('close', () => sockets.delete(socket));
        socket.setTimeout(TIMEOUT_MS, () => socket.destroy());
        socket.resume();
        void answer(socket);
      });
      server.maxConnections = MAX_CONNECTIONS;
    },
    async stop() {
      for (const socket of sockets) socket.destroy();
      await server?.[Symbol.asyncDispose]();
    },
  };
}

/**
 * Listens on a Unix socket with the mode 0600. It replaces any existing socket, such as that of a killed agent, so the
 * caller must hold the node's lock.
 */
export async function listenPrivately(
  path: string,
  remedy: string,
  serve: (socket: Socket) => void,
): Promise<Server> {
  await rm(path, { force: true });
  const server = createServer((socket) => serve(socket.on('error', () => undefined)));
  const mask = process.umask(0o177);
  server.on('error', () => undefined).listen(path);
  process.umask(mask);
  await once(server, 'listening').catch((cause: unknown) => {
    throw new CommandError(`cannot listen on ${path} (${problemOf(cause)}): ${remedy}`, { cause });
  });
  return server;
}

/**
 * Asks the running agent for its status. Returns undefined if no agent is listening, and rejects with a
 * {@link CommandError} for any other failure, such as a timeout or an invalid answer.
 */
export async function requestStatus(stateDirectory: string): Promise<unknown> {
  const path = join(stateDirectory, SOCKET_NAME);
  const socket = createConnection({ path });
  socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error(`no answer within ${TIMEOUT_MS / 1000} s`)));
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      bytes += chunk.length;
      if (bytes > MAX_ANSWER_BYTES) throw new Error('the answer is too long');
      chunks.push(chunk);
    }
    const answer: unknown = JSON.parse(Buffer.concat(chunks).toString());
    if (typeof answer === 'object' && answer !== null && 'error' in answer)
      throw new Error(String(answer.error));
    return answer;
  } catch (cause) {
    const code = cause instanceof Error && 'code' in cause ? cause.code : undefined;
    if (code === 'ENOENT' || code === 'ECONNREFUSED') return undefined;
    throw new CommandError(`cannot get the status of the agent at ${path}: ${problemOf(cause)}`, { cause });
  } finally {
    socket.destroy();
  }
}
