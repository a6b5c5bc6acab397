// Manages the allow-lists of this node. Equal allow-lists are stored once and reference-counted. While an allow-list is
// loaded into the kernel, it has a numeric ID that identifies its entries in the BPF maps.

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

/** A list of allowed programs. Policies that allow the same programs share one `AllowList` object. */
export interface AllowList extends ListPaths {
  /** The ID under which the allow-list is stored in the kernel, or 0 while the allow-list is not loaded. */
  readonly id: number;
  /**
   * The SHA-256 hash of the allow-list's content, in hexadecimal. Equal allow-lists have the same hash on every node.
   */
  readonly digest: string;
}

interface MutableAllowList extends AllowList {
  id: number;
  uses: number;
  loading: Promise<void> | undefined;
}

/**
 * Stores each distinct allow-list once, with a reference count. The methods `take`, `takeInSteps`, `share` and `adopt`
 * add a reference, which the caller must later give back with `release`.
 */
export interface AllowLists {
  /** Returns the allow-list with this content, and creates it if necessary. Order and duplicates are ignored. */
  take(
    paths: readonly ExecutablePath[],
    patterns?: readonly PathPattern[],
    shellTable?: ShellTable,
  ): AllowList;
  /**
   * Like `take`, but pauses several times so that the event loop can run. It also computes and caches how many BPF map
   * entries the allow-list's patterns need. Otherwise the later check whether the policy fits into the maps would
   * compute that for all allow-lists at once, and would block the event loop.
   */
  takeInSteps(rule: Pick<NodeRule, 'paths' | 'patterns' | 'shellTable'>): Steps<AllowList>;
  share(list: AllowList): AllowList;
  /** Registers an allow-list that the previous agent process left in the kernel under `id`. */
  adopt(
    id: number,
    paths: readonly ExecutablePath[],
    patterns?: readonly PathPattern[],
    shellTable?: ShellTable,
  ): AllowList;
  /** Writes the allow-list into the kernel, unless it is already there. Rejects like {@link AllowedTables.add}. */
  load(list: AllowList): Promise<void>;
  /**
   * Removes the allow-list from the kernel. The caller must first make sure that no entry of the `policies` map refers
   * to the allow-list. Rejects with a NativeError.
   */
  unload(list: AllowList): Promise<void>;
  /**
   * Gives back one reference to an allow-list. If it was the last reference, this waits until the BPF programs that are
   * running have finished, and then removes the allow-list from the kernel. Returns whether the allow-list was removed.
   * Rejects with a NativeError.
   */
  release(list: AllowList): Promise<boolean>;
  /** Makes new allow-list IDs start above `highest`, so that they do not collide with entries already in the maps. */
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
  /**
   * Allocates an allow-list ID. A freed ID is reused as late as possible, because a running BPF program may still hold
   * it.
   */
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
      // The kernel may hold the same allow-list under two IDs. The first ID is kept, and the caller removes the other
      // copy.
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
        // When a policy is replaced, many of its old allow-lists can get here at the same moment. Unloading patterns
        // takes processor time, so pause between those allow-lists to keep the event loop responsive.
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

/**
 * Returns a key that is the same for equal allow-lists. It consists of the allow-list's hash and its number of entries.
 * The hash alone is not enough, because it leaves out the names of those shells that later releases added to the known
 * shells. An allow-list that another agent version wrote can therefore have the same hash but other entries.
 */
function contentKey(digest: string, entries: ArrayLike<unknown>): string {
  return `${digest} ${entries.length}`;
}

/**
 * Returns the listed paths without kubelet's dated volume directory: `/health/..2026_03_01_08_00_00.1/ping.sh` becomes
 * `/health/ping.sh`. Leaves out paths that have no such directory, and results that are already listed.
 */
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
