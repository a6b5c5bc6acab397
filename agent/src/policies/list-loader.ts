// Loads the allow-lists of policies into the kernel, and keeps one namespace from taking the capacity that others need.
// When a BPF map is full, the loader evicts allow-lists that no container uses.

import { toError } from '@runtime-enforcer/api/base/errors';
import { isWithinShare } from '../base/fair-share.ts';
import type { AllowList, AllowLists } from './allow-list.ts';
import { describeContent, TableFullError, type AllowedTables } from './allowed-tables.ts';
import type { Inheritance } from './inheritance.ts';
import { CapacityError, listsInForce, type PolicyEntries, type PolicyEntry } from './policy-entry.ts';

export interface ListLoader {
  /**
   * Loads all allow-lists that the latest version of a policy needs, and then calls `enforce`. That call directly
   * follows the last check that the allow-lists fit, so nothing can change in between. If loading fails, this method
   * unloads the new allow-lists and returns the error.
   * @param need `starting` if a container is waiting for the policy in order to start
   */
  load<T>(entry: PolicyEntry, enforce: () => T, need?: 'starting'): Promise<T | Error>;
  /**
   * Loads an allow-list that a running container needs, even if the namespace then exceeds its share of the capacity.
   * Rejects if the BPF maps have no room.
   */
  loadNeeded(entry: PolicyEntry, list: AllowList): Promise<void>;
  /**
   * Returns an error if using the `wanted` allow-lists would give the policy's namespace more than its share of the BPF
   * maps. Copies of cluster policies always pass, and so does a change that needs no additional entries.
   */
  checkShare(entry: PolicyEntry, wanted: readonly AllowList[]): Error | undefined;
}

export function createListLoader(
  entries: PolicyEntries,
  lists: AllowLists,
  tables: AllowedTables,
  inheritance: Pick<Inheritance, 'unclaimedLists'>,
): ListLoader {
  /**
   * Resolves when the queued evictions have finished. An eviction makes room in a full BPF map by unloading allow-lists
   * that no container uses. Evictions run one at a time, because concurrent ones would unload more than necessary.
   */
  let evicting: Promise<unknown> = Promise.resolve();

  const sizeOf = (some: Iterable<AllowList>, keyBytes: number): number => {
    let sum = 0;
    for (const list of new Set(some)) sum += tables.entriesOf(list).get(keyBytes) ?? 0;
    return sum;
  };

  const checkShare: ListLoader['checkShare'] = (entry, wanted) => {
    if (entry.isManaged) return undefined;
    const used = Array.from(entries.inUse);
    const others = used.filter((each) => each !== entry);
    const after = [...others.flatMap(listsInForce), ...wanted];
    const own = others.filter(({ namespace, isManaged }) => namespace === entry.namespace && !isManaged);
    const ownLists = [...own.flatMap(listsInForce), ...wanted];
    for (const keyBytes of new Set(wanted.flatMap((list) => [...tables.entriesOf(list).keys()]))) {
      const capacity = tables.capacity(keyBytes);
      const taken = sizeOf(after, keyBytes);
      const held = sizeOf(ownLists, keyBytes);
      if (isWithinShare({ capacity, free: capacity - taken, held, isForClusterPolicy: false })) continue;
      // The namespace uses more than its fair share of this BPF map. Accept the policy anyway if it needs no more
      // entries than are in use already. For example, an edit that changes only the mode needs no new entries.
      if (taken <= sizeOf(used.flatMap(listsInForce), keyBytes)) continue;
      return new CapacityError(
        `its namespace would take ${held} of the ${capacity} entries for ${describeContent(keyBytes)}, ` +
          'and leave too few for other namespaces',
      );
    }
    return undefined;
  };

  /**
   * Makes room for `list` in a full BPF map, by unloading allow-lists that no container uses. Returns whether it
   * unloaded any. It starts with the namespace that has the most entries in the map, and takes cluster policies last.
   * @param isNeeded whether a container needs `list`. If not, a namespace loses allow-lists only if it has more entries
   * than the namespace of `list` would have after loading it. If `entry` is the copy of a cluster policy, any namespace
   * can lose allow-lists.
   */
  const makeRoom = async (entry: PolicyEntry, list: AllowList, keyBytes: number, isNeeded: boolean) => {
    const all = Array.from(entries.all());
    const held = new Map<string, number>();
    const unmanaged = all.filter(({ isManaged }) => !isManaged);
    for (const [namespace, own] of Map.groupBy(unmanaged, (each) => each.namespace))
      held.set(namespace, sizeOf(own.flatMap(listsInForce), keyBytes));
    const rankOf = ({ namespace, isManaged }: PolicyEntry, more = 0): number =>
      isManaged ? 0 : (held.get(namespace) ?? 0) + more;
    // `ranks` orders the allow-lists for eviction, with the highest rank first. The rank is the number of map entries
    // that the allow-list's namespace has. It is 0 for a cluster policy, and -1 if the allow-list must not be evicted.
    // An allow-list that several policies share gets the lowest of their ranks.
    const ranks = new Map<AllowList, number>();
    for (const each of all) {
      const rank = each === entry || entries.inUse.has(each) ? -1 : rankOf(each);
      for (const shared of listsInForce(each)) ranks.set(shared, Math.min(rank, ranks.get(shared) ?? rank));
    }
    const wanted = wantedLists(entry);
    for (const each of [...wanted, ...inheritance.unclaimedLists()]) ranks.set(each, -1);
    const limit = isNeeded ? -1 : rankOf(entry, sizeOf(wanted, keyBytes));
    const { kept = [], victims = [] } = Object.groupBy(ranks.keys(), (each) =>
      (ranks.get(each) ?? 0) > limit ? 'victims' : 'kept',
    );
    if (sizeOf(kept, keyBytes) > tables.capacity(keyBytes)) return false;
    const evicted: AllowList[] = [];
    let missing = sizeOf([list], keyBytes);
    for (const victim of victims.sort((a, b) => (ranks.get(b) ?? 0) - (ranks.get(a) ?? 0))) {
      const size = sizeOf([victim], keyBytes);
      if (missing <= 0 || size === 0) continue;
      // This loop must not await, or a container could start using an allow-list that was chosen for eviction.
      entries.evict(victim);
      evicted.push(victim);
      missing -= size;
    }
    await Promise.all(evicted.map((victim) => lists.unload(victim)));
    return evicted.length > 0;
  };

  const loadOne = async (entry: PolicyEntry, list: AllowList, isNeeded: boolean): Promise<void> => {
    for (;;) {
      try {
        await lists.load(list);
        return;
      } catch (error) {
        if (!(error instanceof TableFullError)) throw error;
        if (entries.isUnloading()) {
          await entries.settled();
          continue;
        }
        const eviction = evicting.then(() => makeRoom(entry, list, error.keyBytes, isNeeded));
        evicting = eviction.catch(() => undefined);
        if (!(await eviction)) throw error;
      }
    }
  };

  return {
    checkShare,
    loadNeeded: (entry, list) => loadOne(entry, list, true),
    async load(entry, enforce, need) {
      for (;;) {
        const wanted = wantedLists(entry);
        const isNeeded = need === 'starting' || entries.inUse.has(entry);
        let error = isNeeded ? checkShare(entry, wanted) : undefined;
        if (error === undefined) {
          // Enforce the policy only when all its allow-lists are in the kernel, which a nonzero ID shows. One pass of
          // the loop may not be enough. Policies share equal allow-lists, so during the `await` below, another policy
          // can unload one of them when it fails to load or is evicted.
          if (wanted.every(({ id }) => id !== 0)) return enforce();
          const results = await Promise.allSettled(wanted.map((list) => loadOne(entry, list, isNeeded)));
          const failed = results.find((result) => result.status === 'rejected');
          if (failed === undefined) continue;
          error = toError(failed.reason);
        }
        // The policy could not be loaded, so remove its new allow-lists from the kernel again. An error during that
        // removal is ignored: no policy refers to the entries that remain, and the agent deletes them at its next
        // start.
        const unclaimed = inheritance.unclaimedLists();
        for (const list of wanted)
          if (!entries.isInForce(list) && !unclaimed.has(list))
            await lists.unload(list).catch(() => undefined);
        return error;
      }
    },
  };
}

function wantedLists({ rules }: PolicyEntry): readonly AllowList[] {
  const lists = new Set<AllowList>();
  for (const { isWanted, wanted } of rules.values()) if (isWanted) lists.add(wanted.list);
  return [...lists];
}
