// Holds the entries that were read from agents until a status has stored them, or they are rejected. Only then may they
// be acknowledged.

import { MAX_INCARNATIONS } from '@runtime-enforcer/api/resources/merge-position';
import type { Cursor, ReportedEntry } from '@runtime-enforcer/rpc/reported';

/** One write takes the entries of further sources up to this number, because merging them holds the event loop. */
const ENTRIES_PER_WRITE = 2_000;

/** Why an entry is rejected: the value of a metric's label. */
export type Rejection =
  | 'OtherNode'
  /** The pod runs on another node, or names another policy. */
  | 'OtherPod'
  /** The pod does not exist and is not known to have existed. */
  | 'UnknownPod'
  /** The policy or proposal does not exist. */
  | 'UnknownObject'
  /** The entry exceeds a limit of `api/`. */
  | 'Malformed'
  /** The API server repeatedly rejects the status. */
  | 'NotStored';

/** `undecided`: the controller's cache may not be current yet. */
export type Validation = 'accepted' | 'undecided' | Rejection;

/** Where entries come from: a node, and the incarnation of its sequence. */
export interface EntrySource {
  readonly nodeName: string;
  readonly incarnation: string;
}

/** An entry that was read from an agent and is not stored in a status yet. */
export interface PendingEntry<T> extends ReportedEntry<T>, EntrySource {
  /** Milliseconds of the monotonic clock. */
  readonly readAtMs: number;
  /** Called when the entry is stored or rejected, so that it can be acknowledged. */
  readonly release: () => void;
}

/** The accepted and the rejected entries of one source. */
export interface ValidatedBatch<T> extends EntrySource {
  readonly entries: PendingEntry<T>[];
  readonly rejected: Map<PendingEntry<T>, Rejection>;
}

/** Whether these batches may have left entries of other sources to a further write. */
export function isFullWrite(batches: readonly ValidatedBatch<unknown>[]): boolean {
  return batches.reduce((sum, batch) => sum + sizeOf(batch), 0) >= ENTRIES_PER_WRITE;
}

function sizeOf({ entries, rejected }: ValidatedBatch<unknown>): number {
  return entries.length + rejected.size;
}

/** Counts and logs rejected entries. `fields` are added to the log line. */
export type ReportRejection = (
  nodeName: string,
  rejection: Rejection,
  entries: number,
  fields: object,
) => void;

/** Pending entries by the object, `namespace/name`, whose status will hold them. */
export interface PendingEntries<T> {
  /** An entry that is read again is kept once, and is released for each read. */
  add(key: string, entry: PendingEntry<T>): void;
  /** Puts a source before all others, for its next write. */
  prefer(key: string, source: EntrySource): void;
  has(key: string): boolean;
  values(key: string): T[];
  /**
   * Validates the sources of one write, which take turns. Each is validated in order, up to the first undecided entry: a
   * status stores only a source's last sequence.
   */
  validate(key: string, validateEntry: (entry: PendingEntry<T>) => Validation): ValidatedBatch<T>[];
  /** Removes the entries of batches after the accepted ones are stored. */
  remove(key: string, batches: readonly ValidatedBatch<T>[]): void;
  /** Rejects the entries that were read before `readBeforeMs`; by default all. */
  rejectAll(key: string, rejection: Rejection, readBeforeMs?: number): void;
  size(): number;
  /** When the oldest entry of this object, or of all, was read; infinity if there is none. */
  oldestMs(key?: string): number;
}

interface SourceQueue<T> extends EntrySource {
  /** By sequence number, in order of arrival. */
  readonly entries: Map<number, PendingEntry<T>>;
  /** The highest is written first; 0 unless the source is preferred. */
  rank: number;
  /** Whether entries were given to a write that has not succeeded. The status may have counted them nevertheless. */
  isUnconfirmed: boolean;
}

/**
 * Returns the logs whose entries the next write may store. A status remembers how far it has counted only for the two
 * latest logs of a node. If the response to a write is lost and a third log then displaces one of those positions, the
 * retry counts the entries of the displaced log again. So a write takes at most two logs of a node, and takes no
 * further log of that node until the write is known to have succeeded.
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
  /** Further reads of a pending entry, after a reconnect. */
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
        // Two readers of one sequence can deliver out of order.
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
  // A node name contains no slash.
  return `${nodeName}/${incarnation}`;
}

/** How far the entries of one sequence are stored without a gap. */
export interface StoredCursor {
  /** Records that an entry, or the end of a page, was read. Returns a function to call when it is stored. */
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
