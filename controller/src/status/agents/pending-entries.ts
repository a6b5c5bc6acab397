// Holds the violations and observations that were read from agents, called entries here, until a status has stored them
// or they are rejected. Only then may an entry be acknowledged to its agent, which can then delete it.
//
// An agent numbers the entries of a log in sequence. A log has a random ID, its incarnation, which changes whenever the
// numbering starts again. A node and an incarnation together are called a source.

import { MAX_INCARNATIONS } from '@runtime-enforcer/api/resources/merge-position';
import type { Cursor, ReportedEntry } from '@runtime-enforcer/rpc/reported';

/**
 * Once a status update contains this many violations or observations, those of further nodes are left for the next
 * update, because merging them into the status blocks the event loop.
 */
const ENTRIES_PER_WRITE = 2_000;

/** Why a reported violation or observation is discarded. The values appear in the `reason` label of a metric. */
export type Rejection =
  | 'OtherNode'
  /** The pod runs on another node than the one that reports it, or names another policy. */
  | 'OtherPod'
  /** The pod does not exist and is not known to have existed. */
  | 'UnknownPod'
  /** The policy or proposal does not exist. */
  | 'UnknownObject'
  /** The report is invalid, for example because a field exceeds its size limit. */
  | 'Malformed'
  /** The API server keeps refusing the status in which the report would be stored. */
  | 'NotStored';

/** The result of validating a report. `undecided` means that the controller's cache may be behind, so it must wait. */
export type Validation = 'accepted' | 'undecided' | Rejection;

/** Identifies one log of an agent: the node, and an ID that changes whenever the log's numbering starts again. */
export interface EntrySource {
  readonly nodeName: string;
  readonly incarnation: string;
}

/** A violation or an observation that was read from an agent, and is not stored in a status yet. */
export interface PendingEntry<T> extends ReportedEntry<T>, EntrySource {
  /** The `performance.now()` time at which the controller read the entry. */
  readonly readAtMs: number;
  /** Must be called when the entry is stored or rejected, so that it can be acknowledged to the agent. */
  readonly release: () => void;
}

/**
 * The violations or observations from one agent's log that go into one write, split into accepted and rejected ones.
 */
export interface ValidatedBatch<T> extends EntrySource {
  readonly entries: PendingEntry<T>[];
  readonly rejected: Map<PendingEntry<T>, Rejection>;
}

/**
 * Returns whether a status update has as many violations or observations as it may take. Those of other nodes may then
 * have been left for the next update.
 */
export function isFullWrite(batches: readonly ValidatedBatch<unknown>[]): boolean {
  return batches.reduce((sum, batch) => sum + sizeOf(batch), 0) >= ENTRIES_PER_WRITE;
}

function sizeOf({ entries, rejected }: ValidatedBatch<unknown>): number {
  return entries.length + rejected.size;
}

/** Counts and logs violations or observations that were discarded. `fields` are added to the log line. */
export type ReportRejection = (
  nodeName: string,
  rejection: Rejection,
  entries: number,
  fields: object,
) => void;

/**
 * The violations or observations that wait to be stored. Each `key` is the `namespace/name` of a policy or a proposal.
 */
export interface PendingEntries<T> {
  /**
   * Adds an entry. If it is read again after a reconnect, it is kept once, but the `release` of both reads is called.
   */
  add(key: string, entry: PendingEntry<T>): void;
  /**
   * Moves the entries from one agent's log to the front, so that the next status update of the object includes them.
   */
  prefer(key: string, source: EntrySource): void;
  has(key: string): boolean;
  values(key: string): T[];
  /**
   * Selects and validates the entries for the next status update. Each agent's log is validated in order, and only up
   * to the first entry whose result is `undecided`. The status remembers only the highest sequence number that it has
   * counted, so an entry that was skipped would be lost.
   */
  validate(key: string, validateEntry: (entry: PendingEntry<T>) => Validation): ValidatedBatch<T>[];
  /** Removes the entries of `batches` after a successful write, and reports the rejected ones. */
  remove(key: string, batches: readonly ValidatedBatch<T>[]): void;
  /** Discards the entries of an object that were read before `readBeforeMs`, or all of them if no time is given. */
  rejectAll(key: string, rejection: Rejection, readBeforeMs?: number): void;
  size(): number;
  /** Returns when the oldest entry of one object, or of all objects, was read. Returns `Infinity` if there is none. */
  oldestMs(key?: string): number;
}

interface SourceQueue<T> extends EntrySource {
  /** The pending entries by their sequence number, in the order in which they arrived. */
  readonly entries: Map<number, PendingEntry<T>>;
  /** The priority of this log in the next write, where the highest goes first. It is 0 unless `prefer` was called. */
  rank: number;
  /**
   * Whether entries of this log were part of a status update that is not known to have succeeded. The status may have
   * counted them nevertheless, for example if only the response was lost.
   */
  isUnconfirmed: boolean;
}

/**
 * Returns the agents' logs whose entries may go into the next status update. To avoid counting an entry twice, a status
 * remembers the last sequence number that it has counted, but only for the two latest logs of each node. If the
 * response to an update were lost and the retry added a third log, the oldest log would be counted again. So an update
 * takes at most two logs of a node, and no further log of that node until it is known to have succeeded.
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
  /** The `release` functions of entries that were read again after a reconnect, by the entry that was read first. */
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
