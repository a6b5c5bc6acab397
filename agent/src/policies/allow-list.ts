// The allow-lists of the node. Equal allow-lists are stored once and reference-counted, and each has an ID while it is
// in the kernel.

import { finishSteps, type Steps } from '@runtime-enforcer/api/base/steps';
import { withoutDatedDirectory } from '@runtime-enforcer/api/paths/dated-directory';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { listDigest, type NodeRule } from '@runtime-enforcer/api/policy/policy-digest';
import type { ShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { createBackgroundPacer } from '../base/pacer.ts';
import type { GracePeriod } from '../kernel/grace-period.ts';
import type { AllowedTables, ListPaths } from './allowed-tables.ts';
import type { PathInterner } from './path-interner.ts';
import type { PatternHints } from './pattern-hints.ts';

const LIST_ID_MAX = 0xffff_ffff;
const NO_PATTERNS: readonly PathPattern[] = [];
const NO_PATHS = new Uint32Array();

/** Policies that allow the same executables share one allow-list. */
export interface AllowList extends ListPaths {
  /** 0 while the allow-list is not in the kernel. */
  readonly id: number;
  /** SHA-256 of its paths, in hexadecimal; equal for equal lists on every node. */
  readonly digest: string;
}

interface MutableAllowList extends AllowList {
  id: number;
  uses: number;
  loading: Promise<void> | undefined;
}

/** Reference-counted allow-lists, deduplicated by content. `take`, `share` and `adopt` each need a `release`. */
export interface AllowLists {
  /** Order and duplicates do not matter. */
  take(
    paths: readonly ExecutablePath[],
    patterns?: readonly PathPattern[],
    shellTable?: ShellTable,
  ): AllowList;
  /** Like `take`, and counts the entries for the tables in a further step: a policy's share counts all its lists at once. */
  takeInSteps(rule: Pick<NodeRule, 'paths' | 'patterns' | 'shellTable'>): Steps<AllowList>;
  share(list: AllowList): AllowList;
  /** Registers an allow-list that the previous agent loaded. */
  adopt(
    id: number,
    paths: readonly ExecutablePath[],
    patterns?: readonly PathPattern[],
    shellTable?: ShellTable,
  ): AllowList;
  /** Idempotent. Rejects as {@link AllowedTables.add} does. */
  load(list: AllowList): Promise<void>;
  /** No policy word may refer to the allow-list. Rejects with a NativeError. */
  unload(list: AllowList): Promise<void>;
  /** The last release unloads the allow-list after a grace period. Returns whether it did. Rejects with a NativeError. */
  release(list: AllowList): Promise<boolean>;
  /** Skips the IDs that existing map entries use. */
  reserveIds(highest: number): void;
}

export function createAllowLists(
  tables: AllowedTables,
  paths: PathInterner,
  grace: GracePeriod,
  hints: PatternHints,
): AllowLists {
  const byContent = new Map<string, MutableAllowList>();
  const idsInUse = new Set<number>();
  const pace = createBackgroundPacer();
  let lastId = 0;

  const mutable = (list: AllowList): MutableAllowList => list as MutableAllowList;
  /** IDs are reused as late as possible, because a running BPF program may still hold a freed one. */
  const nextId = (): number => {
    do lastId = lastId >= LIST_ID_MAX ? 1 : lastId + 1;
    while (idsInUse.has(lastId));
    idsInUse.add(lastId);
    return lastId;
  };
  const intern = (texts: readonly ExecutablePath[]): Uint32Array =>
    texts.length === 0 ? NO_PATHS : new Uint32Array(texts.map((text) => paths.use(text)));
  const take = (
    given: readonly ExecutablePath[],
    unsorted = NO_PATTERNS,
    shellTable?: ShellTable,
    short = finishSteps(shortenPaths(given)),
  ): MutableAllowList => {
    const patterns = unsorted.length === 0 ? NO_PATTERNS : [...new Set(unsorted)].sort();
    const sorted = given.toSorted();
    const texts = sorted.filter((text, i) => text !== sorted[i - 1]);
    const digest = listDigest(texts, patterns, shellTable);
    const known = byContent.get(contentKey(digest, texts));
    if (known !== undefined && holds(known, texts)) {
      known.uses++;
      return known;
    }
    const list = {
      id: 0,
      digest,
      uses: 1,
      loading: undefined,
      patterns,
      shellTable,
      paths: intern(texts),
      shortened: intern(short),
    };
    if (known === undefined) byContent.set(contentKey(digest, texts), list);
    return list;
  };
  const holds = (list: AllowList, texts: readonly ExecutablePath[]): boolean =>
    list.paths.length === texts.length && texts.every((text, i) => paths.text(list.paths[i] ?? -1) === text);

  const unload = async (list: MutableAllowList): Promise<void> => {
    const { id } = list;
    if (id === 0) return;
    list.id = 0;
    hints.remove(id, list.patterns);
    await tables.remove({ ...list, id });
    idsInUse.delete(id);
  };

  return {
    take,
    *takeInSteps(rule) {
      const short = yield* shortenPaths(rule.paths);
      yield;
      const list = take(rule.paths, rule.patterns, rule.shellTable, short);
      yield;
      if (list.patterns.length > 0) tables.entriesOf(list);
      return list;
    },
    share(list) {
      mutable(list).uses++;
      return list;
    },
    adopt(id, given, patterns, shellTable) {
      const list = take(given, patterns, shellTable);
      // If the maps hold the same content twice, the caller removes the second copy.
      if (list.id === 0) {
        list.id = id;
        idsInUse.add(id);
        hints.add(id, list.patterns);
      }
      return list;
    },
    async load(given) {
      const list = mutable(given);
      if (list.id !== 0) return;
      list.loading ??= (async () => {
        const id = nextId();
        try {
          await tables.add({ ...list, id });
          hints.add(id, list.patterns);
          list.id = id;
        } catch (error) {
          idsInUse.delete(id);
          throw error;
        } finally {
          list.loading = undefined;
        }
      })();
      await list.loading;
    },
    unload: (list) => unload(mutable(list)),
    async release(given) {
      const list = mutable(given);
      list.uses--;
      if (list.uses > 0) return false;
      const key = contentKey(list.digest, list.paths);
      if (byContent.get(key) === list) byContent.delete(key);
      await list.loading?.catch(() => undefined);
      const isLoaded = list.id !== 0;
      if (isLoaded) {
        await grace.passed();
        // All allow-lists of a policy wait for the same grace period, and the hints of patterns take time to compute.
        if (list.patterns.length > 0) await pace();
        await unload(list);
      }
      list.paths.forEach((path) => paths.release(path));
      list.shortened.forEach((path) => paths.release(path));
      return isLoaded;
    },
    reserveIds(highest) {
      lastId = Math.max(lastId, highest);
    },
  };
}

/** An allow-list of another version of the agent can have the same digest, and other names of shells. */
function contentKey(digest: string, entries: ArrayLike<unknown>): string {
  return `${digest} ${entries.length}`;
}

/** The short paths of listed files in volumes, without those that are listed themselves. */
function* shortenPaths(listed: readonly ExecutablePath[]): Steps<readonly ExecutablePath[]> {
  const short: ExecutablePath[] = [];
  for (const path of listed) {
    const shortened = withoutDatedDirectory(path);
    if (shortened === undefined) continue;
    short.push(shortened);
    yield;
  }
  if (short.length === 0) return short;
  const ordinary = new Set(listed);
  return Array.from(new Set(short)).filter((path) => !ordinary.has(path));
}
