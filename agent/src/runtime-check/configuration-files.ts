import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, matchesGlob } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import type { ContainerRuntime } from '@runtime-enforcer/api/platform/container-runtime';
import { parse, TomlError } from 'smol-toml';
import { mergeTables, type TomlTable } from './runtime-configuration.ts';

const MAX_FILES = 200;
const MAX_FILE_BYTES = 1024 * 1024;

export interface ConfigurationPaths {
  readonly file: string;
  /** CRI-O's drop-in directory. Later files override earlier ones. */
  readonly dropIns?: string;
}

export const DEFAULT_PATHS = {
  containerd: { file: '/etc/containerd/config.toml' },
  'cri-o': { file: '/etc/crio/crio.conf', dropIns: '/etc/crio/crio.conf.d' },
} as const satisfies Record<string, ConfigurationPaths>;

/**
 * Reads a container runtime's configuration, merged with its imports and drop-in files. Missing files are ignored.
 * @returns undefined if the configuration directory does not exist or is not mounted
 * @throws Error if a file cannot be read; the message names the file
 */
export async function readConfiguration(
  { file, dropIns }: ConfigurationPaths,
  runtime: ContainerRuntime,
): Promise<TomlTable | undefined> {
  if (!(await isDirectory(dirname(file)))) return undefined;
  // containerd 1.x replaces a plugin's whole section instead of merging it.
  const isReplaced = (keys: readonly string[]): boolean =>
    runtime.name === 'containerd' &&
    runtime.version?.startsWith('1.') === true &&
    keys.length === 2 &&
    keys[0] === 'plugins';
  const pending = [file];
  const seen = new Set<string>();
  let merged: TomlTable = new Map();
  for (let path = pending.shift(); path !== undefined; path = pending.shift()) {
    if (seen.has(path) || seen.size === MAX_FILES) continue;
    seen.add(path);
    const table = await readTable(path);
    if (table === undefined) continue;
    merged = mergeTables(merged, table, isReplaced);
    if (runtime.name === 'containerd') pending.push(...(await importsOf(path, table)));
  }
  for (const path of dropIns === undefined ? [] : await filesBelow(dropIns)) {
    const table = await readTable(path);
    if (table !== undefined) merged = mergeTables(merged, table);
  }
  return merged;
}

async function readTable(path: string): Promise<TomlTable | undefined> {
  try {
    const { size } = await stat(path);
    if (size > MAX_FILE_BYTES) throw new Error(`it has ${size} bytes, expected at most ${MAX_FILE_BYTES}`);
    return toTable(parse(await readFile(path, 'utf8'), { integersAsBigInt: 'asNeeded' }));
  } catch (error) {
    if (isMissing(error)) return undefined;
    // Keep only the first line of the error. The rest quotes the file, which can contain registry credentials.
    if (error instanceof TomlError)
      error.message = `line ${error.line}: ${error.message.split('\n', 1).join('')}`;
    throw new Error(`${path} cannot be read: ${describeError(error)}`, { cause: error });
  }
}

function toTable(table: object): TomlTable {
  return new Map(
    Object.entries(table).map(([key, value]: [string, unknown]) => [
      key,
      typeof value === 'object' && value !== null && !Array.isArray(value) ? toTable(value) : value,
    ]),
  );
}

/**
 * Returns the files that a containerd configuration file imports. A relative path is resolved from the importing file,
 * and wildcards are expanded only in the last component.
 */
async function importsOf(from: string, table: TomlTable): Promise<readonly string[]> {
  const imports = table.get('imports');
  const paths: string[] = [];
  for (const each of Array.isArray(imports) ? (imports as readonly unknown[]) : []) {
    if (typeof each !== 'string') continue;
    const path = isAbsolute(each) ? join(each) : join(dirname(from), each);
    if (!path.includes('*')) {
      paths.push(path);
      continue;
    }
    const names = await readdir(dirname(path)).catch(() => []);
    paths.push(
      ...names
        .filter((name) => matchesGlob(name, basename(path)))
        .toSorted()
        .map((name) => join(dirname(path), name)),
    );
  }
  return paths;
}

/** Lists the files below a drop-in directory, sorted by path. Files beyond `MAX_FILES` are left out. */
async function filesBelow(directory: string): Promise<readonly string[]> {
  const entries = await readdir(directory, { recursive: true, withFileTypes: true }).catch(() => []);
  return entries
    .filter((entry) => !entry.isDirectory())
    .map((entry) => join(entry.parentPath, entry.name))
    .toSorted()
    .slice(0, MAX_FILES);
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch {
    return false;
  }
}

function isMissing(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'ENOENT';
}
