// Stores a cumulative log in a directory, as JSON Lines in numbered segments.
//
// - Changes are written immediately, in batches. Readers get an entry only after `fdatasync`, at most once a second, so
//   that a crash loses only entries that no reader has.
// - Incarnation and sequence therefore continue across restarts and from one agent to the next, and no entry is counted
//   twice.
// - If writing fails, this is logged and counted, and readers are served from memory. The changes are written when it
//   works again. If the agent crashes before, the next one can send the same occurrences again.
// - At two thirds of `maxBytes` the segments are compacted into a snapshot of at most one third. Entries that do not fit,
//   the oldest ended ones first, stay in memory only and are counted.
// - An entry can hold arguments. So the segments are also compacted some hours after a key was deleted, and at the next start.

import { randomUUID } from 'node:crypto';
import { mkdir, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { CommandError } from '../../base/command-error.ts';
import { nextTurn } from '../../base/event-loop.ts';
import type { AgentCounters } from '../../base/metrics.ts';
import { problemOf } from '../../base/bounded-file.ts';
import { createCumulativeLog, type KeptLog, type LogEntry } from './cumulative-log.ts';
import { recoverLog, type Recovery } from './log-recovery.ts';
import {
  acknowledgedLine,
  endedLine,
  entryLine,
  headerLine,
  SEGMENT_VERSION,
  segmentName,
  snapshotTexts,
} from './log-segment.ts';

/** Size limit of all segments together, also during compaction. */
const MAX_LOG_BYTES = 128 * 1024 * 1024;
/** Shortest interval of `fdatasync`. */
const SYNC_MS = 1_000;
const RETRY_MS = 1_000;
/** From the deletion of a key to the snapshot that removes its lines. A snapshot rewrites the whole log. */
const PURGE_MS = 6 * 3_600_000;
/** Lines per write. */
const CHUNK_LINES = 512;
/** Each start of an agent creates a segment. */
const MAX_SEGMENTS = 64;
/** Changes that are buffered while writing fails. With more, a complete snapshot is written afterwards. */
const MAX_PENDING = 20_000;
/**
 * Gap in the sequence numbers after a restart, so that a number that the previous agent sent but could not store is never
 * used again.
 */
const RESTART_GAP = 2 ** 20;

/** The functions of a file that are used; tests replace them. */
export interface SegmentFile {
  appendFile(text: string): Promise<void>;
  truncate(bytes: number): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
}

export interface LogStoreOptions<T> {
  readonly directory: string;
  /** Prefix of the file names. */
  readonly name: string;
  readonly asValue: (value: unknown) => T | undefined;
  readonly log: Logger;
  readonly counters: AgentCounters;
  readonly maxBytes?: number;
  readonly openFile?: (path: string) => Promise<SegmentFile>;
}

/** A pending change: an entry, or the key of an ended one. */
type Change<T> = LogEntry<T> | { readonly endedKey: string };

interface Segment {
  readonly file: string;
  readonly number: number;
  bytes: number;
}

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
  /** Number of lines that were read, and of invalid ones. */
  readonly recovered: { readonly lines: number; readonly broken: number };

  readonly #options: LogStoreOptions<T>;
  readonly #maxBytes: number;
  readonly #openFile: (path: string) => Promise<SegmentFile>;
  readonly #queue: WorkQueue;

  #pending = new Set<Change<T>>();
  #isAckPending = false;
  /** Whether the next write must be a snapshot. */
  #needsSnapshot: boolean;
  #purgeTimer: NodeJS.Timeout | undefined;

  #segments: Segment[];
  /** The last segment, while it is open. */
  #file: SegmentFile | undefined;
  /** Whether this agent created the last segment. An older one can end with an incomplete line. */
  #ownsLastSegment = false;

  /** Of the latest entry in the file. Readers get it after the next sync. */
  #writtenSequence = 0;
  #hasUnsyncedLines = false;
  #lastSyncMs = 0;
  /** Empty unless the latest write has failed. */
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
    this.log = createCumulativeLog<T>({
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

  /** Size of all segments. */
  get bytes(): number {
    return this.#segments.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Changes that are not on disk yet. */
  get waiting(): number {
    return this.#pending.size;
  }

  /** Resolves when all changes so far are on disk, or writing failed. */
  flush(): Promise<void> {
    return this.#drainInTurn(0);
  }

  /** Writes pending changes for at most `timeoutMs`. The log continues in memory. */
  async stop(timeoutMs: number): Promise<void> {
    clearTimeout(this.#purgeTimer);
    void this.#queue.stop();
    const timeout = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => timeout.resolve(undefined), timeoutMs);
    await Promise.race([this.flush().then(() => this.#closeFile()), timeout.promise]);
    clearTimeout(timer);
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
    // After an error the next attempt follows the retry interval, not the next change.
    if (this.#lastProblem === '') this.#queue.addAfter(this.#options.name, 0);
  }

  #hasWork(): boolean {
    return this.#pending.size > 0 || this.#isAckPending || this.#needsSnapshot;
  }

  /** Drains after the writes that are in progress. */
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

  /** Appends complete lines to the last segment, or nothing. */
  async #append(segment: Segment, text: string): Promise<void> {
    this.#file ??= await this.#openFile(segment.file);
    try {
      await this.#file.appendFile(text);
    } catch (error) {
      // An incomplete line is truncated. If this fails, a new segment follows.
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

  /** Writes a snapshot into a new segment and deletes the others. */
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
    // An acknowledgement that arrived during the write is still pending.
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

  /** Writes until nothing is pending, and syncs once `syncIntervalMs` have passed since the last sync. */
  async #drain(syncIntervalMs: number): Promise<void> {
    const { directory, name, log, counters } = this.#options;
    try {
      while (this.#hasWork()) {
        await this.#writeBatch();
        // Under continuous changes this loop does not end, and readers only get synced entries.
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
      // After a crash these entries can be sent again, which is better than not sending them now.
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
