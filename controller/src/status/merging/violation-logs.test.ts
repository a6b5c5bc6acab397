import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { type ViolationLogEntry, mergeViolationLogs } from './violation-logs.ts';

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
