import { ContainerCredentials } from '../base/container-credentials.ts';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { BoundContainer, ContainerPolicy } from '../base/bound-container.ts';
import { fakeContainer, fakeReporting } from '../testing/fake-kernel.ts';
import { createBootClock } from './boot-clock.ts';
import { decodeExecEvents, handleBatch, readExecEvents, seenEntryAt } from './exec-record.ts';
import {
  CALL_LAYOUT,
  Caller,
  EventFlag,
  EventKind,
  EXEC_EVENT_LAYOUT,
  SEEN_KEY_LAYOUT,
  SEEN_VALUE_LAYOUT,
} from './gen/abi.ts';
import type { KernelMaps } from './maps.ts';
import type { ExecEventHandlers } from './enforcer.ts';
import type { Native } from './native.ts';

const clock = createBootClock({ uptime: () => 100, now: () => 1_000_000 });
const { offsets: AT } = EXEC_EVENT_LAYOUT;

interface Fields {
  readonly kind?: number;
  readonly mode?: number;
  readonly reason?: number;
  readonly origin?: number;
  readonly path?: Uint8Array;
  readonly command?: Uint8Array;
  readonly pathBytes?: number;
}

function record(fields: Fields = {}): Buffer {
  const { kind = 2, mode = 2, reason = 1, origin = 1, path = Buffer.from('/bin/x'), command } = fields;
  const bytes = Buffer.alloc(EXEC_EVENT_LAYOUT.size + path.length);
  bytes.writeBigUInt64LE(90_000_000_000n, AT.time_ns);
  bytes.writeBigUInt64LE(4_711n, AT.cgroup);
  bytes.writeBigUInt64LE(0xfedc_ba98_7654_3210n, AT.path_hash);
  for (const [at, value] of [
    [AT.slot, 9],
    [AT.generation, 3],
    [AT.policy, 5],
    [AT.list, 6],
    [AT.pid, 123],
    [AT.parent_pid, 122],
    [AT.uid, 0xffff_fffe],
    [AT.path_bytes, fields.pathBytes ?? path.length],
  ] as const) {
    bytes.writeUInt32LE(value, at);
  }
  bytes.writeUInt8(kind, AT.kind);
  bytes.writeUInt8(mode, AT.mode);
  bytes.writeUInt8(reason, AT.reason);
  bytes.writeUInt8(origin, AT.origin);
  bytes.set(command ?? Buffer.from('sh'), AT.command);
  bytes.set(Buffer.from('0123456789abcdef'), AT.parent_command);
  bytes.set(path, EXEC_EVENT_LAYOUT.size);
  return bytes;
}

function decode(records: readonly Uint8Array[], policy?: Pick<ContainerPolicy, 'listed'>) {
  const offsets = Uint32Array.from([
    0,
    ...records.map((_, i) => records.slice(0, i + 1).reduce((n, r) => n + r.length, 0)),
  ]);
  let undecodable = 0;
  const lookups: [number, number][] = [];
  const events = decodeExecEvents(
    { data: Buffer.concat(records), offsets },
    clock,
    (slot, generation) => {
      lookups.push([slot, generation]);
      return (
        policy &&
        fakeContainer({
          policies: [{ role: 'named', key: 'shop/web', slot, generation, policyId: 1, ...policy }],
        })
      );
    },
    () => undecodable++,
  );
  return { events, undecodable, lookups };
}

describe('exec records', () => {
  it('are decoded with all fields', () => {
    const { events, lookups } = decode([record()]);
    expect(events).toEqual([
      {
        kind: 'violation',
        key: '9.3.6.258.fedcba9876543210',
        timeMs: 990_000,
        slot: 9,
        generation: 3,
        cgroupId: 4_711n,
        container: undefined,
        path: Uint8Array.from(Buffer.from('/bin/x')),
        mode: 'protect',
        reason: 'Unlisted',
        origin: 'entrypoint',
        pid: 123,
        parentPid: 122,
        uid: 0xffff_fffe,
        command: 'sh',
        parentCommand: '0123456789abcdef',
      },
    ]);
    expect(lookups).toEqual([[9, 3]]);
  });

  it('name the caller and the arguments, if the program has sent them', () => {
    const withCall = (caller: number, path: string, vector: string, missing = 0): Buffer => {
      const header = record();
      header.writeUInt32LE(EventFlag.EVENT_HAS_CALL, AT.flags);
      const call = Buffer.from([path.length, 0, vector.length + missing, 0, caller, 1]);
      return Buffer.concat([header, call, Buffer.from(path + vector, 'latin1')]);
    };
    const { events, undecodable } = decode([
      withCall(Caller.CALLER_PROGRAM, '/a\u00FF', 'sh\0\0\n\0'),
      withCall(Caller.CALLER_RUNTIME, '', ''),
      withCall(Caller.CALLER_PROGRAM, '', ''),
      withCall(Caller.CALLER_PROGRAM, '/a', 'sh\0', 1),
    ]);
    expect(events.map(({ caller, arguments: vector, key }) => [caller, vector, key])).toEqual([
      [String.raw`/a\xff`, ['sh', '', String.raw`\x0a`], '9.3.6.258.fedcba9876543210'],
      ['Runtime', undefined, '9.3.6.258.fedcba9876543210'],
      [undefined, undefined, '9.3.6.258.fedcba9876543210'],
    ]);
    expect(undecodable).toBe(1);
  });

  it('have no mode and reason where they were learned', () => {
    const { events } = decode([record({ kind: 1, mode: 0, reason: 0, origin: 2 })]);
    expect(events).toMatchObject([{ kind: 'learned', mode: undefined, reason: undefined, origin: 'exec' }]);
  });

  it('mark a container that the policy does not name', () => {
    expect(decode([record()], { listed: false }).events).toMatchObject([{ reason: 'UnlistedContainer' }]);
    expect(decode([record()], { listed: true }).events).toMatchObject([{ reason: 'Unlisted' }]);
    expect(decode([record({ reason: 5 })], { listed: false }).events).toMatchObject([{ reason: 'Memfd' }]);
  });

  it('keep bytes as they are, and command names printable', () => {
    const { events } = decode([
      record({ path: Buffer.from([0x2f, 0xff, 0x0a]), command: Buffer.from('a\n\u001b[31m\u202e') }),
    ]);
    expect(events[0]?.path).toEqual(Uint8Array.from([0x2f, 0xff, 0x0a]));
    expect(events[0]?.command).toBe(String.raw`a\x0a\x1b[31m\xe2\x80\xae`);
  });

  it('keep no reference to the batch', () => {
    const { events } = decode([record(), record()]);
    expect(events[1]?.path.buffer.byteLength).toBe(6);
  });

  it('of all lengths of a path are read, the empty and the longest one too', () => {
    for (const length of [0, 1, 508, 4_095, 4_096]) {
      expect(decode([record({ path: new Uint8Array(length).fill(0x61) })]).events[0]?.path).toHaveLength(
        length,
      );
    }
  });

  it.each([
    ['cut short', record().subarray(0, 40)],
    ['empty', Buffer.alloc(0)],
    ['with a path beyond its end', record({ pathBytes: 7 })],
    ['with a path beyond all bounds', record({ pathBytes: 0xffff_ffff })],
    ['of no kind', record({ kind: 9 })],
    ['of a violation without a reason', record({ reason: 0 })],
    ['of an unknown reason', record({ reason: 200 })],
  ])('%s are left out and counted, and the others still read', (_, broken) => {
    const { events, undecodable } = decode([record(), broken, record()]);
    expect(undecodable).toBe(1);
    expect(events).toHaveLength(2);
  });
});

describe('counts of records', () => {
  it('have the key of the record that they repeat', () => {
    const keys = Buffer.alloc(SEEN_KEY_LAYOUT.size * 2);
    const values = Buffer.alloc(SEEN_VALUE_LAYOUT.size * 2);
    const base = SEEN_KEY_LAYOUT.size;
    keys.writeBigUInt64LE(0xfedc_ba98_7654_3210n, base + SEEN_KEY_LAYOUT.offsets.path_hash);
    keys.writeUInt32LE(9, base + SEEN_KEY_LAYOUT.offsets.slot);
    keys.writeUInt32LE(3, base + SEEN_KEY_LAYOUT.offsets.generation);
    keys.writeUInt32LE(6, base + SEEN_KEY_LAYOUT.offsets.list);
    keys.writeUInt32LE(2 | (1 << 8), base + SEEN_KEY_LAYOUT.offsets.mode_and_reason);
    values.writeBigUInt64LE(2n ** 40n, SEEN_VALUE_LAYOUT.size);
    values.writeBigUInt64LE(10_000_000_000n, SEEN_VALUE_LAYOUT.size + SEEN_VALUE_LAYOUT.offsets.first_ns);
    values.writeBigUInt64LE(20_000_000_000n, SEEN_VALUE_LAYOUT.size + SEEN_VALUE_LAYOUT.offsets.last_ns);
    const view = ({ buffer, byteOffset, byteLength }: Buffer) => new DataView(buffer, byteOffset, byteLength);
    const value = SEEN_VALUE_LAYOUT.size;
    const entry = seenEntryAt(view(keys), base, view(values), value, clock, () => undefined);
    expect(entry).toMatchObject({
      key: decode([record()]).events[0]?.key,
      count: 2n ** 40n,
      firstMs: 910_000,
      lastMs: 920_000,
      mode: 'protect',
      reason: 'Unlisted',
    });
  });
});

describe('readExecEvents', () => {
  async function readShellCommands(texts: readonly string[], credentials: BoundContainer['credentials']) {
    const startReader = vi.fn<Native['startReader']>();
    const countFailure = vi.fn<(place: string) => void>();
    const handlers = {
      violation: vi.fn<ExecEventHandlers['violation']>(),
      learned: vi.fn(),
      failed: vi.fn(),
    };
    const native = { startReader } as unknown as Native;
    const parts = { native, maps: {} as KernelMaps, log: fakeReporting().log, countFailure };
    readExecEvents(parts, clock, () => fakeContainer({ credentials }), handlers);
    const records = texts.map((text) => {
      const [header, call, vector] = [
        record(),
        Buffer.alloc(CALL_LAYOUT.size),
        Buffer.from(`sh\0-c\0${text}\0`),
      ];
      header.writeUInt32LE(EventFlag.EVENT_HAS_CALL, AT.flags);
      call.writeUInt16LE(vector.length, CALL_LAYOUT.offsets.arguments_bytes);
      return Buffer.concat([header, call, vector]);
    });
    let end = 0;
    const offsets = Uint32Array.of(0, ...records.map(({ length }) => (end += length)));
    await startReader.mock.lastCall?.[1](0, { data: Buffer.concat(records), offsets });
    const slices = handlers.violation.mock.calls.map(([events]) => events.map((each) => each.arguments?.[2]));
    return { slices, failures: countFailure.mock.calls.flat() };
  }

  it('delivers long arguments in slices, in order', async () => {
    const long = 'a'.repeat(1000);
    const { slices } = await readShellCommands(['b', long, long, 'c', 'd'], undefined);
    expect(slices).toEqual([['b', long], [long], ['c', 'd']]);
  });

  it('counts the arguments that it withholds, or cannot search for every credential', async () => {
    const many = new ContainerCredentials([Buffer.from('TOKEN=Secret-0')], { isComplete: false });
    expect(await readShellCommands(['a Secret-0'], 'unknown')).toEqual({
      slices: [[undefined]],
      failures: ['arguments_withheld'],
    });
    expect(await readShellCommands(['a Secret-0'], many)).toEqual({
      slices: [['a \\{redacted:env}']],
      failures: ['credentials_over_limit'],
    });
  });

  const createTokens = (length: number): ContainerCredentials =>
    new ContainerCredentials(Array.from({ length }, (_, index) => Buffer.from(`TOKEN=Secret-${index}`)));

  it('withholds the arguments of a container with more than 256 credentials', async () => {
    expect(await readShellCommands(['a Secret-255'], createTokens(256))).toEqual({
      slices: [['a \\{redacted:env}']],
      failures: [],
    });
    expect(await readShellCommands(['a Secret-256'], createTokens(257))).toEqual({
      slices: [[undefined]],
      failures: ['arguments_withheld'],
    });
  });

  it('pauses the search of an environment, for which the records of both ring buffers wait', async () => {
    let nowMs = 0;
    const slowClock = vi.spyOn(performance, 'now').mockImplementation(() => (nowMs += 10));
    onTestFinished(() => slowClock.mockRestore());
    const credentials = createTokens(10);
    const readings = [1, 2].map(() => readShellCommands(['a Secret-9'], credentials));
    await new Promise((resolve) => setImmediate(resolve));
    expect(credentials.isSearched).toBe(false);
    for (const { slices } of await Promise.all(readings)) expect(slices).toEqual([['a \\{redacted:env}']]);
  });

  it('searches no environment for a record without arguments', async () => {
    const credentials = createTokens(1);
    const data = record();
    const handlers = { violation: vi.fn(), learned: vi.fn(), failed: vi.fn() };
    const lookup = (): BoundContainer => fakeContainer({ credentials });
    const parts = { clock, lookup, handlers, log: fakeReporting().log, countFailure: vi.fn() };
    await handleBatch({ data, offsets: Uint32Array.of(0, data.length) }, parts);
    expect(handlers.violation).toHaveBeenCalledWith([expect.objectContaining({ kind: 'violation' })]);
    expect(credentials.isSearched).toBe(false);
  });

  it('counts the records that a handler fails on, and delivers the next batch by kind', () => {
    const startReader = vi.fn<Native['startReader']>();
    const countFailure = vi.fn<(place: string) => void>();
    const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    const handlers = { violation: vi.fn(), learned: vi.fn(), failed: vi.fn() };
    const parts = { native: { startReader } as unknown as Native, maps: {} as KernelMaps, log, countFailure };
    readExecEvents(parts, clock, () => undefined, handlers);
    const deliver = (kind: number): void => {
      const data = record({ kind });
      startReader.mock.lastCall?.[1](0, { data, offsets: Uint32Array.of(0, data.length) });
    };
    handlers.violation.mockImplementationOnce(() => {
      throw new Error('the handler fails');
    });

    deliver(EventKind.EVENT_VIOLATION);
    deliver(EventKind.EVENT_LEARNED);

    expect(handlers.failed.mock.calls).toEqual([[1]]);
    expect(countFailure.mock.calls).toEqual([['event_handler']]);
    expect(handlers.violation).toHaveBeenLastCalledWith([]);
    expect(handlers.learned.mock.calls).toEqual([[[expect.objectContaining({ kind: 'learned' })]]]);
  });
});
