// Implements the log in memory from which the controller reads violations and the observations of learning. See
// {@link CumulativeLog} for the protocol by which the controller counts each occurrence exactly once.

/**
 * When a key changes after its entry was read, the old entry is kept until the reader acknowledges it. The log may keep
 * this many such entries, plus one for each key.
 */
const MAX_SUPERSEDED = 10_000;
/** How many removed keys may wait for the reader's acknowledgement. Beyond that, the oldest ones are deleted. */
const MAX_ENDED = 10_000;
/**
 * The number of removed keys may exceed `MAX_ENDED` by this factor before any is deleted, so that the oldest keys are
 * deleted in batches.
 */
const EVICTION_SLACK = 1.125;
/** The minimum number of dropped entries for which the array of entries is compacted. */
const MIN_STALE = 64;

/** The value that one key had at one position in the log. An entry never changes after a reader has received it. */
export interface LogEntry<T> {
  readonly key: string;
  readonly sequence: number;
  readonly value: T;
  /**
   * The last entry of this key that a reader received before this one. The reader counts the difference between them.
   */
  readonly previous: { readonly sequence: number; readonly value: T } | undefined;
}

/**
 * A log of running totals by key, such as the number of occurrences of each violation. Every change gets the next
 * sequence number, and reading deletes nothing.
 * When a key changes after its entry was read, the log adds a new entry that has the old one as `previous`, and keeps
 * the old one until it is acknowledged. A reader that processes each entry once, in order, and adds up the differences
 * therefore counts exactly, even if it has to read entries again after an error.
 */
export interface CumulativeLog<T> {
  /**
   * A random ID of this log, which shows a reader whether its cursor is still valid. A log on disk keeps its ID across
   * restarts.
   */
  readonly incarnation: string;
  /** The sequence number of the latest change, or 0 before the first change. */
  readonly sequence: number;
  /** Sets the new state of a key. `value` is a total, not a difference. */
  put(key: string, value: T): void;
  /**
   * Marks a key as ended. The key is deleted once its last entry is acknowledged, unless `put` is called for it first.
   */
  remove(key: string): void;
  /**
   * Returns up to `limit` entries after `cursor` in order, the cursor for the next call, and whether more are waiting.
   * The log must keep what was read until it is acknowledged. If the reader has left too much unacknowledged, it gets
   * no new entries until it catches up.
   */
  changedSince(
    cursor: number,
    limit: number,
  ): { readonly entries: readonly LogEntry<T>[]; readonly cursor: number; readonly more: boolean };
  /** Yields the entries after `cursor` that no reader has received yet, without marking them as read. */
  unreadSince(cursor: number): Iterable<LogEntry<T>>;
  /** Confirms that the reader has stored everything up to `cursor`. */
  acknowledge(cursor: number): void;
  /** Calls the listener when there are new entries. Returns a function that removes the listener. */
  onChange(listener: () => void): () => void;
}

/**
 * A log entry as it is stored. `ended` is true if its key was removed, and only waits for the reader's acknowledgement.
 */
export interface KeptEntry<T> extends LogEntry<T> {
  readonly ended: boolean;
}

/** The content of a log, as it was read from disk at the start of the agent. */
export interface RecoveredLog<T> {
  readonly incarnation: string;
  /** The position of the log. No entry has a higher sequence number. */
  readonly sequence: number;
  readonly acknowledged: number;
  /** The entries, in the order of their sequence numbers. */
  readonly entries: readonly KeptEntry<T>[];
}

/** A {@link CumulativeLog} with the additional methods that are needed to store it on disk. */
export interface KeptLog<T> extends CumulativeLog<T> {
  readonly acknowledged: number;
  /** The number of keys, and the number of entries, which includes outdated entries that wait for acknowledgement. */
  readonly size: { readonly keys: number; readonly entries: number };
  /** Returns the latest value of a key. */
  get(key: string): T | undefined;
  /** Yields the latest value of each key that has not ended. */
  values(): IterableIterator<[key: string, value: T]>;
  /** Returns all entries, in the order of their sequence numbers. */
  entries(): KeptEntry<T>[];
  /** Makes the entries up to `sequence` visible to readers. Only a log that was created with `held` needs this. */
  release(sequence: number): void;
  /** Deletes up to `count` of the oldest ended keys, even if they are unacknowledged. Returns how many it deleted. */
  forgetEnded(count: number): number;
}

export interface LogOptions<T> {
  readonly incarnation: string;
  readonly recovered?: RecoveredLog<T> | undefined;
  /** If true, readers see an entry only after {@link KeptLog.release}, for example once the entry is safely on disk. */
  readonly held?: boolean;
  /**
   * Called with each new entry, and with the unread entry that it replaces, if any. It must not call the log's methods.
   */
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
  /** False once the entry has been dropped from the log, and only waits to be removed from the array. */
  kept: boolean;
}

/** Creates a log. The time of a change does not depend on the number of entries. */
export function createCumulativeLog<T>(options: LogOptions<T>): KeptLog<T> {
  return new MemoryLog(options);
}

class MemoryLog<T> implements KeptLog<T> {
  readonly incarnation: string;

  readonly #options: LogOptions<T>;
  /** All entries, in the order of their sequence numbers. Dropped entries stay here until the array is compacted. */
  #order: Entry<T>[] = [];
  #droppedInOrder = 0;
  /** The latest entry of each key. */
  readonly #newest = new Map<string, Entry<T>>();
  /** The keys that have ended but are not yet deleted, the oldest first. */
  readonly #endedKeys = new Set<string>();
  /** The number of outdated entries, which are kept only until the reader acknowledges them. */
  #superseded = 0;

  // These four fields are sequence numbers: of the latest change, and of the last entry that readers may read, have
  // read, and have acknowledged.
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
    // Treat all recovered entries as read, because the previous agent may have sent any of them to a reader.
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
    // An entry that was read must be kept until it is acknowledged. If too many are kept already, return no unread
    // entries, so that a reader which never acknowledges cannot make the log grow without limit.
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
    // The acknowledgement may have made room for `changedSince` to return new entries, so wake the readers.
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

/** Returns the index of the first entry whose sequence number is greater than `sequence`, by binary search. */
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
