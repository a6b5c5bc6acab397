// The in-memory log in which the agent keeps violations, or learned programs, until the controller has read and stored
// them. {@link CumulativeLog} explains how the controller counts each occurrence exactly once.

/**
 * The limit on outdated log entries. An entry is outdated if the controller has read it and its count has changed
 * since. The log must keep such an entry until the controller confirms that it has stored the entry. The limit is this
 * number plus the number of keys in the log.
 */
const MAX_SUPERSEDED = 10_000;
/**
 * A key that is removed from the log, such as a violation of an ended container, is kept until the controller has
 * stored its last value. If more keys than this are waiting for that, the oldest ones are deleted anyway.
 */
const MAX_ENDED = 10_000;
/**
 * The log deletes unacknowledged removed keys only when their number exceeds `MAX_ENDED` times this factor. It can then
 * delete many at once, which is faster than deleting them one by one.
 */
const EVICTION_SLACK = 1.125;
/**
 * Entries that are dropped from the log stay in its array at first. The array is rebuilt without them only when there
 * are at least this many.
 */
const MIN_STALE = 64;

/**
 * One entry of the log: the value that a key had at one time, such as the count of one violation. An entry never
 * changes after the controller has read it.
 */
export interface LogEntry<T> {
  readonly key: string;
  readonly sequence: number;
  readonly value: T;
  /**
   * The previous entry with the same key that the controller has read. Values are running totals, so the controller
   * subtracts this value to get the number of new occurrences.
   */
  readonly previous: { readonly sequence: number; readonly value: T } | undefined;
}

/**
 * A log of running totals by key, such as the number of occurrences of each violation. Every `put` gets the next
 * sequence number, and reading deletes nothing.
 * When a key changes after its entry was read, the log adds a new entry that has the old one as `previous`, and keeps
 * the old one until it is acknowledged. A reader that processes each entry once, in order, and adds up the differences
 * therefore counts exactly, even if it has to read entries again after an error. Counts can still be lost if too many
 * removed keys are waiting (see `MAX_ENDED`).
 */
export interface CumulativeLog<T> {
  /**
   * A random ID of this log. If the controller sees a new ID, it knows that the sequence numbers have started again,
   * and that its position in the log is no longer valid. A log on disk keeps its ID when the agent restarts.
   */
  readonly incarnation: string;
  /** The sequence number of the latest change, or 0 before the first change. */
  readonly sequence: number;
  /** Sets the new state of a key. `value` is a total, not a difference. */
  put(key: string, value: T): void;
  /**
   * Marks a key as ended, for example because the container of a violation has exited. The key stays in the log until
   * the controller has acknowledged its last value, unless too many ended keys are waiting (see `MAX_ENDED`). A later
   * `put` of the key cancels the removal.
   */
  remove(key: string): void;
  /**
   * Returns up to `limit` entries whose sequence number is greater than `cursor`, and the cursor for the next call.
   * `more` says whether further entries are waiting.
   *
   * The log keeps the returned entries until `acknowledge` is called, except as described at `MAX_ENDED`. If too many
   * entries are outdated but not yet acknowledged (see `MAX_SUPERSEDED`), this method returns no new ones, so that the
   * log cannot grow without limit.
   */
  changedSince(
    cursor: number,
    limit: number,
  ): { readonly entries: readonly LogEntry<T>[]; readonly cursor: number; readonly more: boolean };
  /**
   * Yields the entries after the sequence number `cursor` that `changedSince` has not returned yet. Unlike
   * `changedSince`, it does not mark them as read.
   */
  unreadSince(cursor: number): Iterable<LogEntry<T>>;
  /** Confirms that the reader has stored everything up to `cursor`. */
  acknowledge(cursor: number): void;
  /**
   * Calls the listener when there may be new entries to read, which includes after an acknowledgement. Returns a
   * function that removes the listener.
   */
  onChange(listener: () => void): () => void;
}

/**
 * A log entry as it is saved on disk. `ended` is true if `remove` was called for its key. The entry is then kept only
 * until the controller confirms that it has stored the entry.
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

export interface LogOptions<T> {
  readonly incarnation: string;
  readonly recovered?: RecoveredLog<T> | undefined;
  /**
   * If true, a new entry is hidden from the controller until {@link KeptLog.release} is called. That allows the entry
   * to be written to disk first.
   */
  readonly held?: boolean;
  /**
   * Called with each new log entry. If the previous entry with the same key was never read, the new entry replaces it,
   * and `replaced` is that previous entry. The callback must not call the log's methods.
   */
  readonly onEntry?: (entry: LogEntry<T>, replaced: LogEntry<T> | undefined) => void;
  readonly onEnded?: (key: string) => void;
  readonly onAcknowledged?: (cursor: number) => void;
  /**
   * Called when too many removed keys were waiting for the controller to store their last values, so that the log
   * deleted `count` of them.
   */
  readonly onForgotten?: (count: number) => void;
  /** Called when a key is deleted. */
  readonly onDeleted?: () => void;
  readonly maxSuperseded?: number;
  readonly maxEnded?: number;
}

interface Entry<T> extends LogEntry<T> {
  ended: boolean;
  /** Whether the entry is still part of the log. A dropped entry stays in the array `#order` until that is rebuilt. */
  kept: boolean;
}

/**
 * A {@link CumulativeLog} in memory, with the additional methods that are needed to store it on disk. Updating a key
 * does not get slower as the log grows.
 */
export class KeptLog<T> implements CumulativeLog<T> {
  readonly incarnation: string;

  readonly #options: LogOptions<T>;
  /**
   * All log entries, sorted by sequence number. It also contains dropped entries, whose `kept` is false, until the
   * array is rebuilt.
   */
  #order: Entry<T>[] = [];
  #droppedInOrder = 0;
  /** The latest entry of each key. */
  readonly #newest = new Map<string, Entry<T>>();
  /** The keys for which `remove` was called, oldest first. They are deleted once the controller has stored them. */
  readonly #endedKeys = new Set<string>();
  /** The number of entries whose key has a newer entry. They are kept until the controller has acknowledged them. */
  #superseded = 0;

  // The next four fields are sequence numbers. `#sequence` is that of the latest change. The controller may read the
  // entries up to `#released`, has read them up to `#lastRead`, and has stored them up to `#acknowledged`.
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
    // Before the restart, the agent may have sent any of the entries on disk to the controller. An entry that was sent
    // must be kept until it is acknowledged, so all of them are treated as read.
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

  /**
   * The number of keys and the number of entries in the log. One key can have several entries, because its earlier
   * values are kept until the controller has acknowledged them.
   */
  get size(): { readonly keys: number; readonly entries: number } {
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
      // Too many removed keys are waiting for the controller. Many are deleted at once, because finding the oldest key
      // is too slow to do for each removal.
      const forgotten = this.forgetEnded(this.#endedKeys.size - maxEnded);
      onForgotten?.(forgotten);
    }
  }

  changedSince(cursor: number, limit: number): ReturnType<CumulativeLog<T>['changedSince']> {
    const { maxSuperseded = MAX_SUPERSEDED } = this.#options;
    // Each entry that the controller has read must be kept until the controller acknowledges it. If too many are kept
    // already, no unread entries are returned. Otherwise a controller that never acknowledges would make the log grow
    // without limit.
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
    // `changedSince` returns no new entries while too many are unacknowledged. That may no longer be the case, so the
    // listeners are told to read again.
    this.#notify();
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Returns the latest value of a key. */
  get(key: string): T | undefined {
    return this.#newest.get(key)?.value;
  }

  /** Yields the latest value of each key that has not ended. */
  *values(): IterableIterator<[key: string, value: T]> {
    for (const [key, entry] of this.#newest) if (!entry.ended) yield [key, entry.value];
  }

  /** Returns all entries, in the order of their sequence numbers. */
  entries(): KeptEntry<T>[] {
    return this.#order.filter(({ kept }) => kept);
  }

  /**
   * Lets the controller read the entries up to this sequence number. If the log was created with the option `held`, new
   * entries stay hidden until this method is called.
   */
  release(sequence: number): void {
    if (sequence <= this.#released) return;
    this.#released = Math.min(sequence, this.#sequence);
    this.#notify();
  }

  /**
   * Deletes up to `count` keys for which `remove` was called, oldest first, even if the controller has not stored their
   * last values yet. Returns the number of deleted keys.
   */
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
