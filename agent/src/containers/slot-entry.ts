// Encodes and decodes the entries of a container in the BPF maps. A "slot" is one entry of the `containers` map, and a
// container has one slot for each of its policies. The eBPF program finds the first slot, and follows links from there
// to the others.

import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import type { Writable } from '@runtime-enforcer/api/base/writable';
import { readU32, readU64, u32, usedIndexes } from '../kernel/bytes.ts';
import {
  CONTAINER_DEVICE_SHIFT,
  CONTAINER_EXTENSION_LAYOUT,
  CONTAINER_LAYOUT,
  ContainerFlag,
  POLICIES_PER_CONTAINER,
  WRITABLE_MOUNTS_MAX,
} from '../kernel/gen/abi.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import type { MapEntries } from '../kernel/native.ts';
import type { MountFacts } from '../kernel/writable-mounts.ts';

/**
 * The policy ID for a container whose start the agent has rejected, in case the runtime starts it anyway. The ID lies
 * outside the `policies` map, so the eBPF program denies the container's execs, unless `agent override` is in effect.
 * The execs by which the runtime enters the container are still allowed.
 */
export const REFUSED_POLICY_ID = 0xffff_ffff;

const ROLE_FLAGS = new Map<PolicyRole | undefined, number>([
  ['default', ContainerFlag.CONTAINER_BY_DEFAULT],
  ['namespace', ContainerFlag.CONTAINER_BY_NAMESPACE],
  ['cluster', ContainerFlag.CONTAINER_BY_CLUSTER],
  ['trial', ContainerFlag.CONTAINER_BY_TRIAL],
]);

const SWITCHES = [
  ['learn', ContainerFlag.CONTAINER_LEARN],
  ['learnCommands', ContainerFlag.CONTAINER_LEARN_COMMANDS],
  ['canary', ContainerFlag.CONTAINER_CANARY],
  ['hasFixedDirectories', ContainerFlag.CONTAINER_FIXED_DIRECTORIES],
] as const;

/**
 * What the agent wants to write to the `containers` map for one policy of a container. It has no index in that map yet.
 */
export interface WantedPolicySlot {
  /** The index of the rules in the `policies` map, or 0 if the container has no policy. */
  readonly policyId: number;
  /** Whether the container's pod has the label that asks for monitor mode. */
  readonly canary?: boolean;
  /** Why the policy applies to the container. If this is absent, the pod names the policy in its label. */
  readonly role?: PolicyRole;
}

/** What the agent wants the BPF maps to hold for a container. Writing it to the maps yields a {@link Slot}. */
export interface WantedSlot extends WantedPolicySlot {
  /**
   * The ID of the container's cgroup, or 0 if it is unknown. If it is 0, the eBPF program recognizes the container by
   * its mount namespace alone.
   */
  readonly cgroupId: bigint;
  /** The inode number of the container's mount namespace. If it is unknown (0), the kernel does not compare it. */
  readonly mountNamespace: number;
  readonly learn: boolean;
  /** Whether learning also records the arguments of an exec such as `sh -c COMMAND`. */
  readonly learnCommands?: boolean;
  /** The ID of the container's first process in the host's PID namespace, or 0 if it is unknown. */
  readonly initPid: number;
  /** The container's other policies, of which there are at most three. */
  readonly further?: readonly WantedPolicySlot[];
}

/**
 * The facts about a container's mounts and root file system. The agent reads them from the container's first process
 * when it binds the container.
 */
export interface SlotIdentity extends MountFacts {
  /**
   * The serial number of the container's mount namespace, or 0 if it is unknown. The kernel reuses the inode numbers of
   * namespaces, so the serial number is needed to tell an old namespace from a new one.
   */
  readonly namespaceSerial: number;
  /** The device number of the container's root file system. It is 0 if that is unknown, or is not an overlay. */
  readonly rootDevice: number;
}

/**
 * The entry of the `containers` map for one policy of a container. `slot` is the entry's index, and `generation` grows
 * each time that the index is reused. When the kernel reports an exec, it identifies the container and the policy by
 * these two numbers.
 */
export interface PolicySlot extends WantedPolicySlot {
  readonly slot: number;
  readonly generation: number;
}

/** A container's entries in the `containers` and `container_extensions` maps. */
export interface Slot extends WantedSlot, SlotIdentity, PolicySlot {
  readonly further?: readonly PolicySlot[];
}

type EncodedSlot = Readonly<Record<'key' | 'container' | 'extension', Uint8Array>>;
type SlotMaps = Pick<KernelMaps, 'containers' | 'containerExtensions'>;

const { offsets: OFFSETS, size: SIZE } = CONTAINER_LAYOUT;
const EXTENSION = CONTAINER_EXTENSION_LAYOUT.offsets;

/** Returns one item for each policy of a container: the first map entry, followed by the further ones. */
export function slotsOf<P extends WantedPolicySlot = PolicySlot>(
  slot: NoInfer<P> & { readonly further?: readonly P[] },
): readonly P[] {
  return [slot, ...(slot.further ?? [])];
}

/** Encodes a container as the bytes of its map entries, with one entry for each of its policies. */
export function encodeSlot(slot: Slot): readonly [EncodedSlot, ...EncodedSlot[]] {
  if (slot.further === undefined || slot.further.length === 0) return [encodeOne(slot, undefined)];
  const { further, canary: _canary, role: _role, writableMounts: _mounts, ...shared } = slot;
  const copy = { ...shared, cgroupId: 0n, learn: false, learnCommands: false };
  return [
    encodeOne(slot, further[0]),
    ...further.map((policy, index) => encodeOne({ ...copy, ...policy }, further[index + 1])),
  ];
}

function encodeOne(slot: Slot, next: PolicySlot | undefined): EncodedSlot {
  const container = Buffer.alloc(SIZE);
  container.writeBigUInt64LE(slot.cgroupId, OFFSETS.cgroup);
  container.writeUInt32LE(slot.mountNamespace, OFFSETS.mount_namespace);
  container.writeUInt32LE(slot.policyId, OFFSETS.policy);
  container.writeInt32LE(flagsOf(slot) | (next ? ContainerFlag.CONTAINER_HAS_NEXT : 0), OFFSETS.flags);
  container.writeUInt32LE(slot.generation, OFFSETS.generation);
  container.writeUInt32LE(slot.initPid, OFFSETS.init_pid);
  container.writeUInt32LE(slot.namespaceSerial, OFFSETS.namespace_serial);
  const extension = Buffer.alloc(CONTAINER_EXTENSION_LAYOUT.size);
  extension.writeUInt32LE(next?.slot ?? 0, EXTENSION.next_slot);
  for (const [index, id] of (slot.writableMounts ?? []).entries())
    extension.writeUInt32LE(id, EXTENSION.writable_mounts + index * 4);
  return { key: u32(slot.slot), container, extension };
}

/**
 * Encodes the `flags` field of an entry of the `containers` map. The upper bits hold the device number of the
 * container's root. That number fits, because an overlay's device has the major number 0 and a minor number of 20 bits.
 */
function flagsOf(slot: Slot): number {
  if (slot.policyId === REFUSED_POLICY_ID) return ContainerFlag.CONTAINER_REFUSED;
  let flags = ROLE_FLAGS.get(slot.role) ?? 0;
  for (const [name, flag] of SWITCHES) if (slot[name]) flags |= flag;
  if (slot.writableMounts !== undefined) flags |= ContainerFlag.CONTAINER_MOUNTS_CHECKED;
  return flags | (slot.rootDevice << CONTAINER_DEVICE_SHIFT);
}

/**
 * Reads the container at index `slot` of the `containers` map. A container has one entry for each of its policies, and
 * each entry points to the next. The function reads that whole chain, as the eBPF program does.
 */
export function readSlot(maps: SlotMaps, slot: number, left = POLICIES_PER_CONTAINER): Slot | undefined {
  const container = maps.containers.lookup(u32(slot));
  return container && decodeSlot(maps, slot, container, left);
}

function decodeSlot(maps: SlotMaps, slot: number, container: Uint8Array, left: number): Slot {
  const flags = readU32(container, OFFSETS.flags);
  const has = (flag: number): boolean => (flags & flag) !== 0;
  const hasNext = has(ContainerFlag.CONTAINER_HAS_NEXT);
  const hasMounts = has(ContainerFlag.CONTAINER_MOUNTS_CHECKED);
  const extension = hasNext || hasMounts ? maps.containerExtensions.lookup(u32(slot)) : undefined;
  const field = (at: number): number => (extension ? readU32(extension, at) : 0);
  const next = hasNext && left > 1 ? readSlot(maps, field(EXTENSION.next_slot), left - 1) : undefined;
  const [role] = ROLE_FLAGS.entries().find(([, flag]) => has(flag)) ?? [];
  const ids = Array.from({ length: WRITABLE_MOUNTS_MAX }, (_, i) => field(EXTENSION.writable_mounts + i * 4));
  const decoded: Writable<Slot> = {
    slot,
    generation: readU32(container, OFFSETS.generation),
    policyId: readU32(container, OFFSETS.policy),
    cgroupId: readU64(container, OFFSETS.cgroup),
    mountNamespace: readU32(container, OFFSETS.mount_namespace),
    initPid: readU32(container, OFFSETS.init_pid),
    namespaceSerial: readU32(container, OFFSETS.namespace_serial),
    rootDevice: flags >>> CONTAINER_DEVICE_SHIFT,
    learn: false,
  };
  for (const [name, flag] of SWITCHES) if (has(flag)) decoded[name] = true;
  if (role !== undefined) decoded.role = role;
  if (next !== undefined) decoded.further = slotsOf(next).map(toPolicySlot);
  if (hasMounts) decoded.writableMounts = ids.filter((id) => id !== 0);
  return decoded;
}

/** Decodes all entries of the `containers` map that were ever written, and returns them by their index. */
export function readSlots({ keys, values }: MapEntries, maps: SlotMaps): ReadonlyMap<number, Slot> {
  const slots = usedIndexes(values, SIZE).map((i) =>
    decodeSlot(maps, readU32(keys, i * 4), values.subarray(i * SIZE), POLICIES_PER_CONTAINER),
  );
  return new Map(slots.map((each) => [each.slot, each]));
}

function toPolicySlot({ slot, generation, policyId, canary, role }: PolicySlot): PolicySlot {
  const policySlot: Writable<PolicySlot> = { slot, generation, policyId };
  if (canary) policySlot.canary = canary;
  if (role !== undefined) policySlot.role = role;
  return policySlot;
}

/** Identifies one use of a slot, whose number is given to another container later. */
export function slotKey({ slot, generation }: Pick<Slot, 'slot' | 'generation'>): string {
  return `${slot}:${generation}`;
}
