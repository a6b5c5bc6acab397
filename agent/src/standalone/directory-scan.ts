// Finds the policy files of a directory that have changed since the previous scan. A file that is still being written
// is read later.

import { createHash } from 'node:crypto';
import type { BigIntStats } from 'node:fs';
import { opendir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { problemOf, readBoundedFile } from '../base/bounded-file.ts';

/**
 * How long a file must stay unchanged before it is read, because editors write in several steps. A file that keeps
 * changing is read anyway after `MAX_DEBOUNCE_MS`.
 */
export const DEBOUNCE_MS = 100;
const MAX_DEBOUNCE_MS = 400;
/** The number of files that are checked at the same time. */
const PARALLEL = 16;
const MAX_FILES = 20_000;
/** A scan stops when it has read about this many bytes of changed files. The next scan reads the remaining files. */
const MAX_CHANGED_BYTES = 16 * 1024 * 1024;

/** Matches the names of YAML files, except those with a leading dot, which editors and Kubernetes volumes create. */
const POLICY_FILE = /^[^.].*\.ya?ml$/i;

export type FileChange = { readonly file: string } & (
  | { readonly kind: 'content'; readonly content: Uint8Array }
  | { readonly kind: 'unreadable'; readonly problem: string }
  | { readonly kind: 'removed' }
);

export interface ScanResult {
  readonly changes: readonly FileChange[];
  /** Whether a file is still being changed. If so, the caller should scan again after {@link DEBOUNCE_MS}. */
  readonly changing: boolean;
  /** Whether the scan stopped before the last file. If so, the caller should scan again at once. */
  readonly partial: boolean;
  /** Whether the directory has more than `MAX_FILES` policy files, so that some were ignored. */
  readonly tooMany: boolean;
}

interface KnownFile {
  /**
   * The file's device, inode, size and timestamps at the last read. While they are equal, the file is not read again.
   * The value is empty if the file must be read in any case.
   */
  signature: string;
  digest: string;
  problem: string;
  changingSince: number | undefined;
}

function createKnownFile(): KnownFile {
  return { signature: '', digest: '', problem: '', changingSince: undefined };
}

export interface DirectoryScan {
  /** Returns the changes since the previous call. Rejects if the directory cannot be read. */
  scan(): Promise<ScanResult>;
}

/** Creates a scanner for the policy files (`*.yaml`, `*.yml`) directly in a directory. */
export function createDirectoryScan(directory: string): DirectoryScan {
  const known = new Map<string, KnownFile>();

  /**
   * Returns whether a changed file should be read now. Normally the file must first stay unchanged for `DEBOUNCE_MS`. A
   * file that keeps changing is read anyway after `MAX_DEBOUNCE_MS`.
   */
  const mayRead = (entry: KnownFile, changedMsAgo: number): boolean => {
    const isChanging = changedMsAgo >= 0 && changedMsAgo < DEBOUNCE_MS;
    entry.changingSince ??= performance.now();
    return !isChanging || performance.now() - entry.changingSince >= MAX_DEBOUNCE_MS;
  };

  const check = async (file: string, mayBeMoved: boolean): Promise<FileChange | 'same' | 'changing'> => {
    const path = join(directory, file);
    const entry = known.get(file) ?? createKnownFile();
    let stats: BigIntStats;
    try {
      stats = await stat(path, { bigint: true });
    } catch (error) {
      known.set(file, entry);
      const sinceMs = performance.now() - (entry.changingSince ?? performance.now());
      const isReported = entry.problem !== '';
      return isReported || mayRead(entry, sinceMs) ? unreadable(file, entry, problemOf(error)) : 'changing';
    }
    const signature = [stats.dev, stats.ino, stats.size, stats.mtimeNs, stats.ctimeNs].join(':');
    if (signature === entry.signature) return 'same';
    const isNew = entry.digest === '' && entry.problem === '';
    known.set(file, entry);
    const changedMsAgo = Date.now() - Number(stats.ctimeMs);
    if (!mayRead(entry, isNew && mayBeMoved ? 0 : changedMsAgo)) return 'changing';
    const read = await readBoundedFile(path);
    entry.changingSince = undefined;
    // A scan skips a file whose `signature` of size and timestamps is unchanged. But a file that changed only just now
    // may change again without getting a new timestamp. Store an empty signature for such a file, so that the next scan
    // reads it again. Also store an empty signature after a failed read, because the failure can be temporary.
    entry.signature = !read.ok || (changedMsAgo >= 0 && changedMsAgo < DEBOUNCE_MS) ? '' : signature;
    if (!read.ok) return unreadable(file, entry, read.problem);
    entry.problem = '';
    const digest = createHash('sha256').update(read.content).digest('base64');
    if (digest === entry.digest) return 'same';
    entry.digest = digest;
    return { file, kind: 'content', content: read.content };
  };

  return {
    async scan() {
      const { files, tooMany } = await policyFiles(directory);
      const changes: FileChange[] = [];
      let changing = false;
      const present = new Set(files);
      for (const [file, entry] of known) {
        if (present.has(file)) continue;
        entry.changingSince ??= performance.now();
        if (performance.now() - entry.changingSince < DEBOUNCE_MS) {
          changing = true;
        } else {
          known.delete(file);
          changes.push({ file, kind: 'removed' });
        }
      }
      // If a known file has just disappeared, it may have been renamed. Its removal is reported only after a delay, so
      // delay new files too. The removal of the old name and the addition of the new name are then usually reported
      // together.
      const mayBeMoved = changing;
      let changedBytes = 0;
      let start = 0;
      for (; start < files.length && changedBytes < MAX_CHANGED_BYTES; start += PARALLEL) {
        const checks = files.slice(start, start + PARALLEL).map((file) => check(file, mayBeMoved));
        for (const result of await Promise.all(checks)) {
          if (result === 'changing') changing = true;
          else if (result !== 'same') changes.push(result);
          if (typeof result === 'object' && result.kind === 'content') changedBytes += result.content.length;
        }
      }
      return { changes, changing, partial: start < files.length, tooMany };
    },
  };
}

/** Returns a `FileChange` that reports a file as unreadable, or `same` if this problem has already been reported. */
function unreadable(file: string, entry: KnownFile, problem: string): FileChange | 'same' {
  entry.changingSince = undefined;
  if (entry.problem === problem) return 'same';
  entry.problem = problem;
  entry.digest = '';
  return { file, kind: 'unreadable', problem };
}

async function policyFiles(directory: string): Promise<{ files: string[]; tooMany: boolean }> {
  const files: string[] = [];
  for await (const { name } of await opendir(directory)) {
    if (!POLICY_FILE.test(name)) continue;
    if (files.length === MAX_FILES) return { files: files.sort(), tooMany: true };
    files.push(name);
  }
  return { files: files.sort(), tooMany: false };
}
