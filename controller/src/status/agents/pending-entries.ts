// Holds the violations and learned programs that were read from agents, called entries here, until they are written to
// a status or rejected. Only then does the controller acknowledge an entry to its agent, which can then delete it.
//
// An agent numbers the entries of a log in sequence. A log has a random ID, its incarnation, which changes whenever the
// numbering starts again. A node and an incarnation together are called a source.

import { MAX_INCARNATIONS } from '@runtime-enforcer/api/resources/merge-position';
import type { Cursor, ReportedEntry } from '@runtime-enforcer/rpc/reported';

/**
 * Limits the work of one status update, because merging reports into a status blocks the event loop. Once an update has
 * this many violations or learned programs, the reports of the remaining nodes wait for the next update.
 */
const ENTRIES_PER_WRITE = 2_000;

/**
 * Why the controller discards a violation or a learned program that an agent has reported. The values appear in the
 * `reason` label of a metric.
 */
export type Rejection =
  | 'OtherNode'
  /** The reported pod runs on a different node than the reporting agent, or its label names a different policy. */
  | 'OtherPod'
  /** The pod does not exist and is not known to have existed. */
  | 'UnknownPod'
  /** The policy or proposal does not exist, or the report is about a deleted one that had the same name. */
  | 'UnknownObject'
  /** The report is invalid, for example because a field exceeds its size limit. */
  | 'Malformed'
  /** The API server keeps refusing the status in which the report would be stored. */
  | 'NotStored';

/**
 * The result of validating an agent's report. `undecided` means that the controller's cache may be out of date, so the
 * report is validated again later.
 */
export type Validation = 'accepted' | 'undecided' | Rejection;

/**
 * Identifies the agent's log from which a report was read. `incarnation` is the log's random ID, which changes whenever
 * the agent starts numbering its reports again.
 */
export interface EntrySource {
  readonly nodeName: string;
  readonly incarnation: string;
}

/** A violation or a learned program that an agent has reported, and that is not yet written to a status. */
export interface PendingEntry<T> extends ReportedEntry<T>, EntrySource {
  /** The `performance.now()` time at which the controller read the entry. */
  readonly readAtMs: number;
  /**
   * Call this when the report has been written to a status, or discarded. The controller then tells the agent that it
   * may delete the report from its log.
   */
  readonly release: () => void;
}

/**
 * The violations or learned programs from one agent that one status update handles. `entries` were accepted and go into
 * the status, and `rejected` are discarded.
 */
export interface ValidatedBatch<T> extends EntrySource {
  readonly entries: PendingEntry<T>[];
  readonly rejected: Map<PendingEntry<T>, Rejection>;
}

/**
 * Returns whether a status update has reached its limit of violations or learned programs. If so, the reports of some
 * nodes may still be waiting for the next update.
 */
export function isFullWrite(batches: readonly ValidatedBatch<unknown>[]): boolean {
  return batches.reduce((sum, batch) => sum + sizeOf(batch), 0) >= ENTRIES_PER_WRITE;
}

function sizeOf({ entries, rejected }: ValidatedBatch<unknown>): number {
  return entries.length + rejected.size;
}

/**
 * Counts and logs the violations or learned programs that the controller has discarded from an agent's reports.
 * `fields` are added to the log line.
 */
export type ReportRejection = (
  nodeName: string,
  rejection: Rejection,
  entries: number,
  fields: object,
) => void;

/**
 * The reported violations or learned programs that wait to be written to a status. In each method, `key` is the
 * `namespace/name` of the policy or proposal to which they belong.
 */
export interface PendingEntries<T> {
  /**
   * Adds a reported violation or learned program. After a reconnect, the agent can send the same report again. The
   * duplicate is not added, but its `release` is called together with that of the original.
   */
  add(key: string, entry: PendingEntry<T>): void;
  /** Gives priority to one agent's reports, so that the next status update of this policy or proposal includes them. */
  prefer(key: string, source: EntrySource): void;
  has(key: string): boolean;
  values(key: string): T[];
  /**
   * Selects and validates the reports for the next status update. Each agent's reports are validated in order, up to
   * the first whose result is `undecided`. Later reports must wait for that one. The status remembers only the highest
   * sequence number that it has counted, so a skipped report would never be counted.
   */
  validate(key: string, validateEntry: (entry: PendingEntry<T>) => Validation): ValidatedBatch<T>[];
  /** Removes the reports in `batches` after the status was written. The rejected ones are counted and logged. */
  remove(key: string, batches: readonly ValidatedBatch<T>[]): void;
  /**
   * Discards the waiting reports for one policy or proposal. If `readBeforeMs` is given, only the reports that were
   * read before that time are discarded.
   */
  rejectAll(key: string, rejection: Rejection, readBeforeMs?: number): void;
  size(): number;
  /**
   * Returns the `performance.now()` time at which the oldest waiting report was read, or `Infinity` if none is waiting.
   * If `key` is given, only the reports for that policy or proposal are considered.
   */
  oldestMs(key?: string): number;
}

interface SourceQueue<T> extends EntrySource {
  /** The reports that wait to be written to the status, by sequence number and in the order of their arrival. */
  readonly entries: Map<number, PendingEntry<T>>;
  /**
   * The priority of this agent's reports in the next status update. The highest rank goes first. `prefer` raises the
   * rank from 0, and the rank returns to 0 when reports of this queue are written or discarded.
   */
  rank: number;
  /**
   * Whether some of these reports were selected for a status update that is not known to have succeeded. The status may
   * already include them, for example if only the API server's response was lost.
   */
  isUnconfirmed: boolean;
}

/**
 * Returns the queues of reports that may go into the next status update. There is one queue for each log of an agent,
 * and a node has several logs if its agent has started a new one.
 *
 * To count no report twice, a status remembers the last counted sequence number, but only for the two latest logs of
 * each node. If the response to an update were lost and the retry added a third log, the oldest log would be counted
 * again. So an update takes at most two logs of a node, and further logs wait until the update is known to have
 * succeeded.
 */
function selectWritable<T>(queues: readonly SourceQueue<T>[]): SourceQueue<T>[] {
  const writable = new Set<SourceQueue<T>>();
  for (const ofNode of Map.groupBy(queues, ({ nodeName }) => nodeName).values()) {
    const unconfirmed = ofNode.filter(({ isUnconfirmed }) => isUnconfirmed);
    const selected = unconfirmed.length > 0 ? unconfirmed : ofNode.slice(0, MAX_INCARNATIONS);
    for (const queue of selected) writable.add(queue);
  }
  return queues.filter((queue) => writable.has(queue));
}

export function createPendingEntries<T>(onRejected: ReportRejection): PendingEntries<T> {
  const byKey = new Map<string, Map<string, SourceQueue<T>>>();
  /**
   * After a reconnect, an agent can send a waiting report again. This map has the `release` functions of such
   * duplicates, which are called when the original report is released.
   */
  const duplicates = new Map<PendingEntry<T>, (() => void)[]>();
  let size = 0;
  let lastRank = 0;
  const queuesOf = (key: string): SourceQueue<T>[] => [...(byKey.get(key)?.values() ?? [])];

  function release(key: string, source: EntrySource, released: readonly PendingEntry<T>[]): void {
    const queues = byKey.get(key);
    const queue = queues?.get(toSourceKey(source));
    if (queues === undefined || queue === undefined || released.length === 0) return;
    const { entries } = queue;
    for (const { sequence } of released) {
      const entry = entries.get(sequence);
      if (entry === undefined) continue;
      entries.delete(sequence);
      size--;
      entry.release();
      for (const releaseDuplicate of duplicates.get(entry) ?? []) releaseDuplicate();
      duplicates.delete(entry);
    }
    queue.rank = 0;
    queue.isUnconfirmed = false;
    queues.delete(toSourceKey(source));
    if (entries.size > 0) queues.set(toSourceKey(source), queue);
    if (queues.size === 0) byKey.delete(key);
  }

  return {
    add(key, entry) {
      const { nodeName, incarnation, sequence } = entry;
      const source = toSourceKey(entry);
      const queues = byKey.get(key) ?? new Map<string, SourceQueue<T>>();
      const queue: SourceQueue<T> = queues.get(source) ?? {
        nodeName,
        incarnation,
        entries: new Map(),
        rank: 0,
        isUnconfirmed: false,
      };
      byKey.set(key, queues.set(source, queue));
      const first = queue.entries.get(sequence);
      if (first === undefined) {
        queue.entries.set(sequence, entry);
        size++;
      } else if (duplicates.has(first)) duplicates.get(first)?.push(entry.release);
      else duplicates.set(first, [entry.release]);
    },
    prefer(key, source) {
      const queue = byKey.get(key)?.get(toSourceKey(source));
      if (queue !== undefined) queue.rank = ++lastRank;
    },
    has: (key) => byKey.has(key),
    values: (key) =>
      queuesOf(key).flatMap(({ entries }) => Array.from(entries.values(), ({ value }) => value)),
    validate(key, validateEntry) {
      const batches: ValidatedBatch<T>[] = [];
      let taken = 0;
      const queues = queuesOf(key).sort((one, other) => other.rank - one.rank);
      for (const queue of selectWritable(queues)) {
        const { nodeName, incarnation, entries } = queue;
        if (taken >= ENTRIES_PER_WRITE) break;
        const batch: ValidatedBatch<T> = { nodeName, incarnation, entries: [], rejected: new Map() };
        // The entries are sorted, because two connections that read the same log can deliver them out of order.
        for (const entry of [...entries.values()].sort((one, other) => one.sequence - other.sequence)) {
          const result = validateEntry(entry);
          if (result === 'undecided') break;
          if (result === 'accepted') batch.entries.push(entry);
          else batch.rejected.set(entry, result);
        }
        if (batch.entries.length > 0) queue.isUnconfirmed = true;
        batches.push(batch);
        taken += sizeOf(batch);
      }
      return batches;
    },
    remove(key, batches) {
      for (const batch of batches) {
        for (const [{ sequence }, rejection] of batch.rejected) {
          onRejected(batch.nodeName, rejection, 1, { object: key, sequence });
        }
        release(key, batch, [...batch.entries, ...batch.rejected.keys()]);
      }
    },
    rejectAll(key, rejection, readBeforeMs = Infinity) {
      for (const queue of queuesOf(key)) {
        const entries = [...queue.entries.values()].filter(({ readAtMs }) => readAtMs < readBeforeMs);
        if (entries.length > 0) onRejected(queue.nodeName, rejection, entries.length, { object: key });
        release(key, queue, entries);
      }
    },
    size: () => size,
    oldestMs: (key) =>
      (key === undefined ? [...byKey.keys()] : [key])
        .flatMap(queuesOf)
        .reduce((oldest, { entries: [first] }) => Math.min(oldest, first?.[1].readAtMs ?? oldest), Infinity),
  };
}

function toSourceKey({ nodeName, incarnation }: EntrySource): string {
  // The key is unambiguous, because a node's name cannot contain a slash.
  return `${nodeName}/${incarnation}`;
}

/**
 * Tracks up to which sequence number an agent's log is stored without a gap, and may therefore be acknowledged. For
 * example, if the entries 1, 2 and 4 are stored but 3 is not, `cursor` is at 2.
 */
export interface StoredCursor {
  /** Notes that the log was read up to `sequence`. Returns a function to call when that entry is stored. */
  read(sequence: number): () => void;
  readonly cursor: Cursor;
}

export function createStoredCursor(incarnation: string): StoredCursor {
  const positions: { readonly sequence: number; isStored: boolean }[] = [];
  let first = 0;
  let stored = 0;
  return {
    read(sequence) {
      const position = { sequence, isStored: false };
      positions.push(position);
      return () => {
        if (position.isStored) return;
        position.isStored = true;
        for (let next = positions[first]; next?.isStored === true; next = positions[first]) {
          stored = Math.max(stored, next.sequence);
          first++;
        }
        if (first * 2 > positions.length) {
          positions.splice(0, first);
          first = 0;
        }
      };
    },
    get cursor() {
      return { incarnation, sequence: stored };
    },
  };
}
