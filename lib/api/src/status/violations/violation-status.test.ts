import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { MAX_VIOLATION_RECORD_BYTES, MAX_VIOLATION_RECORDS } from '../../resources/limits.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import {
  boundedRecords,
  isAllowedNow,
  type ViolationLogEntry,
  mergeViolationLogs,
} from './violation-status.ts';
import { parseWorkloadPolicy } from '../../resources/workload-policy.ts';
import { policyWith } from '../../testing/rules-example.ts';

const at = (second: number): string => new Date(Date.UTC(2026, 0, 31, 12) + second * 1_000).toISOString();
const record = (changed: Partial<ViolationRecord> = {}): ViolationRecord => ({ id: 0, ...reported(changed) });
/** A violation as an agent reports it. */
const reported = <T extends Partial<ViolationRecord>>(changed: T): Omit<ViolationRecord, 'id'> & T => ({
  podName: 'web-1',
  containerName: 'app',
  executablePath: '/bin/sh',
  nodeName: 'n1',
  action: 'protect',
  occurrences: 1,
  firstObservedTimestamp: at(0),
  lastObservedTimestamp: at(0),
  ...changed,
});
const NOTHING = { violations: [], violationCount: 0, mergedFrom: [] };

/** Cumulative entries of a violation log, each with the previous count. */
const log = fc
  .array(fc.record({ pod: fc.constantFrom('p1', 'p2', 'p3'), times: fc.integer({ min: 1, max: 9 }) }), {
    maxLength: 12,
  })
  .map((steps) => {
    const totals = new Map<string, number>();
    return steps.map(({ pod, times }, index): ViolationLogEntry => {
      const previousCount = totals.get(pod) ?? 0;
      totals.set(pod, previousCount + times);
      const violation = reported({
        podName: pod,
        occurrences: previousCount + times,
        firstObservedTimestamp: at(1),
        lastObservedTimestamp: at(index + 1),
      });
      return { sequence: index + 1, violation, previousCount };
    });
  });

describe('mergeViolationLogs', () => {
  it('counts every entry once across overlapping batches', async () => {
    const pieces = fc.array(fc.tuple(fc.nat(12), fc.nat(12), fc.nat(1)), { maxLength: 20 });
    await fc.assert(
      fc.property(log, log, pieces, (one, two, cuts) => {
        const logs = [one, two];
        const read = [0, 0];
        let status: Parameters<typeof mergeViolationLogs>[0] = NOTHING;
        const take = (which: number, from: number, to: number): void => {
          const entries = (logs[which] ?? []).slice(Math.min(from, read[which] ?? 0), to);
          read[which] = Math.max(read[which] ?? 0, to);
          status = mergeViolationLogs(status, [{ nodeName: 'n1', incarnation: `i${which}`, entries }]);
        };
        for (const [from, to, which] of cuts) take(which, from, to);
        for (const which of [0, 1]) take(which, 0, 99);
        const total = [one, two].map((entries) =>
          entries.reduce(
            (sum, { violation, previousCount }) => sum + violation.occurrences - previousCount,
            0,
          ),
        );
        const expected = (total[0] ?? 0) + (total[1] ?? 0);
        expect(status.violationCount).toBe(expected);
        expect(status.violations.reduce((sum, { occurrences }) => sum + occurrences, 0)).toBe(expected);
        const ids = status.violations.map(({ id }) => id);
        expect(new Set(ids).size).toBe(ids.length);
        for (const { firstObservedTimestamp } of status.violations)
          expect(firstObservedTimestamp).toBe(at(1));
      }),
    );
  });

  it('never reuses an id, even if the count was lowered manually', () => {
    const before = { violations: [record({ id: 7 })], violationCount: 0, mergedFrom: [] };
    const violation = reported({ podName: 'p2' });
    const entries = [{ sequence: 1, violation, previousCount: 0 }];
    const { violations, added } = mergeViolationLogs(before, [{ nodeName: 'n1', incarnation: 'i', entries }]);
    expect(violations.map(({ id }) => id)).toEqual([7, 8]);
    expect(added.map(({ id }) => id)).toEqual([8]);
  });

  it('recreates a removed record with only the new occurrences', () => {
    const violation = reported({ occurrences: 9, lastObservedTimestamp: at(60) });
    const entries = [{ sequence: 4, violation, previousCount: 7 }];
    const { violations } = mergeViolationLogs(NOTHING, [{ nodeName: 'n1', incarnation: 'i', entries }]);
    expect(violations).toEqual([
      record({ occurrences: 2, firstObservedTimestamp: at(60), lastObservedTimestamp: at(60) }),
    ]);
  });

  it('caps counts within the safe integer range', () => {
    const entries = [1, 2, 3].map((sequence): ViolationLogEntry => {
      const violation = reported({
        podName: `p${sequence}`,
        occurrences: Number.MAX_SAFE_INTEGER,
      });
      return { sequence, violation, previousCount: 0 };
    });
    const merged = mergeViolationLogs(NOTHING, [{ nodeName: 'n1', incarnation: 'i', entries }]);
    expect(Number.isSafeInteger(merged.violationCount)).toBe(true);
    const ids = merged.violations.map(({ id }) => id);
    expect(new Set(ids).size).toBe(3);
    for (const id of ids) expect(Number.isSafeInteger(id)).toBe(true);
  });
});

describe('boundedRecords', () => {
  it('keeps other records during a burst from many replicas', () => {
    const burst = Array.from({ length: 5_000 }, (_, index) =>
      record({ id: index, podName: `web-${index}`, lastObservedTimestamp: at(1_000 + index) }),
    );
    const others = Array.from({ length: 40 }, (_, index) =>
      record({ id: 10_000 + index, executablePath: `/bin/${index}`, lastObservedTimestamp: at(index) }),
    );
    const kept = boundedRecords([...others, ...burst], Date.parse(at(6_000))).kept;
    expect(kept.length).toBe(MAX_VIOLATION_RECORDS);
    for (const other of others) expect(kept).toContain(other);
    expect(kept.filter(({ executablePath }) => executablePath === '/bin/sh')).toEqual(
      burst.slice(-60).reverse(),
    );
    expect(kept[0]?.podName).toBe('web-4999');
  });

  const web = { workloadKind: 'Deployment', workloadName: 'web' };
  const dropped = { reason: 'Changed', fileState: 'Created' } as const;
  const miner = { ...web, ...dropped, executablePath: '/tmp/miner' };
  const injection = { ...web, reason: 'Caller', arguments: ['sh', '-c', 'date; id'] } as const;
  const program = (index: number) => ({ executablePath: `/build/${index}` });
  const named = (workloadKind: string, index: number) => ({ workloadKind, workloadName: `ci-${index}` });

  it.each<[string, Partial<ViolationRecord>, (index: number) => Partial<ViolationRecord>]>([
    ["a neighbour's programs", miner, (n) => ({ ...named('Deployment', 0), ...dropped, ...program(n) })],
    ['pods that run once', miner, (n) => ({ ...named('Job', n), image: 'ci', ...dropped, ...program(n) })],
    [
      'the warnings of many workloads',
      miner,
      (n) => ({ ...named('Deployment', n), action: 'monitor', ...program(n) }),
    ],
    ['the denials of its own workload', miner, (n) => ({ ...web, ...program(n) })],
    ['the dropped programs of its own workload', injection, (n) => ({ ...miner, ...program(n) })],
    [
      'the denied downloads of a container in which it was found running',
      { ...miner, action: 'monitor', origin: 'snapshot' },
      (n) => ({ ...miner, ...program(n) }),
    ],
    [
      'the honest texts of its own shell',
      injection,
      (n) => ({ ...injection, arguments: ['sh', '-c', `ls /${n}`] }),
    ],
  ])('keeps an attack, whether old or recent, beside %s', (_, attack, noise) => {
    for (const second of [10, 86_400]) {
      const others = Array.from({ length: 300 }, (__, index) =>
        record({ id: index + 1, ...noise(index), lastObservedTimestamp: at(second) }),
      );
      const { kept, displaced } = boundedRecords([record(attack), ...others], Date.parse(at(second)));
      expect([kept.length, displaced.length, kept.at(-1)?.id]).toEqual([100, 201, 0]);
    }
  });

  it('keeps the new programs of a workload beside the old records of many others', () => {
    const old = Array.from({ length: 200 }, (_, id) => record({ id, ...miner, ...named('Deployment', id) }));
    const recent = [200, 201, 202].map((id) =>
      record({ id, ...web, ...program(id), lastObservedTimestamp: at(7_200) }),
    );
    expect(boundedRecords([...old, ...recent], Date.parse(at(7_200))).kept.slice(0, 3)).toEqual(
      recent.toReversed(),
    );
  });

  it('limits the total size of records with long paths', () => {
    const records = Array.from({ length: 100 }, (_, id) =>
      record({ id, executablePath: `/${'é'.repeat(8_000)}${id}`, lastObservedTimestamp: at(id) }),
    );
    const kept = boundedRecords(records, Date.parse(at(100))).kept;
    expect(kept.length).toBeGreaterThan(5);
    expect(Buffer.byteLength(JSON.stringify(kept))).toBeLessThanOrEqual(MAX_VIOLATION_RECORD_BYTES + 2);
    expect(kept[0]?.id).toBe(99);
  });
});

describe('isAllowedNow', () => {
  const parsed = parseWorkloadPolicy({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: {
      mode: 'protect',
      unlistedContainers: 'deny',
      rulesByContainer: { app: { executables: { allowed: ['/bin/sh'] } } },
    },
  });
  if (!parsed.ok) throw new Error('the example is wrong');
  const { spec } = parsed.value;

  it.each<[Partial<ViolationRecord>, boolean]>([
    [{}, true],
    [{ reason: 'Unlisted' }, true],
    [{ reason: 'UnlistedContainer' }, true],
    [{ reason: 'OtherMountNamespace' }, false],
    [{ reason: 'Unlinked' }, false],
    [{ executablePath: '/bin/bash' }, false],
    [{ containerName: 'side' }, false],
  ])('%j: %s', (changed, expected) => {
    expect(isAllowedNow(record(changed), spec, 0)).toBe(expected);
  });

  it('clears violations of unlisted containers once they are unrestricted', () => {
    const side = record({ containerName: 'side', reason: 'UnlistedContainer' });
    expect(isAllowedNow(side, { ...spec, unlistedContainers: 'allow' }, 0)).toBe(true);
  });
});

it('resolves a violation by an exception only until the exception ends', () => {
  const until = '2026-01-31T12:00:00Z';
  const { spec } = policyWith({}, { exceptions: [{ until, executables: { allowed: ['/bin/tool'] } }] });
  const violation = { ...record({}), containerName: 'app', executablePath: '/bin/tool' };
  const endMs = Date.parse(until);
  expect([endMs - 1, endMs].map((nowMs) => isAllowedNow(violation, spec, nowMs))).toEqual([true, false]);
});
