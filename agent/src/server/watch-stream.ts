// The agent's side of a watch. It sends a client what has changed after its cursors, one report at a time, and an empty
// report as a heartbeat.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { advance } from '@runtime-enforcer/rpc/agent-watch';
import { fillPage } from '@runtime-enforcer/rpc/page-size';
import type {
  NodeReport,
  NodeState,
  ReportedViolation,
  WatchCursors,
  WatchRequest,
  Cursor,
  ReportedPage,
} from '@runtime-enforcer/rpc/reported';
import type { CumulativeLog } from '../violations/log/cumulative-log.ts';
import { nextTurn } from '../base/event-loop.ts';
import { EntryCredit } from './entry-credit.ts';
import type { PolicyRevisions } from './policy-revisions.ts';
import { createPolicySummarizer } from './policy-summarizer.ts';

/** Interval of empty reports. A client disconnects after three times as long. */
const HEARTBEAT_MS = 30_000;
/** Changes within this time are sent in one report. */
const DEBOUNCE_MS = 250;

/** More changed policies are sent as a summary. A list of few costs no more, and the client need not recognize it. */
const MAX_LISTED = 16;
/** After a summary, more changes tend to follow. The next report waits this many debounce intervals. */
const DEBOUNCES_AFTER_SUMMARY = 4;

/** The longest pause between two reports. */
const MAX_PAUSE_MS = 20;

/** The data of a watch. */
export interface WatchSources {
  readonly node: () => NodeState;
  readonly revisions: PolicyRevisions;
  readonly violations: ReadableLog<ReportedViolation>;
  readonly observations: ReadableLog<NodeObservation>;
  /** Calls the listener when node or policies may have changed. Returns a function that removes the listener. */
  readonly onChange: (listener: () => void) => () => void;
  /** Calls the listener with the credit of each acknowledgement. Returns a function that removes the listener. */
  readonly onCredit: (listener: (reports: number) => void) => () => void;
}

export interface WatchTimings {
  readonly heartbeatMs: number;
  readonly debounceMs: number;
}

/**
 * Sends everything after the cursors, and then all changes, until the signal is aborted. It buffers one report: a slow client
 * gets the latest states later, and not more reports.
 *
 * Rejects with what `send` rejects with.
 */
export async function streamReports(
  sources: WatchSources,
  { summaries, credit: firstCredit, spreadMs = 0, ...start }: WatchRequest,
  send: (report: NodeReport) => Promise<void>,
  signal: AbortSignal,
  { heartbeatMs = HEARTBEAT_MS, debounceMs = DEBOUNCE_MS }: Partial<WatchTimings> = {},
): Promise<void> {
  let changed = Promise.withResolvers<undefined>();
  const wake = (): void => changed.resolve(undefined);
  const pause = (ms: number): Promise<void> => sleep(ms, undefined, { signal }).catch(() => undefined);
  let spreadTimer: NodeJS.Timeout | undefined;
  const wakeLater = (): void => {
    spreadTimer ??= setTimeout(() => {
      spreadTimer = undefined;
      wake();
    }, Math.random() * spreadMs);
  };
  const onEntries = spreadMs > 0 ? wakeLater : wake;
  const stops = [
    sources.violations.onChange(onEntries),
    sources.observations.onChange(onEntries),
    sources.onChange(wake),
  ];
  const credit = firstCredit === undefined ? undefined : new EntryCredit(sources.violations, firstCredit);
  stops.push(
    sources.onCredit((reports) => {
      credit?.grant(reports);
      wake();
    }),
  );
  signal.addEventListener('abort', wake);
  const summarize =
    summaries &&
    createPolicySummarizer(sources.revisions, { ...summaries, takesRevisions: start.withRoles === true });
  let pagesFirst = summaries?.pagesFirst === true;
  let cursors: WatchCursors = start;
  let sentNode = '';
  let heartbeatAt = 0;
  try {
    while (!signal.aborted) {
      await nextTurn();
      const policies = sources.revisions.changedSince(cursors.policies);
      const isLong =
        policies !== undefined &&
        (policies.more || policies.policies.size + policies.removed.length > MAX_LISTED);
      const summary = isLong && !pagesFirst ? await summarize?.() : undefined;
      pagesFirst &&= policies?.more === true;
      const startMs = performance.now();
      const node = sources.node();
      const isNodeChanged = JSON.stringify(node) !== sentNode;
      const report: Writable<NodeReport> = logPages(sources, cursors, credit);
      if (isNodeChanged) report.node = node;
      if (summary !== undefined) report.summary = summary;
      else if (policies !== undefined) report.policies = policies;
      const isEmpty = Object.keys(report).length === 0;
      if (isEmpty && performance.now() < heartbeatAt) {
        const heartbeat = setTimeout(wake, Math.max(0, heartbeatAt - performance.now()));
        await changed.promise;
        clearTimeout(heartbeat);
        changed = Promise.withResolvers();
        await pause(debounceMs);
        continue;
      }
      const sent = send(report);
      const tookMs = performance.now() - startMs;
      await sent;
      const isFirst = sentNode === '';
      if (isNodeChanged) sentNode = JSON.stringify(node);
      cursors = advance(cursors, report);
      heartbeatAt = performance.now() + heartbeatMs;
      // Reports for a client that is far behind take at most half of the event loop's time.
      await pause(Math.min(tookMs, MAX_PAUSE_MS));
      if (summary !== undefined && !isFirst) await pause(DEBOUNCES_AFTER_SUMMARY * debounceMs);
    }
  } finally {
    clearTimeout(spreadTimer);
    for (const stop of stops) stop();
    signal.removeEventListener('abort', wake);
  }
}

function logPages(sources: WatchSources, cursors: WatchCursors, credit?: EntryCredit): NodeReport {
  const allowed = credit?.allows(cursors.violations.sequence) ?? 'all';
  if (allowed === 'none') return {};
  const violations = logPage(sources.violations, cursors.violations, ({ occurrences }) => occurrences);
  const observations =
    allowed === 'all' ? logPage(sources.observations, cursors.observations, ({ count }) => count) : undefined;
  if ([violations, observations].some((page) => page !== undefined && page.entries.length > 0))
    credit?.spend();
  const pages: Writable<NodeReport> = {};
  if (violations) pages.violations = violations;
  if (observations) pages.observations = observations;
  return pages;
}

/** Entries per page: creating and sending a page blocks the event loop for about a millisecond. */
const MAX_ENTRIES = 64;

/** The reading side of a cumulative log. */
export type ReadableLog<T> = Pick<
  CumulativeLog<T>,
  'incarnation' | 'changedSince' | 'unreadSince' | 'acknowledge' | 'onChange'
>;

/**
 * Returns the next page after a cursor; undefined if there is nothing new. A reader with a cursor of another incarnation gets
 * one page marked `resync`, even if it is empty.
 * @param countOf returns the total of a value
 */
function logPage<T>(
  log: ReadableLog<T>,
  cursor: Cursor,
  countOf: (value: T) => number,
): ReportedPage<T> | undefined {
  const { incarnation } = log;
  const resync = cursor.incarnation !== incarnation;
  const found = log.changedSince(resync ? 0 : cursor.sequence, MAX_ENTRIES);
  if (!resync && found.entries.length === 0) return undefined;
  const { page: entries, full } = fillPage(found.entries, ({ sequence, value, previous }) => ({
    sequence,
    value,
    previousCount: previous === undefined ? 0 : countOf(previous.value),
  }));
  const more = found.more || full;
  const sequence = entries.at(-1)?.sequence ?? 0;
  return { cursor: { incarnation, sequence }, resync, entries, more, rejected: 0, rejections: [] };
}

/** Acknowledges a cursor. Returns false, and does nothing, if it is of another incarnation. */
export function acknowledge<T>(log: ReadableLog<T>, cursor: Cursor | undefined): boolean {
  if (cursor?.incarnation !== log.incarnation) return false;
  log.acknowledge(cursor.sequence);
  return true;
}
