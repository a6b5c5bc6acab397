// Encodes and decodes the entries of a container in the BPF maps. A container has one slot for each of its policies.
// The program finds the first slot, and follows the links to the further ones.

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

/** Policy id of refused containers. It is outside the `policies` map, so the program denies every exec. */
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

/** One policy of a container, before it has a slot number. */
export interface WantedPolicySlot {
  /** 0: no policy. */
  readonly policyId: number;
  /** Its pod asks for monitor mode. */
  readonly canary?: boolean;
  /** Absent: `named`. */
  readonly role?: PolicyRole;
}

/** What the agent wants the kernel to hold for a container. Binding it yields a {@link Slot}. */
export interface WantedSlot extends WantedPolicySlot {
  /** 0: not known. Then the container is found by its mount namespace only. */
  readonly cgroupId: bigint;
  /** Inode number; 0: not known, then it is not compared. */
  readonly mountNamespace: number;
  readonly learn: boolean;
  /** Learning records the arguments of `PROGRAM -c TEXT`. */
  readonly learnCommands?: boolean;
  /** First process in the host's pid namespace; 0: not known. */
  readonly initPid: number;
  /** The policies that apply in addition. At most three. */
  readonly further?: readonly WantedPolicySlot[];
}

/** What the agent reads about a container's first process when it binds it. */
export interface SlotIdentity extends MountFacts {
  /** Identifies the mount namespace also after its inode number is reused; 0: not known. */
  readonly namespaceSerial: number;
  /** The device of its root file system; 0: not known, or no overlay. */
  readonly rootDevice: number;
}

/** Records and counters name a policy of a container by these numbers. */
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

/** The slot of each policy of a container. */
export function slotsOf<P extends WantedPolicySlot = PolicySlot>(
  slot: NoInfer<P> & { readonly further?: readonly P[] },
): readonly P[] {
  return [slot, ...(slot.further ?? [])];
}

/** The map entries of each policy of a container. */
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

/** An overlay's device has the major number 0 and a minor number of 20 bits. */
function flagsOf(slot: Slot): number {
  if (slot.policyId === REFUSED_POLICY_ID) return ContainerFlag.CONTAINER_REFUSED;
  let flags = ROLE_FLAGS.get(slot.role) ?? 0;
  for (const [name, flag] of SWITCHES) if (slot[name]) flags |= flag;
  if (slot.writableMounts !== undefined) flags |= ContainerFlag.CONTAINER_MOUNTS_CHECKED;
  return flags | (slot.rootDevice << CONTAINER_DEVICE_SHIFT);
}

/** Follows the links to the further slots as the program does. */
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

/** Reads the slots that were ever written, by number. */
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
