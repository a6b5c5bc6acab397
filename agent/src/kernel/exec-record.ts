// Reads the records that the BPF program writes to its ring buffers, and decodes them. bpf/abi.h defines their layout.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ContainerCredentials } from '../base/container-credentials.ts';
import { redactArguments } from '@runtime-enforcer/api/credentials/redaction';
import { displayExecutable } from '@runtime-enforcer/api/paths/executable-path';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import {
  FILE_STATES,
  FILE_USES,
  INIT_FILES,
  type FileFacts,
  toFileFacts,
  type FileState,
} from '@runtime-enforcer/api/resources/file-state';
import type { ViolationReason } from '@runtime-enforcer/api/resources/violation';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { policyAt, type BoundContainer } from '../base/bound-container.ts';
import { forEachPaced } from '../base/pacer.ts';
import type { BootClock } from './boot-clock.ts';
import { viewOf } from './bytes.ts';
import type { ContainerLookup, ExecEvent, ExecEventHandlers, KernelOrigin, SeenEntry } from './enforcer.ts';
import {
  CALL_LAYOUT,
  Caller,
  COMMAND_BYTES,
  EventKind,
  EXEC_EVENT_LAYOUT,
  Mode,
  Origin,
  PATH_BYTES_MAX,
  Reason,
  SEEN_KEY_LAYOUT,
  SEEN_VALUE_LAYOUT,
  EventFlag,
  EVENT_INIT_FILE_SHIFT,
  EVENT_STATE_SHIFT,
  EVENT_USE_SHIFT,
} from './gen/abi.ts';
import type { CountFailure } from './failures.ts';
import type { KernelMaps } from './maps.ts';
import type { Native, RecordBatch, RecordReader } from './native.ts';
import { recordKey } from './record-key.ts';

/** The maximum number of events that are read at once. Further events wait in the ring buffer. */
const EVENTS_PER_BATCH_MAX = 512;
/**
 * A batch of events is split into slices with about this many bytes of arguments, so that the agent can yield to the
 * event loop between them. For the worst arguments that a container can construct, redacting and sampling this many
 * bytes takes about 10 ms.
 */
const ARGUMENT_BYTES_PER_SLICE = 1000;

const REASONS: ReadonlyMap<number, ViolationReason> = new Map([
  [Reason.REASON_UNLISTED, 'Unlisted'],
  [Reason.REASON_UNRESOLVED, 'Unresolved'],
  [Reason.REASON_TOO_LONG, 'TooLong'],
  [Reason.REASON_UNLINKED, 'Unlinked'],
  [Reason.REASON_MEMFD, 'Memfd'],
  [Reason.REASON_FOREIGN_MOUNT, 'ForeignMount'],
  [Reason.REASON_OTHER_MOUNT_NAMESPACE, 'OtherMountNamespace'],
  [Reason.REASON_NO_SCRATCH, 'NoScratch'],
  [Reason.REASON_NO_POLICY, 'NoPolicy'],
  [Reason.REASON_CHANGED, 'Changed'],
  [Reason.REASON_DENIED, 'Denied'],
  [Reason.REASON_CALLER, 'Caller'],
  [Reason.REASON_COMMAND, 'Command'],
]);

const ORIGINS: ReadonlyMap<number, KernelOrigin> = new Map([
  [Origin.ORIGIN_ENTRYPOINT, 'entrypoint'],
  [Origin.ORIGIN_EXEC, 'exec'],
]);

const RUNTIME_CALLERS: ReadonlyMap<number, string> = new Map([
  [Caller.CALLER_FIRST_PROGRAM, FIRST_PROGRAM],
  [Caller.CALLER_RUNTIME, RUNTIME],
]);

/**
 * The maximum length of the path in an event. The BPF program's buffer holds one byte more than the longest valid path,
 * and a path that is too long can fill that buffer.
 */
const PATH_TEXT_MAX_BYTES = PATH_BYTES_MAX + 1;

const EVENT = EXEC_EVENT_LAYOUT.offsets;
const CALL = CALL_LAYOUT.offsets;
const SEEN_KEY = SEEN_KEY_LAYOUT.offsets;
const SEEN_VALUE = SEEN_VALUE_LAYOUT.offsets;

/** Starts reading the ring buffers of violations and of learned execs. An error in a handler is logged and counted. */
export function readExecEvents(
  parts: { native: Native; maps: KernelMaps; log: Logger; countFailure: CountFailure },
  clock: BootClock,
  lookup: ContainerLookup,
  handlers: ExecEventHandlers,
): RecordReader {
  const { native, maps } = parts;
  return native.startReader(
    [maps.violationEvents, maps.learningEvents],
    (_index, batch) => handleBatch(batch, { ...parts, clock, lookup, handlers }),
    { maxBatch: EVENTS_PER_BATCH_MAX },
  );
}

/**
 * Decodes a batch of events, and passes them to the handlers in order. Never rejects. The work is split up so that it
 * does not block the event loop. A container's first event with arguments waits until the container's environment has
 * been searched for credentials, which the redaction needs.
 */
export async function handleBatch(
  batch: RecordBatch,
  parts: {
    clock: BootClock;
    lookup: ContainerLookup;
    handlers: ExecEventHandlers;
    log: Logger;
    countFailure: CountFailure;
  },
): Promise<void> {
  const { clock, lookup, handlers, log, countFailure } = parts;
  await forEachPaced(splitByArguments(batch), async (slice) => {
    try {
      const unsearched = findUnsearched(slice, lookup);
      if (unsearched.length > 0) await forEachPaced(untilSearched(unsearched), (each) => each.searchNext());
      deliverExecEvents(decodeExecEvents(slice, clock, lookup, countFailure), handlers);
    } catch (error) {
      countFailure('event_handler');
      handlers.failed(slice.offsets.length - 1);
      log.error({ err: error }, 'failed to handle a batch of exec records');
    }
  });
}

function findUnsearched({ data, offsets }: RecordBatch, lookup: ContainerLookup): ContainerCredentials[] {
  const view = viewOf(data);
  const unsearched: ContainerCredentials[] = [];
  for (let next = 1; next < offsets.length; next++) {
    const start = offsets[next - 1] ?? 0;
    if (countArgumentBytes(view, start, Math.min(offsets[next] ?? 0, data.length)) === 0) continue;
    const slot = view.getUint32(start + EVENT.slot, true);
    const credentials = lookup(slot, view.getUint32(start + EVENT.generation, true))?.credentials;
    if (credentials !== 'unknown' && credentials?.isSearched === false) unsearched.push(credentials);
  }
  return unsearched;
}

/**
 * Yields each container's credentials repeatedly, until its environment has been searched completely. The caller
 * searches one more part for each item, and so can pause between the parts.
 */
function* untilSearched(all: readonly ContainerCredentials[]): Generator<ContainerCredentials> {
  for (const credentials of all) while (!credentials.isSearched) yield credentials;
}

function* splitByArguments({ data, offsets }: RecordBatch): Generator<RecordBatch> {
  const view = viewOf(data);
  let first = 0;
  let bytes = 0;
  for (let next = 1; next < offsets.length; next++) {
    bytes += countArgumentBytes(view, offsets[next - 1] ?? 0, Math.min(offsets[next] ?? 0, data.length));
    if (bytes < ARGUMENT_BYTES_PER_SLICE && next < offsets.length - 1) continue;
    yield { data, offsets: offsets.subarray(first, next + 1) };
    first = next;
    bytes = 0;
  }
}

function countArgumentBytes(view: DataView, start: number, end: number): number {
  const pathStart = start + EXEC_EVENT_LAYOUT.size;
  if (pathStart > end || (view.getUint32(start + EVENT.flags, true) & EventFlag.EVENT_HAS_CALL) === 0)
    return 0;
  const callStart = pathStart + view.getUint32(start + EVENT.path_bytes, true);
  return callStart + CALL_LAYOUT.size > end ? 0 : view.getUint16(callStart + CALL.arguments_bytes, true);
}

/** Passes violations and learned execs to their handlers. Errors of a handler are not caught. */
export function deliverExecEvents(events: readonly ExecEvent[], handlers: ExecEventHandlers): void {
  const { violation = [], learned = [] } = Object.groupBy(events, ({ kind }) => kind);
  handlers.violation(violation);
  handlers.learned(learned);
}

/** Decodes a batch of ring buffer records into events. Malformed records are skipped and counted. */
export function decodeExecEvents(
  { data, offsets }: RecordBatch,
  clock: BootClock,
  lookup: ContainerLookup,
  countFailure: CountFailure,
): ExecEvent[] {
  const events: ExecEvent[] = [];
  const view = viewOf(data);
  for (let i = 0; i + 1 < offsets.length; i++) {
    const event = decodeExecEvent(view, offsets[i] ?? 0, offsets[i + 1] ?? 0, clock, lookup, countFailure);
    if (event === undefined) countFailure('event_undecodable');
    else events.push(event);
  }
  return events;
}

function decodeExecEvent(
  view: DataView,
  start: number,
  end: number,
  clock: BootClock,
  lookup: ContainerLookup,
  countFailure: CountFailure,
): ExecEvent | undefined {
  const pathStart = start + EXEC_EVENT_LAYOUT.size;
  if (pathStart > end || end > view.byteLength) return undefined;
  const u32 = (offset: number): number => view.getUint32(start + offset, true);
  const pathBytes = u32(EVENT.path_bytes);
  // The record need not end with the path, because the caller and the arguments may follow the path.
  if (pathBytes > PATH_TEXT_MAX_BYTES || pathStart + pathBytes > end) return undefined;

  const kind = kindOf(view.getUint8(start + EVENT.kind));
  const mode = view.getUint8(start + EVENT.mode);
  const reason = view.getUint8(start + EVENT.reason);
  if (kind === undefined || (kind === 'violation' && !REASONS.has(reason))) return undefined;

  const flags = u32(EVENT.flags);
  const fileState = toFileState((flags >> EVENT_STATE_SHIFT) & 7);
  const slot = u32(EVENT.slot);
  const generation = u32(EVENT.generation);
  const container = lookup(slot, generation);
  const path = bytesAt(view, pathStart, pathBytes).slice();
  const hasCall = (flags & EventFlag.EVENT_HAS_CALL) !== 0;
  const call = hasCall ? decodeCall(view, pathStart + pathBytes, end, { path, container, countFailure }) : {};
  if (call === undefined) return undefined;
  const fileFacts = fileState && decodeFileFacts(fileState, flags);
  const event: Writable<ExecEvent> = {
    kind,
    key: recordKey(
      slot,
      generation,
      u32(EVENT.list),
      mode | (reason << 8) | ((flags & ~EventFlag.EVENT_HAS_CALL) << 16),
      view.getBigUint64(start + EVENT.path_hash, true),
    ),
    timeMs: clock.epochMs(view.getBigUint64(start + EVENT.time_ns, true)),
    slot,
    generation,
    cgroupId: view.getBigUint64(start + EVENT.cgroup, true),
    container,
    path,
    mode: modeOf(mode),
    reason: reasonOf(reason, container, slot),
    ...fileFacts,
    ...call,
    origin: ORIGINS.get(view.getUint8(start + EVENT.origin)) ?? 'unknown',
    pid: u32(EVENT.pid),
    parentPid: u32(EVENT.parent_pid),
    uid: u32(EVENT.uid),
    command: commandAt(view, start + EVENT.command),
    parentCommand: commandAt(view, start + EVENT.parent_command),
  };
  if ((flags & EventFlag.EVENT_HOST_FILE) !== 0) event.foreignRoot = true;
  if ((flags & EventFlag.EVENT_CALLER_CHANGED) !== 0) event.callerChanged = true;
  return event;
}

function decodeFileFacts(fileState: FileState, flags: number): FileFacts {
  return toFileFacts({
    fileState,
    loadedAs: FILE_USES[(flags >> EVENT_USE_SHIFT) & 3],
    readOnlyVolume: (flags & EventFlag.EVENT_READ_ONLY_VOLUME) !== 0,
    initFile: INIT_FILES[((flags >> EVENT_INIT_FILE_SHIFT) & 3) - 1],
    sharedMapping: (flags & EventFlag.EVENT_SHARED_MAPPING) !== 0,
  });
}

function decodeCall(
  view: DataView,
  start: number,
  end: number,
  {
    path,
    container,
    countFailure,
  }: Pick<ExecEvent, 'path' | 'container'> & { readonly countFailure: CountFailure },
): Call | undefined {
  const callerStart = start + CALL_LAYOUT.size;
  if (callerStart > end) return undefined;
  const callerBytes = view.getUint16(start + CALL.caller_bytes, true);
  const argumentsBytes = view.getUint16(start + CALL.arguments_bytes, true);
  if (callerStart + callerBytes + argumentsBytes > end) return undefined;
  const caller =
    callerBytes === 0
      ? RUNTIME_CALLERS.get(view.getUint8(start + CALL.caller))
      : displayExecutable(bytesAt(view, callerStart, callerBytes), 'file');
  const call: Writable<Call> = {};
  if (caller !== undefined) call.caller = caller;
  const isCut = view.getUint8(start + CALL.is_cut) !== 0;
  if (isCut) call.argumentsTruncated = true;
  if (argumentsBytes === 0) return call;
  const credentials = container?.credentials;
  const redacted = redactArguments(bytesAt(view, callerStart + callerBytes, argumentsBytes), {
    executablePath: displayExecutable(path, 'file'),
    isCut,
    known: credentials === 'unknown' ? credentials : credentials?.toKnown(),
  });
  if (redacted.arguments === undefined) countFailure('arguments_withheld');
  else if (credentials !== 'unknown' && credentials?.isComplete === false)
    countFailure('credentials_over_limit');
  return { ...call, ...redacted };
}

/** Decodes one entry of the `seen` map. `key` and `value` are the entry's byte offsets in `keys` and `values`. */
export function seenEntryAt(
  keys: DataView,
  key: number,
  values: DataView,
  value: number,
  clock: BootClock,
  lookup: ContainerLookup,
): SeenEntry {
  const slot = keys.getUint32(key + SEEN_KEY.slot, true);
  const generation = keys.getUint32(key + SEEN_KEY.generation, true);
  const modeAndReason = keys.getUint32(key + SEEN_KEY.mode_and_reason, true);
  const pathHash = keys.getBigUint64(key + SEEN_KEY.path_hash, true);
  const container = lookup(slot, generation);
  const entry: Writable<SeenEntry> = {
    key: recordKey(slot, generation, keys.getUint32(key + SEEN_KEY.list, true), modeAndReason, pathHash),
    slot,
    generation,
    container,
    pathHash,
    mode: modeOf(modeAndReason & 255),
    reason: reasonOf((modeAndReason >> 8) & 255, container, slot),
    count: values.getBigUint64(value + SEEN_VALUE.count, true),
    firstMs: clock.epochMs(values.getBigUint64(value + SEEN_VALUE.first_ns, true)),
    lastMs: clock.epochMs(values.getBigUint64(value + SEEN_VALUE.last_ns, true)),
  };
  if (((modeAndReason >> (16 + EVENT_USE_SHIFT)) & 3) !== 0) entry.isLoad = true;
  return entry;
}

/** Decodes the kernel's `enum file_state`. Code 0 means unknown, and the others follow the order of `FILE_STATES`. */
export function toFileState(code: number): FileState | undefined {
  return code === 0 ? undefined : FILE_STATES[code - 1];
}

function kindOf(kind: number): ExecEvent['kind'] | undefined {
  if (kind === EventKind.EVENT_VIOLATION) return 'violation';
  return kind === EventKind.EVENT_LEARNED ? 'learned' : undefined;
}

function modeOf(mode: number): ExecEvent['mode'] {
  if (mode === Mode.MODE_MONITOR) return 'monitor';
  return mode === Mode.MODE_PROTECT ? 'protect' : undefined;
}

/**
 * Decodes the reason of a violation. The kernel reports `Unlisted` also for a container that the policy does not name,
 * because it sees only an empty allow-list. This function turns that case into `UnlistedContainer`.
 */
function reasonOf(
  reason: number,
  container: BoundContainer | undefined,
  slot: number,
): ViolationReason | undefined {
  const name = REASONS.get(reason);
  return name === 'Unlisted' && container && policyAt(container, slot)?.listed === false
    ? 'UnlistedContainer'
    : name;
}

/** Decodes the name of a process (`comm`), which is up to 15 arbitrary bytes followed by a zero. */
function commandAt(view: DataView, start: number): string {
  const bytes = bytesAt(view, start, COMMAND_BYTES);
  const end = bytes.indexOf(0);
  return displayExecutable(end < 0 ? bytes : bytes.subarray(0, end), 'file');
}

function bytesAt(view: DataView, start: number, length: number): Uint8Array {
  return new Uint8Array(view.buffer, view.byteOffset + start, length);
}

type Call = Pick<ExecEvent, 'caller' | 'arguments' | 'argumentsTruncated'>;
