// Stores the violation log in a directory, as numbered files of JSON lines (see log-segment.ts).
// - Changes are written at once, and synced to disk about once a second. Readers get an entry only after the sync, so a
//   crash loses only entries that no reader has seen.
// - The log's ID and sequence numbers continue from one agent to the next, so no entry is counted twice.
// - If writing fails, readers are served from memory, and the changes are written once the disk works again. If the
//   agent crashes before that, the next agent can send the same occurrences again.
// - When the files reach two thirds of `maxBytes`, they are replaced by a snapshot of at most one third. Entries that
//   do not fit, starting with the oldest ended ones, stay only in memory and are counted.
// - An entry can contain a program's arguments, which should not stay on disk. So a snapshot is also written some hours
//   after a key was deleted, or at the next start.

import { randomUUID } from 'node:crypto';
import { mkdir, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { CommandError } from '../../base/command-error.ts';
import { endsWithin, nextTurn } from '../../base/event-loop.ts';
import type { AgentCounters } from '../../base/metrics.ts';
import { problemOf } from '../../base/bounded-file.ts';
import { type LogEntry, KeptLog } from './cumulative-log.ts';
import { recoverLog, type Recovery, type Segment } from './log-recovery.ts';
import {
  acknowledgedLine,
  endedLine,
  entryLine,
  headerLine,
  SEGMENT_VERSION,
  segmentName,
  snapshotTexts,
} from './log-segment.ts';

/**
 * The limit on the size of all files of the log together, including a snapshot that is being written. The size is
 * checked before each write, so the files can exceed the limit by the size of one write.
 */
const MAX_LOG_BYTES = 128 * 1024 * 1024;
/**
 * The usual minimum time between two calls of `fdatasync`. A `flush`, a snapshot and the change to a new file sync
 * without waiting.
 */
const SYNC_MS = 1_000;
const RETRY_MS = 1_000;
/**
 * How long a violation may stay in the files after it was deleted from the log. It is not removed from the files at
 * once, because that requires rewriting the whole log.
 */
const PURGE_MS = 6 * 3_600_000;
/** The maximum number of changes that are written in one call. */
const CHUNK_LINES = 512;
/** If the log has more files than this, they are merged into one. A restarted agent begins a new file. */
const MAX_SEGMENTS = 64;
/**
 * Limits the changes that wait in memory to be appended to the log file, for example while the disk is full. The limit
 * is this number plus the number of entries in the log. Beyond it, the waiting changes are discarded, and the next
 * write rewrites the whole log instead.
 */
const MAX_PENDING = 20_000;
/**
 * How far the sequence numbers jump ahead after a restart. The previous agent may have sent entries that it could not
 * save, and their numbers must never be used again.
 */
const RESTART_GAP = 2 ** 20;

/** The operations that the store performs on an open file. Tests replace them. */
export interface SegmentFile {
  appendFile(text: string): Promise<void>;
  truncate(bytes: number): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
}

export interface LogStoreOptions<T> {
  readonly directory: string;
  /** The prefix of the names of the log's files. */
  readonly name: string;
  readonly asValue: (value: unknown) => T | undefined;
  readonly log: Logger;
  readonly counters: AgentCounters;
  readonly maxBytes?: number;
  readonly openFile?: (path: string) => Promise<SegmentFile>;
}

/** A change of the log that is not yet on disk: either a new entry, or the removal of the key `endedKey`. */
type Change<T> = LogEntry<T> | { readonly endedKey: string };

/** Reads the log of a directory. Rejects with a {@link CommandError} if the directory cannot be made or read. */
export async function openLogStore<T>(options: LogStoreOptions<T>): Promise<LogStore<T>> {
  const { directory, name, asValue, log, counters } = options;
  const found = await recoverDirectory(directory, name, asValue);
  if (found.broken > 0) {
    counters.add('journal_lines_broken', found.broken);
    log.warn(
      { directory, lines: found.lines, broken: found.broken },
      'dropped invalid lines of the violation log',
    );
  }
  return new LogStore(options, found);
}

export class LogStore<T> {
  readonly log: KeptLog<T>;
  /** The number of lines that were read from disk at the start, and how many of them were invalid. */
  readonly recovered: { readonly lines: number; readonly broken: number };

  readonly #options: LogStoreOptions<T>;
  readonly #maxBytes: number;
  readonly #openFile: (path: string) => Promise<SegmentFile>;
  readonly #queue: WorkQueue;

  #pending = new Set<Change<T>>();
  #isAckPending = false;
  /** Whether the next write must rewrite the whole log, instead of appending changes. */
  #needsSnapshot: boolean;
  #purgeTimer: NodeJS.Timeout | undefined;

  #segments: Segment[];
  /** The newest file of the log, while it is open. */
  #file: SegmentFile | undefined;
  /**
   * Whether this agent created the newest file. It never appends to another agent's file, which may end in half a line.
   */
  #ownsLastSegment = false;

  /** The sequence number of the latest entry that was written to the file. Readers get it after the next sync. */
  #writtenSequence = 0;
  #hasUnsyncedLines = false;
  #lastSyncMs = 0;
  /** The error message of the latest write, or an empty string if that write succeeded. */
  #lastProblem = '';
  #writing = Promise.resolve();

  constructor(options: LogStoreOptions<T>, found: Recovery<T>) {
    const { directory, log, counters } = options;
    this.#options = options;
    this.#maxBytes = options.maxBytes ?? MAX_LOG_BYTES;
    this.#openFile = options.openFile ?? ((path) => open(path, 'a', 0o640));
    this.#segments = found.segments.map((segment) => ({ ...segment }));
    this.#needsSnapshot = found.log === undefined;
    this.recovered = { lines: found.lines, broken: found.broken };
    this.log = new KeptLog<T>({
      incarnation: randomUUID(),
      held: true,
      recovered: found.log && { ...found.log, sequence: found.log.sequence + RESTART_GAP },
      onEntry: (entry, replaced) => this.#onEntry(entry, replaced),
      onEnded: (endedKey) => {
        this.#pending.add({ endedKey });
        this.#schedule();
      },
      onAcknowledged: () => {
        this.#isAckPending = true;
        this.#schedule();
      },
      onDeleted: () => this.#purgeLater(),
      onForgotten: (count) => counters.add('journal_entries_forgotten', count),
    });
    this.#queue = createWorkQueue({
      process: () => this.#drainInTurn(SYNC_MS).then(() => undefined),
      onFailure: (_key, err) => log.error({ directory, err }, 'writing the violation log failed'),
    });
    this.#queue.start();
    if (found.hasDeleted) this.#purge();
    else if (found.broken > 0) this.#purgeLater();
  }

  /** The total size of the log's files, in bytes. */
  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The number of changes that are not yet on disk. */
  get waiting(): number {
    return this.#pending.size;
  }

  /** Resolves when all changes so far are on disk, or writing failed. */
  flush(): Promise<void> {
    return this.#drainInTurn(0);
  }

  /**
   * Writes the remaining changes to disk and closes the file, but waits at most `timeoutMs` for that. The log in memory
   * can still be used afterwards.
   */
  async stop(timeoutMs: number): Promise<void> {
    clearTimeout(this.#purgeTimer);
    void this.#queue.stop();
    await endsWithin(
      timeoutMs,
      this.flush().then(() => this.#closeFile()),
    );
  }

  #onEntry(entry: LogEntry<T>, replaced: LogEntry<T> | undefined): void {
    if (replaced !== undefined) this.#pending.delete(replaced);
    this.#pending.add(entry);
    if (this.#pending.size > MAX_PENDING + this.log.size.entries) {
      this.#pending.clear();
      this.#needsSnapshot = true;
    }
    this.#schedule();
  }

  #purgeLater(): void {
    this.#purgeTimer ??= setTimeout(() => this.#purge(), PURGE_MS).unref();
  }

  #purge(): void {
    this.#purgeTimer = undefined;
    this.#needsSnapshot = true;
    this.#schedule();
  }

  #schedule(): void {
    // After a failed write, wait for the scheduled retry, instead of trying again for each new change.
    if (this.#lastProblem === '') this.#queue.addAfter(this.#options.name, 0);
  }

  #hasWork(): boolean {
    return this.#pending.size > 0 || this.#isAckPending || this.#needsSnapshot;
  }

  /** Writes the pending changes, after the writes that are already in progress have finished. */
  #drainInTurn(syncIntervalMs: number): Promise<void> {
    this.#writing = this.#writing.then(() => this.#drain(syncIntervalMs));
    return this.#writing;
  }

  #header({ snapshot }: { readonly snapshot: boolean }): string {
    const { incarnation, sequence, acknowledged } = this.log;
    return headerLine({ version: SEGMENT_VERSION, incarnation, sequence, acknowledged, snapshot });
  }

  #nextNumber(): number {
    return (this.#segments.at(-1)?.number ?? 0) + 1;
  }

  async #closeFile(): Promise<void> {
    const closing = this.#file;
    this.#file = undefined;
    await closing?.close().catch(() => undefined);
  }

  /** Appends lines to the newest file. If the write fails, whatever part of `text` was written is removed again. */
  async #append(segment: Segment, text: string): Promise<void> {
    this.#file ??= await this.#openFile(segment.file);
    try {
      await this.#file.appendFile(text);
    } catch (error) {
      // Cut off the partly written text. If that fails too, continue in a new file.
      await this.#file.truncate(segment.bytes).catch(() => this.#beginSegment());
      await this.#closeFile();
      throw error;
    }
    segment.bytes += Buffer.byteLength(text);
  }

  #beginSegment(): Segment {
    const number = this.#nextNumber();
    const segment = {
      file: join(this.#options.directory, segmentName(this.#options.name, number)),
      number,
      bytes: 0,
    };
    this.#segments.push(segment);
    return segment;
  }

  /** Writes the whole log into a new file, and deletes the older files. */
  async #writeSnapshot(): Promise<void> {
    await this.#closeFile();
    const budget = Math.floor(this.#maxBytes / 3);
    const number = this.#nextNumber();
    const path = join(this.#options.directory, segmentName(this.#options.name, number));
    const unfinished = `${path}.tmp`;
    const fresh = await this.#openFile(unfinished);
    const taken = this.#pending;
    this.#pending = new Set();
    this.#needsSnapshot = false;
    const entries = this.log.entries();
    const upTo = this.log.sequence;
    let bytes = 0;
    try {
      await fresh.truncate(0);
      const texts = snapshotTexts(entries, budget, this.#header({ snapshot: true }), (count) =>
        this.#options.counters.add('journal_entries_not_kept', count),
      );
      for (const text of texts) {
        await fresh.appendFile(text);
        bytes += Buffer.byteLength(text);
        await nextTurn();
      }
      await fresh.datasync();
      await fresh.close();
      await rename(unfinished, path);
    } catch (error) {
      await fresh.close().catch(() => undefined);
      await rm(unfinished, { force: true }).catch(() => undefined);
      for (const change of this.#pending) taken.add(change);
      this.#pending = taken;
      this.#needsSnapshot = true;
      throw error;
    }
    const old = this.#segments;
    this.#segments = [{ file: path, number, bytes }];
    this.#ownsLastSegment = true;
    this.#writtenSequence = upTo;
    this.log.release(upTo);
    for (const segment of old) await rm(segment.file, { force: true });
  }

  async #writeBatch(): Promise<void> {
    const isFull = this.bytes >= (this.#maxBytes * 2) / 3 || this.#segments.length > MAX_SEGMENTS;
    if (this.#needsSnapshot || isFull) return this.#writeSnapshot();
    const batch: Change<T>[] = [];
    let text = this.#isAckPending ? acknowledgedLine(this.log.acknowledged) : '';
    const acknowledgedWas = this.log.acknowledged;
    for (const change of this.#pending) {
      if (batch.length >= CHUNK_LINES) break;
      batch.push(change);
      text += 'endedKey' in change ? endedLine(change.endedKey) : entryLine(change);
    }
    let segment = this.#segments.at(-1);
    if (segment === undefined || !this.#ownsLastSegment || segment.bytes >= this.#maxBytes / 12) {
      await this.#sync();
      await this.#closeFile();
      segment = this.#beginSegment();
      this.#ownsLastSegment = true;
    }
    if (segment.bytes === 0) text = this.#header({ snapshot: false }) + text;
    await this.#append(segment, text);
    this.#hasUnsyncedLines = true;
    // `#isAckPending` says that the controller's latest acknowledgement is not in the file yet. If another
    // acknowledgement arrived during the write, the flag stays set, so that the next write saves it.
    if (acknowledgedWas === this.log.acknowledged) this.#isAckPending = false;
    for (const change of batch) {
      this.#pending.delete(change);
      if ('sequence' in change) this.#writtenSequence = Math.max(this.#writtenSequence, change.sequence);
    }
  }

  async #sync(): Promise<void> {
    if (!this.#hasUnsyncedLines) return;
    const upTo = this.#writtenSequence;
    await this.#file?.datasync();
    this.#hasUnsyncedLines = false;
    this.#lastSyncMs = performance.now();
    this.log.release(upTo);
  }

  /**
   * Writes all waiting changes to the log file. The file is then synced to disk, but no sooner than `syncIntervalMs`
   * after the previous sync.
   */
  async #drain(syncIntervalMs: number): Promise<void> {
    const { directory, name, log, counters } = this.#options;
    try {
      while (this.#hasWork()) {
        await this.#writeBatch();
        // Normally the controller can read an entry only after the entry is synced to disk. This loop never ends while
        // changes keep arriving, so syncing only after the loop could hold the entries back indefinitely.
        if (performance.now() - this.#lastSyncMs >= SYNC_MS) await this.#sync();
      }
      const due = this.#lastSyncMs + syncIntervalMs - performance.now();
      if (due <= 0) await this.#sync();
      else if (this.#hasUnsyncedLines) this.#queue.addAfter(name, due);
      if (this.#lastProblem !== '') log.info({ directory }, 'writing the violation log works again');
      this.#lastProblem = '';
      if (this.#hasWork()) this.#schedule();
    } catch (error) {
      counters.add('journal_write_errors');
      const problem = problemOf(error);
      if (problem !== this.#lastProblem) {
        log.error(
          { directory, problem },
          'writing the violation log failed; violations are kept in memory only',
        );
      }
      this.#lastProblem = problem;
      // The write has failed, but the controller may read the entries anyway. If the agent crashes now, it may send the
      // same violations again. That is better than sending none until the disk works.
      this.log.release(this.log.sequence);
      this.#queue.addAfter(name, RETRY_MS);
    }
  }
}

async function recoverDirectory<T>(
  directory: string,
  name: string,
  asValue: (value: unknown) => T | undefined,
): Promise<Recovery<T>> {
  try {
    await mkdir(directory, { recursive: true, mode: 0o750 });
    return await recoverLog({ directory, name, asValue });
  } catch (cause) {
    const message = `cannot read the violation log in --journal-dir ${directory}: ${problemOf(cause)}`;
    throw new CommandError(message, { cause });
  }
}
