import { open, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { PluginError } from './plugin-error.ts';

export const MIB = 1024 * 1024;
export const MAX_INPUT_BYTES = 256 * MIB;
const MAX_DIRECTORY_FILES = 10_000;
const MANIFEST_NAME = /\.(?:json|ya?ml)$/i;

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EISDIR: 'it is a directory',
  ENOTDIR: 'a path component is not a directory',
  ELOOP: 'its symbolic links form a loop',
};

/**
 * Reads a file, or standard input for `-`. A regular file that is larger than `maxBytes` is rejected without being
 * read. A pipe or a device is read only until it exceeds that limit.
 * @throws PluginError if the input is too large or cannot be read
 */
export async function readInput(file: string, maxBytes = MAX_INPUT_BYTES): Promise<Buffer> {
  let content: Buffer | undefined;
  try {
    content = await (file === '-' ? readStream(process.stdin, maxBytes) : readPath(file, maxBytes));
  } catch (cause) {
    throw unreadable(file, cause);
  }
  if (content !== undefined) return content;
  const name = file === '-' ? 'standard input' : quoteFile(file);
  throw new PluginError(`${name} is larger than the limit of ${maxBytes / MIB} MiB`);
}

async function readPath(file: string, maxBytes: number): Promise<Buffer | undefined> {
  await using handle = await open(file);
  const stats = await handle.stat();
  if (!stats.isFile()) return await readStream(handle.createReadStream({ autoClose: false }), maxBytes);
  return stats.size > maxBytes ? undefined : await handle.readFile();
}

/** Reads a stream to its end. Returns undefined as soon as the stream exceeds `maxBytes`. */
export async function readStream(stream: AsyncIterable<Buffer>, maxBytes: number) {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of stream) {
    size += chunk.length;
    if (size > maxBytes) return undefined;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

/**
 * Returns the sorted YAML and JSON files of a directory, or only `path` if that is not a directory. Like kubectl, it
 * does not read subdirectories.
 */
export async function listManifestFiles(path: string): Promise<readonly string[]> {
  let files: string[];
  try {
    if (path === '-' || !(await stat(path)).isDirectory()) return [path];
    files = (await readdir(path, { withFileTypes: true }))
      .filter((entry) => !entry.isDirectory() && MANIFEST_NAME.test(entry.name))
      .map(({ name }) => join(path, name));
  } catch (cause) {
    throw unreadable(path, cause);
  }
  if (files.length === 0) {
    throw new PluginError(
      `the directory ${quoteFile(path)} has no .yaml, .yml or .json file`,
      'subdirectories are not read; pass the directory that holds the files',
    );
  }
  if (files.length <= MAX_DIRECTORY_FILES) return files.toSorted();
  throw new PluginError(`the directory ${quoteFile(path)} has more than ${MAX_DIRECTORY_FILES} files`);
}

export function unreadable(file: string, cause: unknown): PluginError {
  const { code = 'unreadable' } = cause as NodeJS.ErrnoException;
  return new PluginError(`${quoteFile(file)} cannot be read: ${REASONS[code] ?? code}`, undefined, { cause });
}

/** Quotes the path of a local file for a message. A long path is never cut, because its end is the file's name. */
export function quoteFile(path: string): string {
  return escapeUnprintable(JSON.stringify(path));
}
