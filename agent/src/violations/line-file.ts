// Appends lines to a file without blocking the caller. When the file reaches its size limit, it is renamed to `FILE.1`,
// the previous `FILE.1` becomes `FILE.2`, and so on.

import { open, rename, stat, type FileHandle } from 'node:fs/promises';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { CommandError } from '../base/command-error.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { problemOf } from '../base/bounded-file.ts';
import { endsWithin } from '../base/event-loop.ts';

/** The size at which the file is rotated. `MAX_FILES` is the number of files kept, including the current one. */
const MAX_FILE_BYTES = 10 * 1024 * 1024;
const MAX_FILES = 5;
/** The maximum size of the lines that wait to be written. Further lines are dropped. */
const MAX_WAITING_BYTES = 4 * 1024 * 1024;
/** The approximate number of bytes that are written in one call. */
const CHUNK_BYTES = 256 * 1024;
const RETRY_MS = 1_000;

export interface LineFileOptions {
  file: string;
  log: Logger;
  counters: AgentCounters;
  maxFileBytes?: number;
  maxFiles?: number;
  maxWaitingBytes?: number;
}

export class LineFile {
  readonly #path: string;
  readonly #log: Logger;
  readonly #counters: AgentCounters;
  readonly #maxFileBytes: number;
  readonly #maxFiles: number;
  readonly #maxWaitingBytes: number;
  readonly #queue: WorkQueue;

  /** The lines that are not written yet, each with its newline. */
  #waiting: string[] = [];
  #waitingBytes = 0;
  #handle: FileHandle | undefined;
  /** The size of the open file, in bytes. */
  #size = 0;
  /** The error message of the latest write, or an empty string if that write succeeded. */
  #lastProblem = '';
  #isStopped = false;

  constructor(options: LineFileOptions) {
    const { file, log } = options;
    this.#path = file;
    this.#log = log;
    this.#counters = options.counters;
    this.#maxFileBytes = options.maxFileBytes ?? MAX_FILE_BYTES;
    this.#maxFiles = options.maxFiles ?? MAX_FILES;
    this.#maxWaitingBytes = options.maxWaitingBytes ?? MAX_WAITING_BYTES;
    this.#queue = createWorkQueue({
      process: () => this.#drain(),
      onFailure: (_key, err) => log.error({ file, err }, 'writing to the violations file failed'),
    });
  }

  /**
   * Opens the file, and starts writing. Rejects with a {@link CommandError} if the file cannot be opened; later writes
   * then try to open it again.
   */
  async start(): Promise<void> {
    try {
      await this.#openFile();
    } catch (cause) {
      throw new CommandError(`cannot write the violations file ${this.#path}: ${problemOf(cause)}`, {
        cause,
      });
    } finally {
      this.#queue.start();
    }
  }

  /** Queues a line for writing, without blocking. Returns false if the line was dropped. */
  write(line: string): boolean {
    const bytes = Buffer.byteLength(line) + 1;
    if (this.#isStopped || this.#waitingBytes + bytes > this.#maxWaitingBytes) {
      this.#counters.add('violation_lines_dropped');
      return false;
    }
    this.#waiting.push(`${line}\n`);
    this.#waitingBytes += bytes;
    // After a failed write, wait for the scheduled retry, instead of trying again for each new line.
    if (this.#lastProblem === '') this.#queue.add(this.#path);
    return true;
  }

  /** Writes the buffer for at most `timeoutMs`, and closes the file. */
  async stop(timeoutMs: number): Promise<void> {
    this.#isStopped = true;
    await endsWithin(
      timeoutMs,
      this.#queue.stop().then(() => this.#drain()),
    );
    this.#counters.add('violation_lines_dropped', this.#waiting.length);
    await this.#close();
  }

  async #close(): Promise<void> {
    const closing = this.#handle;
    this.#handle = undefined;
    await closing?.close().catch(() => undefined);
  }

  /** Opens the file for appending. If its last line is incomplete, a new line is started. */
  async #openFile(): Promise<FileHandle> {
    const opened = await open(this.#path, 'a+', 0o640);
    try {
      const stats = await opened.stat();
      if (!stats.isFile()) throw new Error('it is not a regular file');
      this.#size = stats.size;
      if (this.#size > 0) {
        const { buffer } = await opened.read(Buffer.alloc(1), 0, 1, this.#size - 1);
        if (buffer[0] !== 0x0a) {
          await opened.appendFile('\n');
          this.#size += 1;
        }
      }
    } catch (error) {
      await opened.close();
      throw error;
    }
    this.#handle = opened;
    return opened;
  }

  async #rotate(): Promise<void> {
    await this.#close();
    for (let number = this.#maxFiles - 1; number >= 1; number--) {
      const from = number === 1 ? this.#path : `${this.#path}.${number - 1}`;
      await rename(from, `${this.#path}.${number}`).catch((error: unknown) => {
        if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
      });
    }
  }

  /**
   * Returns whether the path still names the open file. It does not if another program has moved or deleted the file.
   */
  async #isInPlace(opened: FileHandle): Promise<boolean> {
    const [named, own] = await Promise.all([
      stat(this.#path, { bigint: true }),
      opened.stat({ bigint: true }),
    ]);
    return named.ino === own.ino && named.dev === own.dev;
  }

  async #append(text: string): Promise<void> {
    if (this.#handle !== undefined && !(await this.#isInPlace(this.#handle).catch(() => false)))
      await this.#close();
    let opened = this.#handle ?? (await this.#openFile());
    const bytes = Buffer.byteLength(text);
    if (this.#size > 0 && this.#size + bytes > this.#maxFileBytes) {
      await this.#rotate();
      opened = await this.#openFile();
    }
    await opened.appendFile(text);
    this.#size += bytes;
  }

  /** Writes all waiting lines. After an error, returns the delay until the next attempt. */
  async #drain(): Promise<number | undefined> {
    while (this.#waiting.length > 0) {
      let count = 0;
      let bytes = 0;
      while (count < this.#waiting.length && (count === 0 || bytes < CHUNK_BYTES)) {
        bytes += Buffer.byteLength(this.#waiting[count] ?? '');
        count++;
      }
      try {
        await this.#append(this.#waiting.slice(0, count).join(''));
        this.#waiting = this.#waiting.slice(count);
        this.#waitingBytes -= bytes;
        this.#counters.add('violation_lines_written', count);
        this.#lastProblem = '';
      } catch (error) {
        this.#counters.add('violation_write_errors');
        // The failed write may have left half a line. Close the file, so that `#openFile` ends that line when it
        // reopens it.
        await this.#close();
        const problem = problemOf(error);
        if (problem !== this.#lastProblem)
          this.#log.error({ file: this.#path, problem }, 'writing to the violations file failed; will retry');
        this.#lastProblem = problem;
        return RETRY_MS;
      }
    }
    return undefined;
  }
}
