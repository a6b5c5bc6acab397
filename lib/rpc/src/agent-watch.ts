// The client's side of a watch. It keeps the cursors of what the reader has processed, and continues from them after a
// lost connection.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { AgentCallError, toAgentCallError } from './agent-call-error.ts';
import { ConnectionTurns, type EndTurn } from './connection-turns.ts';
import {
  NO_CURSOR,
  type NodeReport,
  type PolicySummary,
  type WatchCursors,
  type WatchRequest,
} from './reported.ts';

/** Time limit for the first report, which an agent sends immediately. */
const FIRST_REPORT_MS = 15_000;
/** Three times the interval of empty reports. */
const SILENCE_MS = 90_000;
/**
 * If the reader takes longer over one report, the call ends and later continues from the cursors. An agent closes the
 * connection of a client that does not read for a minute.
 */
const MAX_UNREAD_MS = 5_000;
/** All watches of a process share its event loop. */
const TURNS = new ConnectionTurns();

export interface WatchOptions {
  /** The stored cursors to continue from; the default is the beginning. */
  readonly cursors?: Partial<WatchCursors>;
  readonly signal: AbortSignal;
  /** Lets the agent summarize its policies. */
  readonly summaries?: {
    readonly salt: string;
    /** Called before the report is yielded. If it resolves to false, the report is read again with pages of policies. */
    readonly accept: (summary: PolicySummary) => Promise<boolean>;
  };
  /** How each call limits the agent's entries. */
  readonly limits?: () => Pick<WatchRequest, 'credit' | 'spreadMs'>;
  /** For tests. */
  readonly delayMs?: (failures: number) => number;
  readonly silenceMs?: number;
  readonly turns?: ConnectionTurns;
}

/** `lost`: the connection was lost; the watch connects again after `retryMs` milliseconds. */
export type WatchEvent =
  | { readonly kind: 'report'; readonly report: NodeReport }
  | {
      readonly kind: 'lost';
      readonly error: AgentCallError;
      /** Number of consecutive failures. */
      readonly failures: number;
      readonly retryMs: number;
    };

/** The connection of a watch. */
export interface WatchSource<Message> {
  /** Name of the agent for messages. */
  readonly agent: string;
  open(request: WatchRequest): ClientReadableStream<Message>;
  /** The time spent decoding does not count as silence of the agent. */
  decode(message: Message): NodeReport | Promise<NodeReport>;
  /** The next `open` uses a new connection. */
  renew(): void;
}

/**
 * Yields the reports of one agent in order, each exactly once, until the signal is aborted. After an error, the next call
 * continues after the last report that the reader has processed. A slow reader slows down the agent.
 */
export async function* watchAgent<Message>(
  source: WatchSource<Message>,
  options: WatchOptions,
): AsyncGenerator<WatchEvent, void> {
  const { signal, summaries, limits, silenceMs = SILENCE_MS, turns = TURNS } = options;
  const { delayMs = (count: number) => reconnectDelayMs(count, Math.random()) } = options;
  let cursors: WatchCursors = {
    policies: NO_CURSOR,
    violations: NO_CURSOR,
    observations: NO_CURSOR,
    ...options.cursors,
  };
  let failures = 0;
  let pagesFirst = false;
  /** A watch that has ended normally continues without a turn, because its last report still counts as current. */
  let needsTurn = true;
  const isOver = (): boolean => signal.aborted;
  while (!isOver()) {
    const endTurn: EndTurn | undefined = needsTurn ? await turns.take(signal) : undefined;
    needsTurn = false;
    if (isOver()) {
      endTurn?.();
      return;
    }
    let call: ClientReadableStream<Message> | undefined;
    const cancel = (): void => call?.cancel();
    signal.addEventListener('abort', cancel);
    try {
      const request: Writable<WatchRequest> = { ...cursors, ...limits?.(), withRoles: true };
      if (summaries !== undefined) request.summaries = { salt: summaries.salt, pagesFirst };
      call = source.open(request);
      let waitMs = delayMs(1);
      for await (const message of messages(call, source.agent, silenceMs)) {
        const report = await source.decode(message);
        endTurn?.();
        if (report.summary !== undefined && (await summaries?.accept(report.summary)) !== true) {
          if (pagesFirst)
            throw new AgentCallError('incompatible', `agent ${source.agent}: it sends no pages of policies`);
          pagesFirst = true;
          waitMs = 0;
          break;
        }
        if (report.policies?.more === false) pagesFirst = false;
        failures = 0;
        const wasCancelled = yield* handOver(report, cancel);
        cursors = advance(cursors, report);
        if (wasCancelled) {
          // The readers of many agents can resume together, each with a new connection.
          needsTurn = true;
          waitMs = 0;
          break;
        }
      }
      endTurn?.();
      // The agent ends a watch after some time, so that its client connects with a new certificate.
      await pause(waitMs, signal);
    } catch (cause) {
      if (isOver()) return;
      const error = toAgentCallError(source.agent, cause);
      const retryMs = delayMs(++failures);
      endTurn?.();
      needsTurn = true;
      source.renew();
      yield { kind: 'lost', error, failures, retryMs };
      await pause(retryMs, signal);
    } finally {
      endTurn?.();
      signal.removeEventListener('abort', cancel);
      cancel();
    }
  }
}

/** Yields one report. Returns whether the reader took so long that the call was cancelled. */
function* handOver(report: NodeReport, cancel: () => void): Generator<WatchEvent, boolean> {
  let wasCancelled = false;
  const timer = setTimeout(() => {
    wasCancelled = true;
    cancel();
  }, MAX_UNREAD_MS).unref();
  try {
    yield { kind: 'report', report };
  } finally {
    clearTimeout(timer);
  }
  return wasCancelled;
}

/** The cursors after a report. */
export function advance(cursors: WatchCursors, report: NodeReport): WatchCursors {
  return {
    policies: report.policies?.cursor ?? report.summary?.cursor ?? cursors.policies,
    violations: report.violations?.cursor ?? cursors.violations,
    observations: report.observations?.cursor ?? cursors.observations,
  };
}

async function* messages<Message>(
  call: ClientReadableStream<Message>,
  agent: string,
  silenceMs: number,
): AsyncGenerator<Message, void> {
  // The iterator passes on errors. This handler ignores an error that is emitted after the iteration has ended.
  call.on('error', () => undefined);
  const iterator = (call as AsyncIterable<Message>)[Symbol.asyncIterator]();
  for (let limitMs = Math.min(FIRST_REPORT_MS, silenceMs); ; limitMs = silenceMs) {
    const next = await within(limitMs, iterator.next(), () => {
      call.cancel();
      return new AgentCallError('deadline', `agent ${agent}: it has sent no report for ${limitMs} ms`);
    });
    if (next.done === true) return;
    yield next.value;
  }
}

async function within<T>(limitMs: number, promise: Promise<T>, late: () => Error): Promise<T> {
  return await new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(late()), limitMs);
    promise.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined);
}

const RECONNECT_BASE_MS = 500;
const RECONNECT_MAX_MS = 30_000;

/**
 * The wait before the next attempt in milliseconds: up to 30 seconds, half of it random.
 *
 * @param failures number of consecutive failures, from 1
 * @param random a random number from 0 to below 1
 */
export function reconnectDelayMs(failures: number, random: number): number {
  const most = Math.min(RECONNECT_MAX_MS, RECONNECT_BASE_MS * 2 ** Math.min(failures - 1, 16));
  return Math.round(most * (0.5 + random / 2));
}
