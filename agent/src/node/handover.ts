// The protocol by which the next agent takes a node over, in JSON lines on a Unix socket. The successor sends a
// request, the owner accepts or refuses it, and the successor confirms. The owner then stops and releases the owner
// lock, and the successor acquires it. A successor that hangs up without confirming has only learned the answer.

import { createConnection, type Server, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { problemOf } from '../base/bounded-file.ts';
import { listenPrivately } from './status-socket.ts';

const REQUEST_MS = 5_000;
const ANSWER_MS = 5_000;
/** Time limit for the successor to acquire the released lock. */
const TAKE_MS = 10_000;
const MAX_CONNECTIONS = 4;
/** The successor's confirmation of an accepted request. */
const GO = 'go';
const MAX_LINE_BYTES = 16 * 1024;

export function handoverPath(lockPath: string): string {
  return join(dirname(lockPath), 'handover.sock');
}

/** The socket on which the owner of a node receives handover requests. */
export interface HandoverSocket {
  /** Rejects with a {@link CommandError}. */
  start(): Promise<void>;
  /** Stops listening. Open connections are still served. */
  stop(): void;
}

/**
 * @param refuse returns the reason to refuse a successor, if any
 * @param predecessors the pods of this agent and the previous owners
 * @param handOver stops the term and releases the lock; called at most once. `taken` resolves when the successor has
 * acquired the lock or given up
 */
export function createHandoverSocket(parts: {
  path: string;
  refuse: (successor: AgentIdentity) => string | undefined;
  predecessors: () => readonly string[];
  handOver: (successor: AgentIdentity, taken: Promise<void>) => Promise<void>;
}): HandoverSocket {
  const { path, refuse, predecessors, handOver } = parts;
  let server: Server | undefined;
  let isOver = false;

  const stop = (): void => {
    server?.close();
    server = undefined;
  };
  const serve = async (socket: Socket): Promise<void> => {
    const successor = await readLine(socket, REQUEST_MS);
    if (!isIdentity(successor)) {
      socket.destroy();
      return;
    }
    const refused = isOver ? 'another handover is in progress' : refuse(successor);
    if (refused !== undefined) {
      socket.end(`${JSON.stringify({ refused })}\n`);
      return;
    }
    socket.write(`${JSON.stringify({ predecessors: predecessors() })}\n`);
    // The requester may have exited while this process was suspended.
    if ((await readLine(socket, REQUEST_MS)) !== GO || isOver) {
      socket.destroy();
      return;
    }
    isOver = true;
    // The successor listens on the same path.
    stop();
    const taken = Promise.withResolvers<undefined>();
    socket.on('close', () => taken.resolve(undefined));
    try {
      await handOver(successor, taken.promise);
      setTimeout(() => socket.destroy(), TAKE_MS).unref();
    } catch {
      socket.destroy();
    }
  };

  return {
    async start() {
      server = await listenPrivately(path, 'make its directory writable for this agent', (socket) => {
        serve(socket).catch(() => socket.destroy());
      });
      server.maxConnections = MAX_CONNECTIONS;
    },
    stop,
  };
}

export type HandoverAnswer =
  /** The owner stops and releases the lock. `ended` resolves when either side closes the connection. */
  | { readonly kind: 'accepted'; readonly predecessors: readonly string[]; readonly ended: Promise<void> }
  | { readonly kind: 'refused'; readonly reason: string }
  /** The socket is not listening, for example while the owner starts or exits. */
  | { readonly kind: 'unreachable' }
  /** No valid response. The owner keeps the node. */
  | { readonly kind: 'silent'; readonly reason: string };

interface HandoverRequest {
  readonly path: string;
  readonly self: AgentIdentity;
  readonly done: AbortSignal;
  readonly answerMs?: number;
}

/**
 * Requests a handover. Abort `done` after acquiring the lock or giving up: the previous owner then competes for the
 * lock again. Never rejects.
 */
export function requestHandover(request: HandoverRequest): Promise<HandoverAnswer> {
  return ask(request, (socket) => socket.write(`${JSON.stringify(GO)}\n`));
}

/** Returns the answer that {@link requestHandover} would get, while the owner keeps the node. Never rejects. */
export function previewHandover(request: HandoverRequest): Promise<HandoverAnswer> {
  return ask(request, (socket) => socket.destroy());
}

async function ask(parts: HandoverRequest, onAccepted: (socket: Socket) => void): Promise<HandoverAnswer> {
  const { path, self, done, answerMs = ANSWER_MS } = parts;
  const socket = createConnection({ path });
  const problem = Promise.withResolvers<Error>();
  const connected = Promise.withResolvers<undefined>();
  const ended = Promise.withResolvers<undefined>();
  socket.on('close', () => ended.resolve(undefined));
  socket.on('connect', () => connected.resolve(undefined));
  socket.on('error', (error) => problem.resolve(error));
  const first = await Promise.race([connected.promise, problem.promise]);
  if (first instanceof Error) return { kind: 'unreachable' };
  const leave = (): void => void socket.destroy();
  done.addEventListener('abort', leave);
  socket.on('close', () => done.removeEventListener('abort', leave));
  if (done.aborted) leave();
  socket.write(`${JSON.stringify(self)}\n`);
  const answer = await readLine(socket, answerMs).catch((error: unknown) => problemOf(error));
  if (typeof answer === 'object' && answer !== null) {
    if ('predecessors' in answer && Array.isArray(answer.predecessors)) {
      onAccepted(socket);
      return { kind: 'accepted', predecessors: answer.predecessors.map(String), ended: ended.promise };
    }
    if ('refused' in answer) {
      leave();
      return { kind: 'refused', reason: String(answer.refused) };
    }
  }
  leave();
  return { kind: 'silent', reason: typeof answer === 'string' ? answer : 'its answer is invalid' };
}

/** Parses the next line as JSON. Rejects after the timeout. */
async function readLine(socket: Socket, timeoutMs: number): Promise<unknown> {
  const line = Promise.withResolvers<string>();
  let text = '';
  const onData = (chunk: Buffer): void => {
    text += chunk.toString();
    const end = text.indexOf('\n');
    if (end >= 0) line.resolve(text.slice(0, end));
    else if (text.length > MAX_LINE_BYTES) line.reject(new Error('the line is too long'));
  };
  const onClose = (): void => line.reject(new Error('the connection ended without an answer'));
  const timer = setTimeout(() => line.reject(new Error(`no answer within ${timeoutMs / 1000} s`)), timeoutMs);
  socket.on('data', onData);
  socket.on('close', onClose);
  try {
    return JSON.parse(await line.promise) as unknown;
  } finally {
    clearTimeout(timer);
    socket.off('data', onData);
    socket.off('close', onClose);
    // Discards further data, so that `close` is emitted.
    socket.resume();
  }
}

export interface AgentIdentity {
  readonly pid: number;
  /** `namespace/name`, or empty if unknown. */
  readonly pod: string;
  readonly version: string;
}

function isIdentity(value: unknown): value is AgentIdentity {
  if (typeof value !== 'object' || value === null) return false;
  const { pid, pod, version } = value as Partial<AgentIdentity>;
  return Number.isSafeInteger(pid) && typeof pod === 'string' && typeof version === 'string';
}

export function describeAgent({ pid, pod, version }: AgentIdentity): string {
  const place = pod === '' ? '' : ` of pod ${pod}`;
  return `the agent${place} (pid ${pid}, version ${version})`;
}
