import { randomUUID } from 'node:crypto';
import { mkdir, open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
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

/** A cumulative log that is stored in a directory. */
export interface LogStore<T> {
  readonly log: KeptLog<T>;
  /** Number of lines that were read, and of invalid ones. */
  readonly recovered: { readonly lines: number; readonly broken: number };
  /** Size of all segments. */
  readonly bytes: number;
  /** Changes that are not on disk yet. */
  readonly waiting: number;
  /** Resolves when all changes so far are on disk, or writing failed. */
  flush(): Promise<void>;
  /** Writes pending changes for at most `timeoutMs`. The log continues in memory. */
  stop(timeoutMs: number): Promise<void>;
}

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

/**
 * Reads the log of a directory and stores all further changes there, as JSON Lines in numbered segments.
 *
 * - Changes are written immediately, in batches. Readers get an entry only after `fdatasync`, at most once a second, so that a
 *   crash loses only entries that no reader has.
 * - Incarnation and sequence therefore continue across restarts and from one agent to the next, and no entry is counted twice.
 * - If writing fails, this is logged and counted, and readers are served from memory. The changes are written when it works
 *   again. If the agent crashes before, the next one can send the same occurrences again.
 * - At two thirds of `maxBytes` the segments are compacted into a snapshot of at most one third. Entries that do not fit, the
 *   oldest ended ones first, stay in memory only and are counted.
 *
 * Rejects with a {@link CommandError} if the directory cannot be made or read.
 */
export async function openLogStore<T>(options: LogStoreOptions<T>): Promise<LogStore<T>> {
  const { directory, name, asValue, log, counters, maxBytes = MAX_LOG_BYTES } = options;
  const openFile = options.openFile ?? ((path) => open(path, 'a', 0o640));
  const found = await recoverDirectory(directory, name, asValue);
  if (found.broken > 0) {
    counters.add('journal_lines_broken', found.broken);
    log.warn(
      { directory, lines: found.lines, broken: found.broken },
      'dropped invalid lines of the violation log',
    );
  }
  let waiting = new Set<Change<T>>();
  let isAckPending = false;
  let segments: Segment[] = found.segments.map((segment) => ({ ...segment }));
  let file: SegmentFile | undefined;
  /** Whether the next write must be a snapshot. */
  let needsSnapshot = found.log === undefined;
  /** Whether this agent created the last segment. An older one can end with an incomplete line. */
  let begun = false;
  let written = 0;
  let lastSyncMs = 0;
  let unsynced = false;
  let lastProblem = '';
  let writing = Promise.resolve();

  const cumulative: KeptLog<T> = createCumulativeLog<T>({
    incarnation: randomUUID(),
    held: true,
    ...(found.log !== undefined && {
      recovered: { ...found.log, sequence: found.log.sequence + RESTART_GAP },
    }),
    onEntry(entry, replaced) {
      if (replaced !== undefined) waiting.delete(replaced);
      waiting.add(entry);
      if (waiting.size > MAX_PENDING + cumulative.size.entries) {
        waiting.clear();
        needsSnapshot = true;
      }
      schedule();
    },
    onEnded(key) {
      waiting.add({ endedKey: key });
      schedule();
    },
    onAcknowledged() {
      isAckPending = true;
      schedule();
    },
    onForgotten: (count) => counters.add('journal_entries_forgotten', count),
  });

  const totalBytes = (): number => segments.reduce((sum, { bytes }) => sum + bytes, 0);
  const header = (snapshot: boolean): string => {
    const { incarnation, sequence, acknowledged } = cumulative;
    return headerLine({ version: SEGMENT_VERSION, incarnation, sequence, acknowledged, snapshot });
  };
  const nextNumber = (): number => (segments.at(-1)?.number ?? 0) + 1;
  const closeFile = async (): Promise<void> => {
    const closing = file;
    file = undefined;
    await closing?.close().catch(() => undefined);
  };

  /** Appends complete lines to the last segment, or nothing. */
  const append = async (segment: Segment, text: string): Promise<void> => {
    file ??= await openFile(segment.file);
    try {
      await file.appendFile(text);
    } catch (error) {
      // An incomplete line is truncated. If this fails, a new segment follows.
      await file.truncate(segment.bytes).catch(() => beginSegment());
      await closeFile();
      throw error;
    }
    segment.bytes += Buffer.byteLength(text);
  };
  const beginSegment = (): Segment => {
    const number = nextNumber();
    const segment = { file: join(directory, segmentName(name, number)), number, bytes: 0 };
    segments.push(segment);
    return segment;
  };

  /** Writes a snapshot into a new segment and deletes the others. */
  const writeSnapshot = async (): Promise<void> => {
    await closeFile();
    const budget = Math.floor(maxBytes / 3);
    const number = nextNumber();
    const path = join(directory, segmentName(name, number));
    const unfinished = `${path}.tmp`;
    const fresh = await openFile(unfinished);
    const taken = waiting;
    waiting = new Set();
    const entries = cumulative.entries();
    const upTo = cumulative.sequence;
    let bytes = 0;
    try {
      await fresh.truncate(0);
      const texts = snapshotTexts(entries, budget, header(true), (count) =>
        counters.add('journal_entries_not_kept', count),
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
      for (const change of waiting) taken.add(change);
      waiting = taken;
      throw error;
    }
    const old = segments;
    segments = [{ file: path, number, bytes }];
    needsSnapshot = false;
    begun = true;
    written = upTo;
    cumulative.release(upTo);
    for (const segment of old) await rm(segment.file, { force: true });
  };

  const writeBatch = async (): Promise<void> => {
    const isFull = totalBytes() >= (maxBytes * 2) / 3 || segments.length > MAX_SEGMENTS;
    if (needsSnapshot || isFull) return writeSnapshot();
    const batch: Change<T>[] = [];
    let text = isAckPending ? acknowledgedLine(cumulative.acknowledged) : '';
    const acknowledgedWas = cumulative.acknowledged;
    for (const change of waiting) {
      if (batch.length >= CHUNK_LINES) break;
      batch.push(change);
      text += 'endedKey' in change ? endedLine(change.endedKey) : entryLine(change);
    }
    let segment = segments.at(-1);
    if (segment === undefined || !begun || segment.bytes >= maxBytes / 12) {
      await sync();
      await closeFile();
      segment = beginSegment();
      begun = true;
    }
    if (segment.bytes === 0) text = header(false) + text;
    await append(segment, text);
    unsynced = true;
    isAckPending &&= acknowledgedWas !== cumulative.acknowledged;
    for (const change of batch) {
      waiting.delete(change);
      if ('sequence' in change) written = Math.max(written, change.sequence);
    }
  };

  const sync = async (): Promise<void> => {
    if (!unsynced) return;
    const upTo = written;
    await file?.datasync();
    unsynced = false;
    lastSyncMs = performance.now();
    cumulative.release(upTo);
  };

  const hasWork = (): boolean => waiting.size > 0 || isAckPending || needsSnapshot;
  /** Writes until nothing is pending, and syncs once `syncIntervalMs` have passed since the last sync. */
  const drain = async (syncIntervalMs: number): Promise<void> => {
    try {
      while (hasWork()) {
        await writeBatch();
        // Under continuous changes this loop does not end, and readers only get synced entries.
        if (performance.now() - lastSyncMs >= SYNC_MS) await sync();
      }
      const due = lastSyncMs + syncIntervalMs - performance.now();
      if (due <= 0) await sync();
      else if (unsynced) queue.addAfter(name, due);
      if (lastProblem !== '') log.info({ directory }, 'writing the violation log works again');
      lastProblem = '';
      if (hasWork()) schedule();
    } catch (error) {
      counters.add('journal_write_errors');
      const problem = problemOf(error);
      if (problem !== lastProblem) {
        log.error(
          { directory, problem },
          'writing the violation log failed; violations are kept in memory only',
        );
      }
      lastProblem = problem;
      // After a crash these entries can be sent again, which is better than not sending them now.
      cumulative.release(cumulative.sequence);
      queue.addAfter(name, RETRY_MS);
    }
  };
  const run = (syncIntervalMs: number): Promise<void> =>
    (writing = writing.then(() => drain(syncIntervalMs)));
  const queue = createWorkQueue({
    process: () => run(SYNC_MS).then(() => undefined),
    onFailure: (_key, err) => log.error({ directory, err }, 'writing the violation log failed'),
  });
  const schedule = (): void => {
    // After an error the next attempt follows the retry interval, not the next change.
    if (lastProblem === '') queue.addAfter(name, 0);
  };
  queue.start();

  return {
    log: cumulative,
    recovered: { lines: found.lines, broken: found.broken },
    get bytes() {
      return totalBytes();
    },
    get waiting() {
      return waiting.size;
    },
    flush: () => run(0),
    async stop(timeoutMs) {
      void queue.stop();
      const { promise, resolve } = Promise.withResolvers<undefined>();
      const limit = setTimeout(() => resolve(undefined), timeoutMs);
      await Promise.race([run(0).then(closeFile), promise]);
      clearTimeout(limit);
    },
  };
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
