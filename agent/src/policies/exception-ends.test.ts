import { uptime } from 'node:os';
import { AFTER_ALL_ENDS, resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { readU64, u32 } from '../kernel/bytes.ts';
import { carryOverBindings } from '../kernel/load/carry-over.ts';
import { createGracePeriod } from '../kernel/grace-period.ts';
import type { KernelMaps } from '../kernel/maps.ts';
import { ContainerSlots } from '../containers/container-slots.ts';
import { containerOf } from '../testing/kernel-answer-example.ts';
import { EXAMPLE_FACTS, exampleLog } from '../testing/kernel-maps-example.ts';
import { createMemoryMaps, NO_READERS } from '../testing/memory-maps.ts';
import { entryCount, examplePolicy, isListed, policyValueOf } from '../testing/policy-example.ts';
import { findMonitorEnd } from './exception-rules.ts';
import { createPolicyTable, type PolicyTable } from './policy-table.ts';
import { readModeInForce } from './policy-values.ts';

const HOUR_MS = 3_600_000;
const START_MS = Date.parse('2026-01-31T11:00:00Z');
const WEB = { workload: { kind: 'Deployment', name: 'web' }, image: 'shop/app:1' };
const at = (hours: number): string => new Date(START_MS + hours * HOUR_MS).toISOString();
const OPENING = { workload: WEB.workload, mode: 'monitor', until: at(1) };
const SHELL = { workload: WEB.workload, executables: { allowed: ['/bin/sh'] }, until: at(1) };
const LASTING = { workload: WEB.workload, executables: { allowed: ['/bin/b'] } };
const TOO_MANY = Array.from({ length: 64 }, (_, index) => `/many/${index}`);

let maps: KernelMaps;
let table: PolicyTable;
let failures: string[];

async function startTable(): Promise<PolicyTable> {
  const countFailure = (place: string): void => void failures.push(place);
  const started = await createPolicyTable({ native: NO_READERS, maps, log: exampleLog().log, countFailure });
  onTestFinished(() => started.stop());
  return started;
}

function policyWith(exceptions: readonly object[], allowed = ['/bin/a']) {
  return examplePolicy('web', { app: allowed }, { exceptions });
}

async function acquire() {
  const answer = await table.acquire('shop/web', 'app', WEB);
  if (answer.kind !== 'enforced') throw new Error(`expected 'enforced', got ${answer.kind}`);
  return answer;
}

/** Applies the policy, and returns the policy ID of a container of the workload. */
async function bind(...exceptions: object[]): Promise<number> {
  await table.apply(policyWith(exceptions));
  return (await acquire()).rule.policyId;
}

function allows(id: number, path: string): boolean {
  return isListed(maps, policyValueOf(maps, id)?.list ?? 0, Buffer.from(path));
}

/** For how many hours the kernel will monitor. The wall clock of these tests stands still, so this is rounded. */
function hoursOpen(id: number): number {
  if (readModeInForce(maps, id) !== 'monitor') return 0;
  if (policyValueOf(maps, id)?.mode === 'monitor') return Infinity;
  return hoursInWindow(id);
}

function hoursInWindow(id: number): number {
  const endMs = Number(readU64(maps.monitorWindows.lookup(u32(id)) ?? new Uint8Array(8))) / 1e6;
  return Math.round((endMs - uptime() * 1_000) / HOUR_MS);
}

beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['Date', 'setTimeout', 'clearTimeout', 'performance'], now: START_MS });
  failures = [];
  maps = createMemoryMaps({ capacity: 64 });
  table = await startTable();
});
afterEach(() => {
  vi.useRealTimers();
  expect(failures).toEqual([]);
});

describe('an opening', () => {
  it('is a word in protect mode, and an end that the kernel compares', async () => {
    const id = await bind(OPENING);
    expect([policyValueOf(maps, id)?.mode, hoursOpen(id), (await acquire()).mode]).toEqual([
      'protect',
      1,
      'monitor',
    ]);
  });

  it('is prolonged, shortened and withdrawn in place', async () => {
    const id = await bind(OPENING);
    for (const hours of [5, 2]) {
      await table.apply(policyWith([{ ...OPENING, until: at(hours) }]));
      expect(hoursOpen(id)).toBe(hours);
    }
    await table.apply(policyWith([]));
    expect(hoursOpen(id)).toBe(0);
  });

  it("gives way to a canary's window that lasts longer", async () => {
    const spec = { exceptions: [OPENING], allowPodMonitorUntil: at(3) };
    await table.apply(examplePolicy('web', { app: [] }, spec));
    const id = (await acquire()).rule.policyId;
    expect(hoursOpen(id)).toBe(1);
    await vi.advanceTimersByTimeAsync(HOUR_MS + 1_000);
    await vi.waitFor(() => expect([hoursOpen(id), hoursInWindow(id)]).toEqual([0, 2]));
  });

  it('does not end the monitor mode of its policy', async () => {
    await table.apply(examplePolicy('web', { app: [] }, { mode: 'monitor', exceptions: [OPENING] }));
    expect(hoursOpen((await acquire()).rule.policyId)).toBe(Infinity);
  });

  it('keeps its end if the next version does not fit, and if the policy is deleted', async () => {
    const id = await bind(OPENING);
    const next = policyWith([OPENING], TOO_MANY);
    expect((await table.apply(next)).state).toBe('failed');
    expect(hoursOpen(id)).toBe(1);
    await table.remove('shop/web');
    expect(hoursOpen(id)).toBe(1);
  });

  it('begins and is prolonged although its version does not fit, and outlasts the end of another exception', async () => {
    const id = await bind(SHELL);
    for (const hours of [3, 9]) {
      const { state } = await table.apply(policyWith([SHELL, { ...OPENING, until: at(hours) }], TOO_MANY));
      expect([state, hoursOpen(id)]).toEqual(['failed', hours]);
    }
    vi.setSystemTime(at(1));
    await expect.poll(() => allows(id, '/bin/sh'), { interval: 1 }).toBe(false);
    expect(hoursOpen(id)).toBe(8);
  });

  it('begins although its version has a path that this kernel cannot hold', async () => {
    maps = createMemoryMaps({ facts: { largeKeys: false } });
    table = await startTable();
    const id = await bind();
    const { state } = await table.apply(policyWith([OPENING], ['/long'.repeat(200)]));
    expect([state, hoursOpen(id), allows(id, '/bin/a')]).toEqual(['failed', 1, true]);
  });

  it('keeps its end under the next agent, which does not know the policy', async () => {
    const id = await bind(OPENING);
    table.stop();
    table = await startTable();
    table.inherit('shop/web', 'app', id, WEB)?.release();
    await table.dropInherited();
    expect(hoursOpen((await acquire()).rule.policyId)).toBe(1);
  });

  it('keeps its end in maps of another capacity', async () => {
    const policyId = await bind(OPENING);
    const grace = createGracePeriod(NO_READERS);
    const slots = new ContainerSlots({ maps, grace, ...EXAMPLE_FACTS, countFailure: () => undefined });
    slots.bind({ cgroupId: 7n, mountNamespace: 9, initPid: 5, policyId, learn: false });
    const previous = maps;
    maps = createMemoryMaps({ capacity: 128 });
    await carryOverBindings(previous, maps);
    expect(hoursOpen(containerOf(maps, 7n)?.policy ?? 0)).toBe(1);
  });

  it('gets an end if a released agent has written it as monitor mode', async () => {
    const id = await bind({ workload: WEB.workload, mode: 'monitor' });
    table.stop();
    table = await startTable();
    table.inherit('shop/web', 'app', id, WEB);
    expect(hoursOpen(id)).toBe(Infinity);
    await table.apply(policyWith([OPENING]));
    expect(hoursOpen(id)).toBe(1);
  });

  it('follows a wall clock that is set', async () => {
    const id = await bind({ ...OPENING, until: at(5) });
    vi.setSystemTime(at(3));
    await vi.advanceTimersByTimeAsync(1_000);
    expect(hoursOpen(id)).toBe(2);
  });

  it('ends at the first time at which the resolved rules protect', async () => {
    const exception = fc.record(
      { mode: fc.constantFrom(...POLICY_MODES), until: fc.integer({ min: -1, max: 5 }).map(at) },
      { requiredKeys: [] },
    );
    const property = fc.property(
      fc.constantFrom(...POLICY_MODES),
      fc.array(exception),
      (mode, exceptions) => {
        const { spec } = examplePolicy('web', { app: [] }, { mode, exceptions });
        const rulesAt = (nowMs: number) => resolveRules(spec, { container: 'app' }, nowMs);
        const times = [0, 1, 2, 3, 4, 5].map((hours) => Date.parse(at(hours)));
        const protectsAt = times.find((nowMs) => rulesAt(nowMs).mode === 'protect');
        const endMs = findMonitorEnd(rulesAt(START_MS), rulesAt(AFTER_ALL_ENDS));
        expect(endMs).toBe(protectsAt === START_MS ? undefined : protectsAt);
      },
    );
    await fc.assert(property, { seed: 1, numRuns: 500 });
  });
});

describe('an exception that allows a path', () => {
  const expectEnd = async (id: number): Promise<void> => {
    expect(allows(id, '/bin/sh')).toBe(true);
    vi.setSystemTime(at(1));
    await expect.poll(() => allows(id, '/bin/sh'), { interval: 1 }).toBe(false);
    expect([allows(id, '/bin/a'), allows(id, '/bin/b')]).toEqual([true, true]);
  };

  it('ends by the clock alone, and the others stay', async () => {
    const id = await bind(LASTING, SHELL, OPENING);
    await expectEnd(id);
    expect(hoursOpen(id)).toBe(0);
  });

  it('ends although the next version does not fit', async () => {
    const id = await bind(LASTING, SHELL);
    await table.apply(policyWith([LASTING, SHELL], TOO_MANY));
    await expectEnd(id);
    expect(table.state('shop/web')?.state).toBe('failed');
  });

  it('ends although the policy is deleted, and leaves nothing behind', async () => {
    await table.apply(policyWith([LASTING, SHELL]));
    const { rule } = await acquire();
    await table.remove('shop/web');
    await expectEnd(rule.policyId);
    rule.release();
    await table.settled();
    expect([await entryCount(maps), table.states().size]).toEqual([0, 0]);
  });

  it('ends although the clock was ahead when the policy was loaded', async () => {
    vi.setSystemTime(at(2));
    await table.apply(policyWith([LASTING, SHELL]));
    await vi.advanceTimersByTimeAsync(0);
    vi.setSystemTime(at(0));
    await expectEnd((await acquire()).rule.policyId);
  });

  it('counts a failure to end, and tries again', async () => {
    const id = await bind(LASTING, SHELL);
    const update = vi.spyOn(maps.policies, 'update').mockImplementation(() => expect.fail('no memory'));
    vi.setSystemTime(at(1));
    await vi.advanceTimersByTimeAsync(0);
    await expect.poll(() => failures, { interval: 1 }).toContain('exception_end');
    update.mockRestore();
    failures = [];
    await vi.advanceTimersByTimeAsync(11_000);
    await expect.poll(() => allows(id, '/bin/sh'), { interval: 1 }).toBe(false);
  });
});
