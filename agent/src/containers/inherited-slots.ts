import type { Native } from '../kernel/native.ts';
import type { PolicyTable } from '../policies/policy-table.ts';
import type { CgroupTree } from './cgroup-tree.ts';
import type { ContainerSlots } from './container-slots.ts';
import type { Slot } from './slot-entry.ts';
import { isFirstProcessOf } from './container-process.ts';
import { populatedCgroups } from './node-containers.ts';

/** The slots that the previous agent bound. Each stays in force until a container claims it or its processes end. */
export function createInheritedSlots(parts: {
  readonly native: Pick<Native, 'cgroupId'>;
  readonly tree: CgroupTree;
  readonly slots: ContainerSlots;
  readonly table: PolicyTable;
  /** Whether this agent bound the slot itself. */
  readonly isOwn: (slot: Slot) => boolean;
  readonly release: (slot: Slot) => Promise<void>;
}) {
  const { native, tree, slots, table, isOwn, release } = parts;
  const inherited = new Map<bigint, Slot>();
  let loading: Promise<void> | undefined;
  let isDropped = false;

  const load = (): Promise<void> =>
    (loading ??= slots.adopt().then((adopted) => {
      for (const slot of adopted) if (!isOwn(slot)) inherited.set(keyOf(slot), slot);
    }));

  return {
    /** Reads the BPF maps once. Must have resolved before a slot is claimed. */
    load,
    claim(cgroupId: bigint): Slot | undefined {
      const slot = inherited.get(cgroupId);
      inherited.delete(cgroupId);
      return slot;
    },
    /** Claims the slot of a refused container whose cgroup is unknown, by its first process. */
    claimRefused(pid: number): Slot | undefined {
      const slot = Array.from(inherited.values()).find(
        ({ cgroupId, initPid }) => cgroupId === 0n && initPid === pid,
      );
      if (slot === undefined || !isFirstProcessOf(slot)) return undefined;
      inherited.delete(keyOf(slot));
      return slot;
    },
    /** Releases the unclaimed slots that have no process left, and returns their number. */
    async releaseEnded(): Promise<number> {
      if (isDropped) return 0;
      await load();
      const cgroupIds = Array.from(inherited.values(), ({ cgroupId }) => cgroupId).filter((id) => id !== 0n);
      const living = await populatedCgroups(native, tree, new Set(cgroupIds));
      const ended: Slot[] = [];
      for (const slot of inherited.values()) {
        if (!living.has(slot.cgroupId) && !isFirstProcessOf(slot)) ended.push(slot);
      }
      for (const slot of ended) inherited.delete(keyOf(slot));
      await Promise.all(ended.map(release));
      if (inherited.size === 0) {
        isDropped = true;
        await table.dropInherited();
      }
      return ended.length;
    },
  };
}

/** The cgroup id, or the negated mount namespace if the cgroup is unknown. */
function keyOf({ cgroupId, mountNamespace }: Slot): bigint {
  return cgroupId === 0n ? -BigInt(mountNamespace) : cgroupId;
}
