// The protocol by which a new agent takes a node over from the running one, in JSON lines on a Unix socket. The new
// agent sends a request, the running agent accepts or refuses it, and the new agent confirms. The running agent then
// stops and releases the node's lock, and the new agent acquires it. If the new agent hangs up without confirming,
// nothing changes.
//
// An agent on standby asks for the node back in the same way, with `takesBack` in its request. An agent that gives the
// node back adds `givesBack` to its acceptance.

import { createConnection, type Server, type Socket } from 'node:net';
import { dirname, join } from 'node:path';
import { problemOf } from '../base/bounded-file.ts';
import { listenPrivately } from './status-socket.ts';
import { once } from 'node:events';

const REQUEST_MS = 5_000;
const ANSWER_MS = 5_000;
/**
 * After the old agent has released the node's lock, it gives the new agent this long to acquire the lock. After that,
 * the old agent may try to take the lock back.
 */
const TAKE_MS = 10_000;
const MAX_CONNECTIONS = 4;
/** The message with which the new agent confirms its request after the running agent has accepted it. */
const GO = 'go';
const MAX_LINE_BYTES = 16 * 1024;

export function handoverPath(lockPath: string): string {
  return join(dirname(lockPath), 'handover.sock');
}

/** The answer with which the owner of a node agrees to hand the node over. */
export interface Acceptance {
  /** The pods of the owner and of the agents that owned the node before it. */
  readonly predecessors: readonly string[];
  /** Set if the owner is not ready, so that the new agent should take over without delay. */
  readonly isUnready?: boolean;
  /**
   * Set if the owner gives the node back because it is not ready. `isWaiting` is true if the owner only waits for the
   * container runtime or the API server.
   */
  readonly givesBack?: { readonly owner: AgentIdentity; readonly isWaiting: boolean } | undefined;
}

/** The socket on which the owner of a node receives handover requests. */
export interface HandoverSocket {
  /** Starts listening. Rejects if the socket cannot be created. */
  start(): Promise<void>;
  /** Stops listening. Open connections are still served. */
  stop(): void;
}

/**
 * Creates the running agent's side of the handover protocol.
 * @param decide returns the answer to an agent that asks for the node
 * @param handOver stops this agent's work and releases the lock, and is called at most once. Its argument `taken`
 * resolves with true when the new agent has acquired the lock, has given up or has exited. It resolves with false if
 * none of that has happened `TAKE_MS` after the release.
 */
export function createHandoverSocket(parts: {
  path: string;
  decide: (successor: AgentIdentity) => Acceptance | { readonly refused: string };
  handOver: (successor: AgentIdentity, acceptance: Acceptance, taken: Promise<boolean>) => Promise<void>;
}): HandoverSocket {
  const { path, decide, handOver } = parts;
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
    const answer = isOver ? { refused: 'another handover is in progress' } : decide(successor);
    if ('refused' in answer) {
      socket.end(`${JSON.stringify(answer)}\n`);
      return;
    }
    socket.write(`${JSON.stringify(answer)}\n`);
    // Hand the node over only if the new agent confirms with `GO`. The new agent may only have asked whether a handover
    // is possible. It may also have given up and exited while this process was suspended. In both cases, no agent would
    // take the node over.
    if ((await readLine(socket, REQUEST_MS)) !== GO || isOver) {
      socket.destroy();
      return;
    }
    isOver = true;
    // Stop listening now, because the new agent will listen on the same path.
    stop();
    const taken = Promise.withResolvers<boolean>();
    socket.on('close', () => taken.resolve(true));
    try {
      await handOver(successor, answer, taken.promise);
      setTimeout(() => {
        taken.resolve(false);
        socket.destroy();
      }, TAKE_MS).unref();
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
  /** The running agent has agreed to hand over. `ended` resolves when either side closes the connection. */
  | (Acceptance & { readonly kind: 'accepted'; readonly ended: Promise<void> })
  | { readonly kind: 'refused'; readonly reason: string }
  /** Connecting to the socket failed, for example because the running agent is just starting or exiting. */
  | { readonly kind: 'unreachable' }
  /** The running agent gave no valid answer, and keeps the node. */
  | { readonly kind: 'silent'; readonly reason: string };

interface HandoverRequest {
  readonly path: string;
  readonly self: AgentIdentity;
  readonly done: AbortSignal;
}

/**
 * Asks the running agent to hand the node over to this agent. Never rejects. If the running agent accepts, it releases
 * the node's lock, and does not try to take the lock back while this connection is open. Once the caller has acquired
 * the lock or has given up, it must close the connection by aborting `request.done`.
 */
export function requestHandover(request: HandoverRequest): Promise<HandoverAnswer> {
  return ask(request, (socket) => socket.write(`${JSON.stringify(GO)}\n`));
}

/**
 * Returns the answer that {@link requestHandover} would get, without making the running agent give up the node. Never
 * rejects.
 */
export function previewHandover(request: HandoverRequest): Promise<HandoverAnswer> {
  return ask(request, (socket) => socket.destroy());
}

async function ask(
  { path, self, done }: HandoverRequest,
  onAccepted: (socket: Socket) => void,
): Promise<HandoverAnswer> {
  const socket = createConnection({ path }).on('error', () => undefined);
  const ended = new Promise<void>((resolve) => socket.on('close', () => resolve()));
  try {
    await once(socket, 'connect');
  } catch {
    return { kind: 'unreachable' };
  }
  const leave = (): void => void socket.destroy();
  done.addEventListener('abort', leave);
  socket.on('close', () => done.removeEventListener('abort', leave));
  if (done.aborted) leave();
  socket.write(`${JSON.stringify(self)}\n`);
  const answer = await readLine(socket, ANSWER_MS).catch((error: unknown) => problemOf(error));
  if (typeof answer === 'object' && answer !== null) {
    if ('predecessors' in answer && Array.isArray(answer.predecessors)) {
      onAccepted(socket);
      const predecessors = answer.predecessors.map(String);
      const isUnready = 'isUnready' in answer && answer.isUnready === true;
      return { kind: 'accepted', predecessors, isUnready, givesBack: readGivesBack(answer), ended };
    }
    if ('refused' in answer) {
      leave();
      return { kind: 'refused', reason: String(answer.refused) };
    }
  }
  leave();
  return { kind: 'silent', reason: typeof answer === 'string' ? answer : 'its answer is invalid' };
}

function readGivesBack(answer: object): Acceptance['givesBack'] {
  const { givesBack } = answer as { givesBack?: { owner?: unknown; isWaiting?: unknown } | null };
  const owner = givesBack?.owner;
  return isIdentity(owner) ? { owner, isWaiting: givesBack?.isWaiting === true } : undefined;
}

/** Reads the next line from the socket, and parses it as JSON. Rejects if no line arrives within `timeoutMs`. */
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
    // Discard any further data. With unread data, the socket would never emit `close`.
    socket.resume();
  }
}

export interface AgentIdentity {
  readonly pid: number;
  /** The agent's pod as `namespace/name`, or empty if it is unknown. */
  readonly pod: string;
  readonly version: string;
  /** Set in the requests of an agent on standby, which wants the node only if the owner has not become ready. */
  readonly takesBack?: true;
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
