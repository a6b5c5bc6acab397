// The log in memory from which the controller reads violations and observations. `CumulativeLog` describes the protocol
// by which a reader counts each occurrence exactly once.

/** Superseded entries that are kept until they are acknowledged, in addition to one per key. */
const MAX_SUPERSEDED = 10_000;
/** Ended entries that are kept until they are acknowledged. */
const MAX_ENDED = 10_000;
/** The limit may be exceeded by this factor before the oldest entries are deleted. */
const EVICTION_SLACK = 1.125;
/** With fewer deleted entries the order is not compacted. */
const MIN_STALE = 64;

/** A state of a key. It never changes after it was read. */
export interface LogEntry<T> {
  readonly key: string;
  readonly sequence: number;
  readonly value: T;
  /** The previous entry of this key that was read. The difference to it is new. */
  readonly previous: { readonly sequence: number; readonly value: T } | undefined;
}

/**
 * Cumulative states by key, each with the sequence number of its last change. Reading deletes nothing.
 *
 * An entry that was read does not change. When its key changes again, the new state is another entry with the read one as
 * `previous`. The read one is kept until it is acknowledged. A reader that processes each entry once, in order, and adds up the
 * differences counts exactly, also if it reads entries again after an error. The last entry of each key is its latest state.
 */
export interface CumulativeLog<T> {
  /** A random id of the sequence. A log on disk keeps it across restarts. */
  readonly incarnation: string;
  /** Number of the latest change; 0 before the first one. */
  readonly sequence: number;
  /** Sets the new state of a key. `value` is a total, not a difference. */
  put(key: string, value: T): void;
  /** Ends a key: it is deleted when its last entry is acknowledged, unless `put` follows. */
  remove(key: string): void;
  /**
   * Returns at most `limit` entries after `cursor`, in order, the cursor to continue from, and whether there are more. A reader
   * that does not acknowledge for a long time gets no new entries until it does.
   */
  changedSince(
    cursor: number,
    limit: number,
  ): { readonly entries: readonly LogEntry<T>[]; readonly cursor: number; readonly more: boolean };
  /** The entries after `cursor` that no reader has read, in order. They stay unread. */
  unreadSince(cursor: number): Iterable<LogEntry<T>>;
  /** Confirms that the reader has stored everything up to `cursor`. */
  acknowledge(cursor: number): void;
  /** Calls the listener when there are new entries. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
}

/** An entry and whether its key has ended. */
export interface KeptEntry<T> extends LogEntry<T> {
  readonly ended: boolean;
}

/** A log that was read from disk. */
export interface RecoveredLog<T> {
  readonly incarnation: string;
  /** At least the sequence number of every entry. */
  readonly sequence: number;
  readonly acknowledged: number;
  /** By sequence. */
  readonly entries: readonly KeptEntry<T>[];
}

/** A log with the functions to store it. */
export interface KeptLog<T> extends CumulativeLog<T> {
  readonly acknowledged: number;
  /** Number of keys, and of entries including superseded ones. */
  readonly size: { readonly keys: number; readonly entries: number };
  /** The latest state of a key. */
  get(key: string): T | undefined;
  /** The latest state of each key that has not ended. */
  values(): IterableIterator<[key: string, value: T]>;
  /** Every entry, by sequence. */
  entries(): KeptEntry<T>[];
  /** Lets readers read entries up to `sequence`, if the log was created with `held`. */
  release(sequence: number): void;
  /** Deletes the oldest `count` ended entries, acknowledged or not. Returns their number. */
  forgetEnded(count: number): number;
}

export interface LogOptions<T> {
  readonly incarnation: string;
  readonly recovered?: RecoveredLog<T> | undefined;
  /** Readers get entries only after `release`. */
  readonly held?: boolean;
  /** Called with each new entry and the unread one that it replaces. Must not call the log. */
  readonly onEntry?: (entry: LogEntry<T>, replaced: LogEntry<T> | undefined) => void;
  readonly onEnded?: (key: string) => void;
  readonly onAcknowledged?: (cursor: number) => void;
  /** Called with the number of ended entries that were deleted without an acknowledgement. */
  readonly onForgotten?: (count: number) => void;
  /** Called when a key is deleted. */
  readonly onDeleted?: () => void;
  readonly maxSuperseded?: number;
  readonly maxEnded?: number;
}

interface Entry<T> extends LogEntry<T> {
  ended: boolean;
  /** Whether the entry is the latest of its key, or superseded and not acknowledged. */
  kept: boolean;
}

/** Creates a log. The time of a change does not depend on the number of entries. */
export function createCumulativeLog<T>(options: LogOptions<T>): KeptLog<T> {
  return new MemoryLog(options);
}

class MemoryLog<T> implements KeptLog<T> {
  readonly incarnation: string;

  readonly #options: LogOptions<T>;
  /** Ordered by sequence. Dropped entries stay in it until it is compacted. */
  #order: Entry<T>[] = [];
  #droppedInOrder = 0;
  /** The latest entry of each key. */
  readonly #newest = new Map<string, Entry<T>>();
  /** Oldest first. */
  readonly #endedKeys = new Set<string>();
  /** The number of entries that are kept only until they are acknowledged. */
  #superseded = 0;

  // Positions in the sequence: the latest change, and how far readers may read, have read and have acknowledged.
  #sequence: number;
  #released: number;
  #lastRead: number;
  #acknowledged: number;

  readonly #listeners = new Set<() => void>();
  #isNotifying = false;

  constructor(options: LogOptions<T>) {
    const { recovered } = options;
    this.#options = options;
    this.incarnation = (recovered ?? options).incarnation;
    this.#sequence = recovered?.sequence ?? 0;
    this.#released = this.#sequence;
    // The previous agent may have sent any entry to a reader.
    this.#lastRead = this.#sequence;
    this.#acknowledged = recovered?.acknowledged ?? 0;
    for (const { key, value, previous, sequence, ended } of recovered?.entries ?? []) {
      if (this.#newest.has(key)) this.#superseded++;
      this.#append({ key, sequence, value, previous, ended, kept: true });
    }
    for (const [key, entry] of this.#newest) if (entry.ended) this.#endedKeys.add(key);
  }

  get sequence(): number {
    return this.#sequence;
  }

  get acknowledged(): number {
    return this.#acknowledged;
  }

  get size(): KeptLog<T>['size'] {
    return { keys: this.#newest.size, entries: this.#order.length - this.#droppedInOrder };
  }

  put(key: string, value: T): void {
    const known = this.#newest.get(key);
    const isRead = known !== undefined && known.sequence <= this.#lastRead;
    const previous = isRead ? { sequence: known.sequence, value: known.value } : known?.previous;
    this.#sequence++;
    const entry: Entry<T> = { key, sequence: this.#sequence, value, previous, ended: false, kept: true };
    if (known?.ended === true) this.#endedKeys.delete(key);
    if (isRead && known.sequence > this.#acknowledged) this.#superseded++;
    else if (known !== undefined) this.#drop(known);
    this.#append(entry);
    this.#options.onEntry?.(entry, isRead ? undefined : known);
    if (this.#options.held !== true) this.release(this.#sequence);
  }

  remove(key: string): void {
    const { onEnded, onForgotten, maxEnded = MAX_ENDED } = this.#options;
    const entry = this.#newest.get(key);
    if (entry === undefined || entry.ended) return;
    entry.ended = true;
    this.#endedKeys.add(key);
    onEnded?.(key);
    if (entry.sequence <= this.#acknowledged) {
      this.#forget(entry);
    } else if (this.#endedKeys.size > maxEnded * EVICTION_SLACK) {
      // Several entries are deleted at once, because finding the oldest one takes time.
      const forgotten = this.forgetEnded(this.#endedKeys.size - maxEnded);
      onForgotten?.(forgotten);
    }
  }

  changedSince(cursor: number, limit: number): ReturnType<KeptLog<T>['changedSince']> {
    const { maxSuperseded = MAX_SUPERSEDED } = this.#options;
    // Unread entries are returned only while there is room for their next state.
    const hasRoom = this.#superseded < maxSuperseded + this.#newest.size;
    const end = hasRoom ? Math.max(this.#released, this.#lastRead) : this.#lastRead;
    const entries: LogEntry<T>[] = [];
    let last = Number.isFinite(cursor) ? Math.max(cursor, 0) : 0;
    let more = false;
    for (let index = firstAfter(this.#order, last); index < this.#order.length; index++) {
      const entry = this.#order[index];
      if (entry === undefined || entry.sequence > end) break;
      if (!entry.kept) continue;
      if (entries.length >= limit) {
        more = true;
        break;
      }
      entries.push(entry);
      last = entry.sequence;
    }
    if (entries.length > 0) this.#lastRead = Math.max(this.#lastRead, last);
    return { entries, cursor: last, more };
  }

  *unreadSince(cursor: number): Iterable<LogEntry<T>> {
    const order = this.#order;
    for (let index = firstAfter(order, Math.max(cursor, this.#lastRead)); index < order.length; index++) {
      const entry = order[index];
      if (entry === undefined || entry.sequence > this.#released) return;
      if (entry.kept) yield entry;
    }
  }

  acknowledge(cursor: number): void {
    const upTo = Math.min(Math.floor(cursor), this.#lastRead);
    if (!(upTo > this.#acknowledged)) return;
    const begin = firstAfter(this.#order, this.#acknowledged);
    this.#acknowledged = upTo;
    const confirmed = this.#order.slice(begin, firstAfter(this.#order, upTo));
    for (const entry of confirmed) {
      if (!entry.kept) continue;
      if (this.#newest.get(entry.key) !== entry) {
        this.#superseded--;
        this.#drop(entry);
      } else if (entry.ended) {
        this.#forget(entry);
      }
    }
    this.#options.onAcknowledged?.(upTo);
    // A reader may be waiting for this.
    this.#notify();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  get(key: string): T | undefined {
    return this.#newest.get(key)?.value;
  }

  *values(): IterableIterator<[key: string, value: T]> {
    for (const [key, entry] of this.#newest) if (!entry.ended) yield [key, entry.value];
  }

  entries(): KeptEntry<T>[] {
    return this.#order.filter(({ kept }) => kept);
  }

  release(sequence: number): void {
    if (sequence <= this.#released) return;
    this.#released = Math.min(sequence, this.#sequence);
    this.#notify();
  }

  forgetEnded(count: number): number {
    let forgotten = 0;
    for (const key of this.#endedKeys) {
      if (forgotten >= count) break;
      const entry = this.#newest.get(key);
      if (entry !== undefined) this.#forget(entry);
      forgotten++;
    }
    return forgotten;
  }

  #append(entry: Entry<T>): void {
    this.#order.push(entry);
    this.#newest.set(entry.key, entry);
  }

  #drop(entry: Entry<T>): void {
    entry.kept = false;
    this.#droppedInOrder++;
    if (this.#droppedInOrder < MIN_STALE || this.#droppedInOrder * 2 < this.#order.length) return;
    this.#order = this.#order.filter(({ kept }) => kept);
    this.#droppedInOrder = 0;
  }

  /** Deletes an ended key. */
  #forget(entry: Entry<T>): void {
    this.#endedKeys.delete(entry.key);
    this.#newest.delete(entry.key);
    this.#drop(entry);
    this.#options.onDeleted?.();
  }

  #notify(): void {
    if (this.#isNotifying) return;
    this.#isNotifying = true;
    queueMicrotask(() => {
      this.#isNotifying = false;
      for (const listener of this.#listeners) listener();
    });
  }
}

/** Index of the first entry whose sequence is greater. */
function firstAfter(order: readonly { readonly sequence: number }[], sequence: number): number {
  let low = 0;
  let high = order.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const entry = order[middle];
    if (entry !== undefined && entry.sequence <= sequence) low = middle + 1;
    else high = middle;
  }
  return low;
}
