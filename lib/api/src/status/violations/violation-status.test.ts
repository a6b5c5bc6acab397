import { describe, expect, it } from 'vitest';
import { MAX_VIOLATION_RECORD_BYTES, MAX_VIOLATION_RECORDS } from '../../resources/limits.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { boundedRecords, isAllowedNow } from './violation-status.ts';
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
