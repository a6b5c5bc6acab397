import { pairsOf, readU64, viewOf } from './bytes.ts';
import { ABI_VERSION, CONTAINER_LAYOUT, ContainerFlag } from './gen/abi.ts';
import type { Native } from './native.ts';
import { listPins, pinDirectory, pinnedAbis, type PinDirectory } from './load/pins.ts';

/**
 * The name of the BPF map whose keys are the cgroup IDs of containers. Every version of the agent uses this name, so
 * the map can be found even if another version created it. See bpf/maps.h.
 */
const MAP = 'cgroups';
const ID_BYTES = 8;
const CONTAINERS_MAP = 'containers';

export type PreviousCgroupState = 'bound' | 'refused';

/**
 * Returns the cgroups that the previous agent bound or refused, according to the pinned BPF maps of every ABI version.
 * A refused cgroup is recognized only in the maps of this agent's ABI version. Rejects with a NativeError.
 */
export async function boundCgroups(
  native: Native,
  pinRoot: string,
): Promise<ReadonlyMap<bigint, PreviousCgroupState>> {
  const bound = new Map<bigint, PreviousCgroupState>();
  for (const abi of await pinnedAbis(pinRoot)) {
    const pins = pinDirectory(pinRoot, abi);
    const maps = (await listPins(pins))?.maps ?? [];
    if (!maps.includes(MAP)) continue;
    using map = native.openPinnedMap(pins.map(MAP));
    if (map.keySize !== ID_BYTES) continue;
    for (const [key] of pairsOf(await map.entries())) bound.set(readU64(key), 'bound');
    // Next, find the containers whose start the previous agent rejected. Only the `containers` map shows that. Skip
    // maps of another ABI version, because this agent does not know their layout.
    if (abi !== ABI_VERSION || !maps.includes(CONTAINERS_MAP)) continue;
    for (const cgroup of await refusedCgroups(native, pins)) bound.set(cgroup, 'refused');
  }
  return bound;
}

async function refusedCgroups(native: Native, pins: PinDirectory): Promise<readonly bigint[]> {
  const { offsets, size } = CONTAINER_LAYOUT;
  using map = native.openPinnedMap(pins.map(CONTAINERS_MAP));
  if (map.valueSize !== size) return [];
  const { values, count } = await map.entries();
  const view = viewOf(values);
  const refused: bigint[] = [];
  for (let at = 0; at < count * size; at += size) {
    const cgroup = view.getBigUint64(at + offsets.cgroup, true);
    const flags = view.getUint32(at + offsets.flags, true);
    if (cgroup !== 0n && (flags & ContainerFlag.CONTAINER_REFUSED) !== 0) refused.push(cgroup);
  }
  return refused;
}
