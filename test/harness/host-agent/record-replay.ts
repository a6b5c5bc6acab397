import { uptime } from 'node:os';
import { setImmediate } from 'node:timers/promises';
import type { BoundContainer } from '@runtime-enforcer/agent/base/bound-container';
import {
  CALL_LAYOUT,
  EventFlag,
  EventKind,
  EXEC_EVENT_LAYOUT,
  Mode,
  Origin,
  Reason,
  SEEN_KEY_LAYOUT,
  SEEN_VALUE_LAYOUT,
} from '@runtime-enforcer/agent/kernel/gen/abi';
import type { MapEntries, RecordBatch } from '@runtime-enforcer/agent/kernel/native';
import { HOSTILE_COMMANDS } from './hostile-input.ts';
import { workloadPaths } from './workload.ts';

/** Equals the agent's limit per event loop iteration. */
const BATCH_MAX = 512;
const TICK_MS = 1;
/**
 * Deduplication entries are written ahead in batches, because each write is a thread pool job that the BPF program
 * does not need.
 */
const MARKED_AT_ONCE = 128;
/** The record alignment of the ring buffer. */
const RECORD_ALIGN_BYTES = 8;
/** The position of the reason in a key of the deduplication map. */
const REASON_SHIFT = 8;
/** Arbitrary: it is never looked up. */
const LIST = 1;
const OFFSETS = EXEC_EVENT_LAYOUT.offsets;

/**
 * Replays violation and learning records at a constant rate, until the returned function is called.
 * The kernel sends a record again only after its deduplication entry is evicted. 32 containers and 3,000 paths give
 * 12,000 keys, three times the map's size, so every record recurs: the worst case.
 */
export function replayRecords(options: {
  readonly perSecond: number;
  readonly slots: () => readonly BoundContainer[];
  readonly deliver: (batch: RecordBatch) => unknown;
  /** The size of the deduplication map. */
  readonly kindsMax: number;
  /** Writes deduplication entries, as the BPF program does. */
  readonly mark: (kinds: MapEntries) => void;
}): () => void {
  const { perSecond, slots, deliver, kindsMax, mark } = options;
  const paths = workloadPaths().map((path) => Buffer.from(path));
  mark(seenOf(slots(), paths, 0, kindsMax));
  const start = performance.now();
  let delivered = 0;
  let marked = 0;
  const timer = setInterval(() => {
    const due = Math.floor(((performance.now() - start) / 1_000) * perSecond);
    const containers = slots();
    const count = Math.min(BATCH_MAX, due - delivered);
    if (count <= 0) return;
    if (containers.length > 0) {
      if (delivered + count > marked) {
        const most = Math.max(count, MARKED_AT_ONCE);
        mark(seenOf(containers, paths, delivered, most));
        marked = delivered + most;
      }
      deliver(batchOf(containers, paths, delivered, count));
    }
    delivered += count;
  }, TICK_MS);
  return () => clearInterval(timer);
}

/** What each container runs under {@link replayStarts}. */
export const STARTED_PATHS = ['/bin/sh', '/app/server', '/usr/bin/env'];
const START_POLL_MS = 10;

/**
 * Replays the start of each new container, until the returned function is called. Its programs are learned, and the first
 * one violates its policy.
 */
export function replayStarts(options: {
  readonly slots: () => readonly BoundContainer[];
  readonly deliver: (batch: RecordBatch) => unknown;
}): () => void {
  const { slots, deliver } = options;
  const paths = STARTED_PATHS.map((path) => Buffer.from(path));
  let startedIds = new Set<string>();
  const timer = setInterval(() => {
    const containers = slots();
    for (const container of containers.filter(({ containerId }) => !startedIds.has(containerId))) {
      if (container.isLearned)
        deliver(batchOf([{ ...container, state: 'learning' }], paths, 0, paths.length));
      if (container.state === 'enforced') deliver(batchOf([container], paths, 0, 1));
    }
    startedIds = new Set(containers.map(({ containerId }) => containerId));
  }, START_POLL_MS);
  return () => clearInterval(timer);
}

/** So many records with the longest arguments fill a ring buffer. */
export const HOSTILE_RECORDS = 230;

/** Replays `count` hostile shell commands for each new container that has credentials. */
export function replayHostileCommands(
  { slots, deliver }: Parameters<typeof replayStarts>[0],
  count: number,
): () => void {
  const startedIds = new Set<string>();
  let delivered: Promise<unknown> = Promise.resolve();
  const timer = setInterval(() => {
    const records: Buffer[] = [];
    for (const container of slots()) {
      if (container.credentials === undefined || startedIds.has(container.containerId)) continue;
      startedIds.add(container.containerId);
      for (let index = 0; index < count; index++) records.push(toHostileRecord(container, index));
    }
    if (records.length === 0) return;
    let end = 0;
    const offsets = Uint32Array.of(0, ...records.map(({ length }) => (end += length)));
    // The reader of a ring buffer delivers one batch at a time.
    delivered = delivered.then(async () => {
      await setImmediate();
      return deliver({ data: Buffer.concat(records), offsets });
    });
  }, START_POLL_MS);
  return () => clearInterval(timer);
}

function toHostileRecord(container: BoundContainer, number: number): Buffer {
  const path = Buffer.from('/bin/sh');
  const vector = Buffer.from(`sh\0-c\0${itemAt(HOSTILE_COMMANDS, number)} ${number}\0`);
  const header = Buffer.alloc(EXEC_EVENT_LAYOUT.size + path.length);
  writeRecord(header, 0, container, path, BigInt(number));
  header[OFFSETS.reason] = Reason.REASON_CALLER;
  header.writeUInt32LE(EventFlag.EVENT_HAS_CALL, OFFSETS.flags);
  const call = Buffer.alloc(CALL_LAYOUT.size);
  call.writeUInt16LE(vector.length, CALL_LAYOUT.offsets.arguments_bytes);
  return Buffer.concat([header, call, vector]);
}

/** Encodes records from number `first`, round robin over the containers. */
export function batchOf(
  containers: readonly BoundContainer[],
  paths: readonly Buffer[],
  first: number,
  count: number,
): RecordBatch {
  const numbers = Array.from({ length: count }, (_, index) => first + index);
  const offsets = new Uint32Array(count + 1);
  numbers.forEach((number, index) => {
    const size = EXEC_EVENT_LAYOUT.size + itemAt(paths, number).length;
    offsets[index + 1] = (offsets[index] ?? 0) + Math.ceil(size / RECORD_ALIGN_BYTES) * RECORD_ALIGN_BYTES;
  });
  const data = Buffer.alloc(offsets[count] ?? 0);
  numbers.forEach((number, index) => {
    const pathHash = BigInt(number % paths.length);
    writeRecord(data, offsets[index] ?? 0, itemAt(containers, number), itemAt(paths, number), pathHash);
  });
  return { data, offsets };
}

/** The deduplication entries of the records from number `first`. */
function seenOf(
  containers: readonly BoundContainer[],
  paths: readonly Buffer[],
  first: number,
  count: number,
): MapEntries {
  const keys = Buffer.alloc(count * SEEN_KEY_LAYOUT.size);
  const values = Buffer.alloc(count * SEEN_VALUE_LAYOUT.size);
  const bootNs = BigInt(Math.round(uptime() * 1e9));
  for (let index = 0; index < count; index++) {
    const number = first + index;
    const { slot, generation, state } = itemAt(containers, number);
    const [key, value] = [index * SEEN_KEY_LAYOUT.size, index * SEEN_VALUE_LAYOUT.size];
    const kind =
      state === 'learning' ? Mode.MODE_NONE : Mode.MODE_MONITOR | (Reason.REASON_UNLISTED << REASON_SHIFT);
    keys.writeBigUInt64LE(BigInt(number % paths.length), key + SEEN_KEY_LAYOUT.offsets.path_hash);
    keys.writeUInt32LE(slot, key + SEEN_KEY_LAYOUT.offsets.slot);
    keys.writeUInt32LE(generation, key + SEEN_KEY_LAYOUT.offsets.generation);
    keys.writeUInt32LE(LIST, key + SEEN_KEY_LAYOUT.offsets.list);
    keys.writeUInt32LE(kind, key + SEEN_KEY_LAYOUT.offsets.mode_and_reason);
    values.writeBigUInt64LE(1n, value + SEEN_VALUE_LAYOUT.offsets.count);
    values.writeBigUInt64LE(bootNs, value + SEEN_VALUE_LAYOUT.offsets.first_ns);
    values.writeBigUInt64LE(bootNs, value + SEEN_VALUE_LAYOUT.offsets.last_ns);
  }
  return { keys, values, count };
}

function itemAt<T>(items: readonly T[], number: number): T {
  const item = items[number % items.length];
  if (item === undefined) throw new RangeError('records need a container and a path');
  return item;
}

function writeRecord(
  data: Buffer,
  at: number,
  container: BoundContainer,
  path: Buffer,
  pathHash: bigint,
): void {
  const isLearned = container.state === 'learning';
  data.writeBigUInt64LE(process.hrtime.bigint(), at + OFFSETS.time_ns);
  data.writeBigUInt64LE(container.cgroupId, at + OFFSETS.cgroup);
  data.writeBigUInt64LE(pathHash, at + OFFSETS.path_hash);
  data.writeUInt32LE(container.slot, at + OFFSETS.slot);
  data.writeUInt32LE(container.generation, at + OFFSETS.generation);
  data.writeUInt32LE(LIST, at + OFFSETS.list);
  data.writeUInt32LE(container.pid, at + OFFSETS.pid);
  data.writeUInt32LE(1, at + OFFSETS.parent_pid);
  data.writeUInt32LE(path.length, at + OFFSETS.path_bytes);
  data[at + OFFSETS.kind] = isLearned ? EventKind.EVENT_LEARNED : EventKind.EVENT_VIOLATION;
  data[at + OFFSETS.mode] = isLearned ? Mode.MODE_NONE : Mode.MODE_MONITOR;
  data[at + OFFSETS.reason] = isLearned ? Reason.REASON_NONE : Reason.REASON_UNLISTED;
  data[at + OFFSETS.origin] = Origin.ORIGIN_ENTRYPOINT;
  data.write('tool', at + OFFSETS.command, 'latin1');
  data.write('sh', at + OFFSETS.parent_command, 'latin1');
  path.copy(data, at + EXEC_EVENT_LAYOUT.size);
}
