// Takes over the policies and allow-lists that the previous agent process left in the kernel. The BPF maps store only
// numeric policy IDs, and no names. An ID therefore stays "unclaimed" until the agent binds a container that uses the
// ID, and finds the policy's name from the label or the namespace of that container's pod.

import {
  displayExecutable,
  executablePathFromBytes,
  type ExecutablePath,
} from '@runtime-enforcer/api/paths/executable-path';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { POSIX_SHELL_NAMES, SHELL_NAMES } from '@runtime-enforcer/api/shell/known-programs';
import { COMMAND_MARKS } from '@runtime-enforcer/api/resources/allowed-command';
import { LISTS, withMark } from '@runtime-enforcer/api/resources/rule-settings';
import type { ShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { pairsOf, readU32, viewOf } from '../kernel/bytes.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import { type AllowedTable, entryText, type KernelMaps } from '../kernel/maps.ts';
import { fromBlockEntries, isPairKey } from '../kernel/shell-tables.ts';
import { isShortenedEntry } from '../kernel/shortened-entries.ts';
import type { AllowList } from './allow-list.ts';
import type { AllowedTables } from './allowed-tables.ts';
import { isShapeEntry, parsePatternEntry } from './pattern-entries.ts';
import type { PatternHints } from './pattern-hints.ts';
import type { PolicyEntriesParts } from './policy-entry.ts';
import type { PolicyRule } from './policy-rule.ts';
import type { PolicyValue } from './policy-values.ts';

export interface Inheritance {
  claim(policyId: number): InheritedPolicy | undefined;
  /**
   * Returns the inherited allow-lists for which the agent has not found a container yet. They must stay in the kernel,
   * because containers that the agent has not seen yet may be using them.
   */
  unclaimedLists(): ReadonlySet<AllowList>;
  /** Records that an inherited policy ID now belongs to `rule`. */
  claimed(policyId: number, rule: PolicyRule): void;
  /**
   * Forgets the policy IDs that the previous agent left in the kernel, except those in `kept`. If no container was
   * found that uses a forgotten ID, the ID is also removed from the kernel, and so is its allow-list unless something
   * else uses that list. Returns whether any ID was removed from the kernel. Rejects with a NativeError.
   */
  drop(kept: ReadonlySet<number>): Promise<boolean>;
}

export type InheritedPolicy =
  | { readonly kind: 'free'; readonly word: PolicyValue; readonly list: AllowList }
  | { readonly kind: 'claimed'; readonly rule: PolicyRule };

interface Parts extends PolicyEntriesParts {
  readonly maps: Pick<KernelMaps, 'allowed' | 'shellTables'>;
  readonly writer: Pick<AllowedTables, 'restorePatterns'>;
  readonly hints: PatternHints;
}

/**
 * Reads what the previous agent left in the BPF maps, and removes the allow-lists that no policy uses. Rejects with a
 * NativeError.
 */
export async function createInheritance(parts: Parts): Promise<Inheritance> {
  const { lists, words, grace, log } = parts;
  const found = await words.adopt();
  const content = await readLists(parts, new Set(Array.from(found.values(), ({ list }) => list)));
  lists.reserveIds(content.highestId);

  const inherited = new Map<number, InheritedPolicy>();
  const withPatterns = new Set<AllowList>();
  const duplicates = new Set<number>();
  for (const [id, word] of found) {
    const list = lists.adopt(
      word.list,
      content.paths.get(word.list) ?? [],
      content.patterns.get(word.list),
      content.shellTables.get(word.list),
    );
    if (list.patterns.length > 0) withPatterns.add(list);
    inherited.set(id, { kind: 'free', word, list });
    if (list.id !== word.list) {
      // The previous agent exited during an update, and left the same allow-list under two IDs. Point the policy to the
      // first copy, so that the second copy can be removed.
      words.write(id, { ...word, list: list.id });
      duplicates.add(word.list);
    }
  }
  content.strays.addLists(duplicates);
  const removed = await content.strays.remove(grace);
  if (removed > 0) log.info({ entries: removed }, 'removed unreferenced allow-list entries');
  // The BPF program finds the wildcards of a pattern through additional map entries. If the node was rolled back to an
  // agent version that does not support patterns, that agent has removed those entries. Write them again, or the
  // patterns would not match.
  try {
    for (const list of withPatterns) await parts.writer.restorePatterns(list);
  } catch (err) {
    parts.countFailure('inherited_list_incomplete');
    log.error(
      { err },
      'inherited patterns may not match; if a table is full, start the agent with a higher --capacity',
    );
  }
  parts.hints.takeOver();

  return {
    claim: (id) => inherited.get(id),
    unclaimedLists: () =>
      new Set(inherited.values().flatMap((each) => (each.kind === 'free' ? [each.list] : []))),
    claimed: (id, rule) => void inherited.set(id, { kind: 'claimed', rule }),
    async drop(kept) {
      const unclaimed = Array.from(inherited).flatMap(([id, policy]) =>
        policy.kind === 'free' && !kept.has(id) ? [{ id, list: policy.list }] : [],
      );
      for (const { id } of unclaimed) words.clear(id);
      for (const id of inherited.keys()) if (!kept.has(id)) inherited.delete(id);
      if (unclaimed.length > 0) await grace.passed();
      for (const { id } of unclaimed) words.free(id);
      await Promise.all(unclaimed.map(({ list }) => lists.release(list)));
      return unclaimed.length > 0;
    },
  };
}

/** The entries of one BPF map, as the previous agent left them. */
type TableContent = AllowedTable & Awaited<ReturnType<AllowedTable['map']['entries']>>;

interface StoredLists {
  /** The allowed paths, by allow-list ID. */
  readonly paths: Map<number, ExecutablePath[]>;
  readonly patterns: Map<number, PathPattern[]>;
  readonly shellTables: ReadonlyMap<number, ShellTable>;
  readonly highestId: number;
  readonly strays: StrayEntries;
}

/** Collects the map entries that no policy uses or that cannot be decoded, and removes them together. */
class StrayEntries {
  readonly #keysByTable: ReadonlyMap<TableContent, Uint8Array[]>;

  constructor(contents: readonly TableContent[]) {
    this.#keysByTable = new Map(contents.map((content) => [content, []]));
  }

  addKey(content: TableContent, key: Uint8Array): void {
    this.#keysByTable.get(content)?.push(key);
  }

  addLists(ids: ReadonlySet<number>): void {
    if (ids.size === 0) return;
    for (const [{ keyBytes, keys, count }, strayKeys] of this.#keysByTable) {
      const view = viewOf(keys);
      for (let at = 0; at < count * keyBytes; at += keyBytes) {
        if (ids.has(view.getUint32(at, true))) strayKeys.push(keys.subarray(at, at + keyBytes));
      }
    }
  }

  /** Waits until running BPF programs have finished, removes the collected entries, and returns their number. */
  async remove(grace: GracePeriod): Promise<number> {
    const tables = [...this.#keysByTable];
    if (tables.every(([, keys]) => keys.length === 0)) return 0;
    await grace.passed();
    const removed = await Promise.all(
      tables.map(([{ map }, keys]) => map.deleteMany(Buffer.concat(keys), keys.length)),
    );
    return removed.reduce((sum, count) => sum + count, 0);
  }
}

/** Reads the allow-lists with the `wanted` IDs from the kernel. All other entries are collected for removal. */
async function readLists({ maps, countFailure }: Parts, wanted: ReadonlySet<number>): Promise<StoredLists> {
  const contents: readonly TableContent[] = await Promise.all(
    maps.allowed.map(async (table) => ({ ...table, ...(await table.map.entries()) })),
  );
  const { shellTables: map } = maps;
  const blocks: TableContent = { keyBytes: map.keySize, map, ...(await map.entries()) };
  const paths = new Map<number, ExecutablePath[]>();
  const patterns = new Map<number, PathPattern[]>();
  const strays = new StrayEntries([...contents, blocks]);
  const internedPaths = new Map<string, ExecutablePath>();
  let highestId = 0;

  for (const content of contents) {
    const { keyBytes, keys, count } = content;
    const view = viewOf(keys);
    for (let i = 0; i < count; i++) {
      const id = view.getUint32(i * keyBytes, true);
      highestId = Math.max(highestId, id);
      const key = keys.subarray(i * keyBytes, (i + 1) * keyBytes);
      // Remove two kinds of entries: those of allow-lists that no policy uses, and shell commands in the pair
      // format (`isPairKey`). Those shell commands are no longer needed, because the agent has already converted
      // them and has replaced the BPF program that read them.
      if (!wanted.has(id) || isPairKey(key)) {
        strays.addKey(content, key);
        continue;
      }
      const text = entryText(key);
      // Skip the entries that the policy did not list, and that the agent only derived from it. One kind says where the
      // wildcards of a pattern are. The other kind is a copy of a listed path without the kubelet's directory such as
      // `..2026_03_01_08_00_00.1`.
      if (isShapeEntry(text) || isShortenedEntry(content, i)) continue;
      const path = commandIn(text) ?? decode(text, (bytes) => pathIn(bytes, internedPaths));
      if (append(paths, id, path)) continue;
      if (append(patterns, id, decode(text, parsePatternEntry))) continue;
      countFailure('inherited_list_undecodable');
      strays.addKey(content, key);
    }
  }
  for (const [key] of pairsOf(blocks)) {
    highestId = Math.max(highestId, readU32(key));
    if (!wanted.has(readU32(key))) strays.addKey(blocks, key);
  }
  return { paths, patterns, shellTables: fromBlockEntries(blocks), highestId, strays };
}

const MARKS = new Set<string>(
  [...Object.values(LISTS), ...Object.values(SHELL_NAMES), ...Object.values(POSIX_SHELL_NAMES)].map(
    ({ mark }) => mark,
  ),
);

/**
 * Parses a map entry with `parse`. A leading letter that gives the entry's kind, such as `D` for a denied path, is
 * removed before parsing and put back afterwards.
 */
function decode<T extends ExecutablePath | PathPattern>(
  text: Buffer,
  parse: (text: Buffer) => T | undefined,
): T | undefined {
  const mark = text.toString('latin1', 0, 1);
  if (!MARKS.has(mark)) return parse(text);
  const entry = parse(text.subarray(1));
  return entry === undefined ? undefined : withMark(mark, entry);
}

/** Returns a map entry as a string if it is an allowed command (see `toCommandEntries`), and otherwise undefined. */
function commandIn(text: Buffer): ExecutablePath | undefined {
  const mark = text.toString('latin1', 0, 1);
  const isCommand = mark === COMMAND_MARKS.runtime || mark === COMMAND_MARKS.program;
  return isCommand ? (displayExecutable(text, 'file') as ExecutablePath) : undefined;
}

/** Adds `entry` to the list with this ID. Returns false, and adds nothing, if `entry` is undefined. */
function append<T>(lists: Map<number, T[]>, id: number, entry: T | undefined): boolean {
  if (entry === undefined) return false;
  lists.getOrInsert(id, []).push(entry);
  return true;
}

/**
 * Decodes a path, or returns undefined if the path is invalid.
 * @param known a cache of the paths that were decoded so far, so that equal paths share one string
 */
function pathIn(bytes: Buffer, known: Map<string, ExecutablePath>): ExecutablePath | undefined {
  const raw = bytes.toString('latin1');
  const already = known.get(raw);
  if (already !== undefined) return already;
  const parsed = executablePathFromBytes(bytes);
  if (!parsed.ok) return undefined;
  known.set(raw, parsed.value);
  return parsed.value;
}
