import { createHash, randomBytes } from 'node:crypto';
import { createReadStream, globSync, statSync } from 'node:fs';
import { mkdir, rename, rm, utimes } from 'node:fs/promises';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { withFileLock } from './file-lock.ts';
import { type Progress, printProgress } from './progress.ts';

const KEY_CHARACTERS = 16;
/** The number of versions of each asset that the cache keeps, because another checkout may still use an older one. */
const KEPT_VERSIONS = 3;

/**
 * A directory that is slow to build, such as a downloaded tool, and so is cached. Its `key` must cover all its inputs.
 */
export interface Asset {
  /** The name of the asset, which becomes part of the directory's name. Use only letters, digits, dots and dashes. */
  kind: string;
  /** A digest of the inputs. See {@link contentKey}. */
  key: string;
  /** The name of the asset in progress messages, such as `kernel 6.1`. */
  title: string;
  /** Fills the given empty directory. */
  make(directory: string): Promise<void>;
}

/** Returns the directory of the build cache. It is outside the checkout, so that all clones share it. */
export function cacheDirectory(): string {
  const base = process.env['XDG_CACHE_HOME'];
  return join(base === undefined || base === '' ? join(homedir(), '.cache') : base, 'runtime-enforcer');
}

/** Returns a short digest of an asset's inputs. The order of the inputs affects the result. */
export function contentKey(parts: readonly (string | Uint8Array)[]): string {
  const hash = createHash('sha256');
  for (const part of parts) {
    const bytes = typeof part === 'string' ? Buffer.from(part) : part;
    hash.update(`${bytes.length}:`).update(bytes);
  }
  return hash.digest('hex').slice(0, KEY_CHARACTERS);
}

/** Returns the SHA-256 of a file's contents, in hexadecimal. */
export async function fileDigest(path: string): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest('hex');
}

/**
 * Returns the cached directory of an asset, and builds it first if it is missing. The directory appears only once it is
 * complete. A lock keeps two processes from building assets of the same `kind` at the same time.
 *
 * @throws the error of `make`, after removing the partial result
 */
export async function cachedAsset(asset: Asset, progress: Progress = printProgress): Promise<string> {
  const root = cacheDirectory();
  const directory = join(root, `${asset.kind}-${asset.key}`);
  if (await isUsable(directory)) return directory;
  return await withFileLock(
    join(root, 'locks', asset.kind),
    async () => {
      if (await isUsable(directory)) return directory;
      await removeVersions(join(root, 'unfinished'), asset.kind, 0);
      const unfinished = join(root, 'unfinished', `${asset.kind}-${randomBytes(4).toString('hex')}`);
      await mkdir(unfinished, { recursive: true });
      const start = performance.now();
      progress(`making ${asset.title}`);
      try {
        await asset.make(unfinished);
        await rename(unfinished, directory);
      } finally {
        await rm(unfinished, { recursive: true, force: true });
      }
      progress(`made ${asset.title} in ${((performance.now() - start) / 1_000).toFixed(1)} s`);
      await removeVersions(root, asset.kind, KEPT_VERSIONS);
      return directory;
    },
    () => progress(`waiting for another process that makes ${asset.title}`),
  );
}

async function isUsable(directory: string): Promise<boolean> {
  const now = new Date();
  try {
    await utimes(directory, now, now);
    return true;
  } catch {
    return false;
  }
}

/** Deletes the versions of one kind of asset from a directory, except the `kept` versions that were used last. */
async function removeVersions(directory: string, kind: string, kept: number): Promise<void> {
  const versions = globSync(`${kind}-+([0-9a-f])`, { cwd: directory })
    .map((name) => join(directory, name))
    .toSorted((left, right) => statSync(right).mtimeMs - statSync(left).mtimeMs);
  for (const path of versions.slice(kept)) await rm(path, { recursive: true, force: true });
}
