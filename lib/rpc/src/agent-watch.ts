// The client side of the Watch call, through which an agent streams reports to the controller. The client remembers the
// position (cursor) of the last report that its caller has processed, and resumes there after a lost connection.

import { setTimeout as sleep } from 'node:timers/promises';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ClientReadableStream } from '@grpc/grpc-js';
import { AgentCallError, toAgentCallError } from './agent-call-error.ts';
import { ConnectionQueue, type EndAttempt } from './connection-queue.ts';
import {
  NO_CURSOR,
  type NodeReport,
  type PolicySummary,
  type WatchCursors,
  type WatchRequest,
} from './reported.ts';

/** The time limit for the first report of a watch. A healthy agent sends that report immediately. */
const FIRST_REPORT_MS = 15_000;
/** The time limit for each further report. An idle agent sends an empty report every 30 seconds. */
const SILENCE_MS = 90_000;
/**
 * If the caller takes longer than this to process one report, the client cancels the call, and later resumes after that
 * report. Otherwise the agent could close the whole connection, as it does when a client reads nothing for a minute.
 */
const MAX_UNREAD_MS = 5_000;
/** The wait before reconnecting is 250 to 500 ms at first, and grows to between 15 and 30 seconds. */
export const RECONNECT_BACK_OFF: BackOffSettings = { baseMs: 250, maxMs: 15_000, jitter: 1 };
/**
 * Limits how many connections to agents are being opened at the same time. The watches of all agents share this limit,
 * because they compete for the same event loop. A watch that reconnects after its call has ended normally bypasses the
 * limit.
 */
const TURNS = new ConnectionQueue();

export interface WatchOptions {
  /** The saved positions in the agent's reports from which to resume. By default, the watch starts at the beginning. */
  readonly cursors?: Partial<WatchCursors>;
  readonly signal: AbortSignal;
  /**
   * If this is set, the agent need not list the state of every policy. It may send a {@link PolicySummary} instead, in
   * which one hash stands for many policies.
   */
  readonly summaries?: {
    readonly salt: string;
    /**
     * Checks a summary before its report is yielded. If the result is false, the client drops the report and asks the
     * agent for the full list of policies.
     */
    readonly accept: (summary: PolicySummary) => Promise<boolean>;
  };
  /** Returns the limits on how fast the agent may report. It is called each time a Watch call starts. */
  readonly limits?: () => Pick<WatchRequest, 'credit' | 'spreadMs'>;
  /** Replaces the backoff between two attempts to connect. Only tests set it. */
  readonly delayMs?: (failures: number) => number;
  readonly silenceMs?: number;
  readonly turns?: ConnectionQueue;
}

/** A report from the agent, or the notice (`lost`) that the watch has failed and will reconnect after `retryMs`. */
export type WatchEvent =
  | { readonly kind: 'report'; readonly report: NodeReport }
  | {
      readonly kind: 'lost';
      readonly error: AgentCallError;
      readonly failures: number;
      readonly retryMs: number;
    };

/** The operations that {@link watchAgent} needs from the connection to an agent. */
export interface WatchSource<Message> {
  /** The name of the agent, for error messages. */
  readonly agent: string;
  open(request: WatchRequest): ClientReadableStream<Message>;
  /** Decodes one message. The time that this takes does not count towards the agent's time limit for a report. */
  decode(message: Message): NodeReport | Promise<NodeReport>;
  /** Drops the connection, so that the next call of `open` makes a new one. */
  renew(): void;
}

/**
 * Yields the reports of one agent in order, each exactly once, until the signal is aborted. After an error, it
 * reconnects and resumes after the last report that the caller has processed. If the caller is slow, the agent sends
 * more slowly.
 */
export async function* watchAgent<Message>(
  source: WatchSource<Message>,
  options: WatchOptions,
): AsyncGenerator<WatchEvent, void> {
  const { signal, summaries, limits, silenceMs = SILENCE_MS, turns = TURNS } = options;
  const { delayMs = (count: number) => backOffMs(RECONNECT_BACK_OFF, count, Math.random()) } = options;
  let cursors: WatchCursors = {
    policies: NO_CURSOR,
    violations: NO_CURSOR,
    observations: NO_CURSOR,
    ...options.cursors,
  };
  let failures = 0;
  let pagesFirst = false;
  /**
   * Whether the next Watch call must wait in the queue that limits concurrent attempts to connect. After a call that
   * ended normally, the next call skips the queue. The controller still treats the agent's last report as current in
   * that case, so a long wait would hide changes on the node.
   */
  let needsTurn = true;
  const isOver = (): boolean => signal.aborted;
  while (!isOver()) {
    const endTurn: EndAttempt | undefined = needsTurn ? await turns.take(signal) : undefined;
    needsTurn = false;
    if (isOver()) {
      endTurn?.();
      return;
    }
    let call: ClientReadableStream<Message> | undefined;
    const cancel = (): void => call?.cancel();
    signal.addEventListener('abort', cancel);
    try {
      const request: Writable<WatchRequest> = { ...cursors, ...limits?.() };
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
          // The Watch call was cancelled because the controller took too long to process a report. That can happen for
          // many agents at once. Make the next attempt wait in the connection queue, so that they do not all reconnect
          // at once.
          needsTurn = true;
          waitMs = 0;
          break;
        }
      }
      endTurn?.();
      // The agent regularly ends a watch without an error, so that the client reconnects with its current certificate.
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

/** Yields one report. If the caller takes too long to process the report, cancels the gRPC call and returns true. */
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

/** Returns the positions from which a watch resumes once the given report has been processed. */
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
