// Plays the kernel program of one node on maps in memory. It decides an exec from the maps, with the matcher, which
// test/node/kernel/rules.native.test.ts holds equal to bpf/rules.h. It reports as bpf/events.h does: a record for the first
// exec of a kind, and counters for the repeats. Maps and unread records outlive an agent, as pinned ones do.

import { hash } from 'node:crypto';
import { uptime } from 'node:os';
import { basename } from 'node:path';
import type { PolicySlot } from '@runtime-enforcer/agent/containers/slot-entry';
import { u32 } from '@runtime-enforcer/agent/kernel/bytes';
import {
  CALL_LAYOUT,
  Caller,
  COMMAND_BYTES,
  CONTAINER_COUNTERS_LAYOUT,
  EVENT_INIT_FILE_SHIFT,
  EVENT_STATE_SHIFT,
  EVENT_USE_SHIFT,
  EventFlag,
  EventKind,
  EXEC_EVENT_LAYOUT,
  Mode,
  Origin,
  Reason,
  SEEN_KEY_LAYOUT,
  SEEN_VALUE_LAYOUT,
} from '@runtime-enforcer/agent/kernel/gen/abi';
import type { KernelMaps } from '@runtime-enforcer/agent/kernel/maps';
import type { NativeMap, RecordBatch, RecordReader } from '@runtime-enforcer/agent/kernel/native';
import { createMemoryMaps } from '@runtime-enforcer/agent/testing/memory-maps';
import type { PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { toProtectingRules } from '@runtime-enforcer/api/policy/effective-rules';
import { decide, type ExecAttempt } from '@runtime-enforcer/api/policy/matcher';
import { MAX_COMMAND_BYTES } from '@runtime-enforcer/api/resources/limits';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import { FILE_STATES, FILE_USES, INIT_FILES } from '@runtime-enforcer/api/resources/file-state';
import type { ViolationReason } from '@runtime-enforcer/api/resources/violation';
import { type Binding, findBindings, readRules } from './rules-in-maps.ts';

/** Room for a few tables of shell commands. */
const CAPACITY = 16_384;
const NS_PER_MS = 1_000_000n;
const CALLERS = new Map<string | undefined, number>([
  [FIRST_PROGRAM, Caller.CALLER_FIRST_PROGRAM],
  [RUNTIME, Caller.CALLER_RUNTIME],
]);

/** `reported`: a violation in monitor mode. */
export type Verdict = 'allowed' | 'reported' | 'denied';

/** What the policies of a container make of an exec. */
export interface KernelDecision {
  /** The strictest of `byRole`. */
  readonly verdict: Verdict;
  /** Empty if no policy checks the container. */
  readonly byRole: ReadonlyMap<PolicyRole, Verdict>;
}

/** The process that calls `execve`. */
export interface Task {
  readonly cgroupId: bigint;
  readonly pid: number;
}

/** What a record says apart from the exec. */
interface Report {
  readonly slot: PolicySlot;
  readonly list: number;
  readonly mode: number;
  readonly reason: number;
  readonly hasState: boolean;
  readonly hasArguments: boolean;
}

export class MemoryKernel {
  readonly maps: KernelMaps;
  /** By ring buffer. */
  readonly #unread = new Map<NativeMap, Buffer[]>();
  readonly #readers = new Map<NativeMap, (batch: RecordBatch) => void>();

  constructor(capacity = CAPACITY) {
    this.maps = createMemoryMaps({ capacity, hasSeen: true });
  }

  /** Like `exec`, without a record and without counting. */
  decide({ cgroupId }: Task, attempt: ExecAttempt): KernelDecision {
    return this.decideBy(findBindings(this.maps, cgroupId)?.bindings ?? [], attempt);
  }

  /** Like `decide`, for an exec that has already found its slots. */
  decideBy(bindings: readonly Binding[], attempt: ExecAttempt): KernelDecision {
    const byRole = new Map<PolicyRole, Verdict>();
    for (const binding of bindings) {
      const violation = binding.mode === 'protect' ? 'denied' : 'reported';
      byRole.set(binding.role ?? 'named', this.#findReason(binding, attempt) ? violation : 'allowed');
    }
    return { verdict: strictest(byRole.values()), byRole };
  }

  exec(task: Task, attempt: ExecAttempt): Verdict {
    const { verdict } = this.decide(task, attempt);
    const isLoad = attempt.loadedAs === 'Library';
    const { first, bindings = [] } = findBindings(this.maps, task.cgroupId) ?? {};
    for (const binding of bindings) {
      const reason = this.#findReason(binding, attempt);
      if (reason === undefined) continue;
      const { list = 0, enabled = [] } = binding.word ?? {};
      this.#report(task, attempt, {
        slot: binding,
        list,
        mode: binding.mode === 'protect' ? Mode.MODE_PROTECT : Mode.MODE_MONITOR,
        reason: toReasonCode(reason),
        hasState: isLoad || enabled.includes('drift') || enabled.includes('imageFiles'),
        hasArguments: !isLoad && enabled.includes('violationArguments'),
      });
    }
    const isLearnable = !isLoad || attempt.fileState !== 'Image';
    if (first?.learn === true && isLearnable && verdict !== 'denied') {
      const isShellCall = !CALLERS.has(attempt.caller) && ['-c', '-s'].includes(attempt.command?.[1] ?? '');
      this.#report(task, attempt, {
        slot: first,
        list: 0,
        mode: Mode.MODE_NONE,
        reason: Reason.REASON_NONE,
        hasState: true,
        hasArguments: first.learnCommands === true && isShellCall,
      });
    }
    return verdict;
  }

  /** As `Native.startReader`. */
  startReader(
    ringBuffers: readonly NativeMap[],
    onBatch: (index: number, batch: RecordBatch) => void,
  ): RecordReader {
    for (const [index, ringBuffer] of ringBuffers.entries()) {
      this.#readers.set(ringBuffer, (batch) => onBatch(index, batch));
      setImmediate(() => this.#deliver(ringBuffer));
    }
    return {
      stop: () => {
        for (const ringBuffer of ringBuffers) this.#readers.delete(ringBuffer);
        return Promise.resolve();
      },
    };
  }

  #findReason({ word }: Binding, attempt: ExecAttempt): ViolationReason | undefined {
    if (word === undefined) return 'NoPolicy';
    const decision = decide(toProtectingRules(readRules(this.maps, word, attempt)), attempt);
    return decision.outcome === 'violation' ? decision.reason : undefined;
  }

  #report(task: Task, attempt: ExecAttempt, report: Report): void {
    const { maps } = this;
    const isLearned = report.mode === Mode.MODE_NONE;
    const nowNs = BigInt(Math.round(uptime() * 1_000)) * NS_PER_MS;
    const { record, key } = encodeRecord(task, attempt, report, nowNs);
    const { count, first_ns: firstNs, last_ns: lastNs } = SEEN_VALUE_LAYOUT.offsets;
    const seen = Buffer.from(maps.seen.lookup(key) ?? new Uint8Array(SEEN_VALUE_LAYOUT.size));
    if (increment(seen, count) === 1n) {
      seen.writeBigUInt64LE(nowNs, firstNs);
      this.#send(isLearned ? maps.learningEvents : maps.violationEvents, record);
    }
    seen.writeBigUInt64LE(nowNs, lastNs);
    maps.seen.update(key, seen);

    const slot = u32(report.slot.slot);
    const counters = Buffer.from(maps.containerCounters.lookup(slot) ?? []);
    increment(counters, CONTAINER_COUNTERS_LAYOUT.offsets[isLearned ? 'learned' : 'violations']);
    maps.containerCounters.update(slot, counters);
    if (!maps.slotMarks.holds(slot, u32(0))) return;
    maps.slotMarks.update(slot, u32(1));
    this.#send(maps.markedSlots, Buffer.from(slot));
  }

  #send(ringBuffer: NativeMap, record: Buffer): void {
    this.#unread.set(ringBuffer, [...(this.#unread.get(ringBuffer) ?? []), record]);
    setImmediate(() => this.#deliver(ringBuffer));
  }

  #deliver(ringBuffer: NativeMap): void {
    const [reader, records] = [this.#readers.get(ringBuffer), this.#unread.get(ringBuffer)];
    if (reader === undefined || records === undefined) return;
    this.#unread.delete(ringBuffer);
    const offsets = [0];
    for (const { length } of records) offsets.push((offsets.at(-1) ?? 0) + length);
    reader({ data: new Uint8Array(Buffer.concat(records)), offsets: Uint32Array.from(offsets) });
  }
}

function strictest(verdicts: Iterable<Verdict>): Verdict {
  const found = new Set(verdicts);
  if (found.has('denied')) return 'denied';
  return found.has('reported') ? 'reported' : 'allowed';
}

function increment(bytes: Buffer, offset: number): bigint {
  const value = bytes.readBigUInt64LE(offset) + 1n;
  bytes.writeBigUInt64LE(value, offset);
  return value;
}

function toReasonCode(reason: ViolationReason): number {
  const name = `REASON${reason.replaceAll(/[A-Z]/g, '_$&').toUpperCase()}`;
  return Reason[name as keyof typeof Reason];
}

/** A `struct exec_event` with its path and call, and its `struct seen_key`. */
function encodeRecord(task: Task, attempt: ExecAttempt, report: Report, nowNs: bigint) {
  const { path, caller = '', command = [], fileState = 'Image', readOnlyVolume, initFile } = attempt;
  const { slot, list, mode, reason } = report;
  const callerPath = Buffer.from(CALLERS.has(caller) ? '' : caller);
  const whole = Buffer.from(report.hasArguments ? command.map((each) => `${each}\0`).join('') : '');
  const isCut = whole.length > MAX_COMMAND_BYTES;
  const argumentBytes = isCut
    ? Buffer.concat([whole.subarray(0, MAX_COMMAND_BYTES - 1), Buffer.of(0)])
    : whole;
  const call = Buffer.alloc(CALL_LAYOUT.size);
  call.writeUInt16LE(callerPath.length, CALL_LAYOUT.offsets.caller_bytes);
  call.writeUInt16LE(argumentBytes.length, CALL_LAYOUT.offsets.arguments_bytes);
  call.writeUInt8(Number(isCut), CALL_LAYOUT.offsets.is_cut);
  call.writeUInt8(CALLERS.get(caller) ?? Caller.CALLER_PROGRAM, CALL_LAYOUT.offsets.caller);
  const texts = Buffer.concat([path, call, callerPath, argumentBytes]);
  const pathHash = hash('sha256', texts, 'buffer').readBigUInt64LE();
  let flags = FILE_USES.indexOf(attempt.loadedAs ?? 'Program') << EVENT_USE_SHIFT;
  if (report.hasState) flags |= (FILE_STATES.indexOf(fileState) + 1) << EVENT_STATE_SHIFT;
  if (report.hasState && readOnlyVolume === true) flags |= EventFlag.EVENT_READ_ONLY_VOLUME;
  if (report.hasState && initFile !== undefined)
    flags |= (INIT_FILES.indexOf(initFile) + 1) << EVENT_INIT_FILE_SHIFT;
  const isFromRuntime = caller === RUNTIME || attempt.descendsFromRuntime === true;

  const event = Buffer.alloc(EXEC_EVENT_LAYOUT.size);
  const at = EXEC_EVENT_LAYOUT.offsets;
  event.writeBigUInt64LE(nowNs, at.time_ns);
  event.writeBigUInt64LE(task.cgroupId, at.cgroup);
  event.writeBigUInt64LE(pathHash, at.path_hash);
  event.writeUInt32LE(slot.slot, at.slot);
  event.writeUInt32LE(slot.generation, at.generation);
  event.writeUInt32LE(slot.policyId, at.policy);
  event.writeUInt32LE(list, at.list);
  event.writeUInt32LE(task.pid, at.pid);
  event.writeUInt32LE(path.length, at.path_bytes);
  event.writeUInt8(mode === Mode.MODE_NONE ? EventKind.EVENT_LEARNED : EventKind.EVENT_VIOLATION, at.kind);
  event.writeUInt8(mode, at.mode);
  event.writeUInt8(reason, at.reason);
  event.writeUInt8(isFromRuntime ? Origin.ORIGIN_EXEC : Origin.ORIGIN_ENTRYPOINT, at.origin);
  event.writeUInt32LE(flags | EventFlag.EVENT_HAS_CALL, at.flags);
  event.write(CALLERS.has(caller) ? 'runc:[2:INIT]' : basename(caller), at.command, COMMAND_BYTES - 1);

  const key = Buffer.alloc(SEEN_KEY_LAYOUT.size);
  const { offsets } = SEEN_KEY_LAYOUT;
  key.writeBigUInt64LE(pathHash, offsets.path_hash);
  key.writeUInt32LE(slot.slot, offsets.slot);
  key.writeUInt32LE(slot.generation, offsets.generation);
  key.writeUInt32LE(list, offsets.list);
  key.writeUInt32LE(mode | (reason << 8) | (flags << 16), offsets.mode_and_reason);
  return { record: Buffer.concat([event, texts]), key };
}
