import { hash } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { NO_STATUS, type WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { policyStatus } from './merge-status.ts';
import { readStoredStatus, toStatusObject } from '@runtime-enforcer/api/status/stored-status';
import {
  advanceCursors,
  readCursors,
  type StoredCursors,
} from '@runtime-enforcer/api/status/violations/violation-cursors';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';

const NOW = '2026-01-31T12:00:00.000Z';

function positionsOf(count: number, sequence: number, prefix = 'ip-10-0') {
  return Array.from({ length: count }, (_, index) => {
    const nodeName = `${prefix}-${index}.eu-west-1.compute.internal`;
    return { nodeName, incarnation: hash('md5', nodeName), sequence: sequence + index };
  });
}

/** Merges one occurrence for each position, and reads the status back from its JSON. */
function merge(before: WorkloadPolicyStatus, positions: ReturnType<typeof positionsOf>) {
  const batches = positions.map(({ sequence, ...source }) => {
    const violation = {
      podName: `log-shipper-${sequence}`,
      containerName: 'main',
      nodeName: source.nodeName,
      executablePath: `/usr/lib/${'long/'.repeat(50)}${sequence}` as ExecutablePath,
      action: 'protect',
      occurrences: 1,
      firstObservedTimestamp: NOW,
      lastObservedTimestamp: NOW,
    } as const;
    return { ...source, entries: [{ sequence, violation, previousCount: 0 }] };
  });
  const { status } = policyStatus({
    reading: { ok: false, problem: 'no record is cleared' },
    generation: 1,
    before,
    verdicts: positions.map(({ nodeName }) => ({
      nodeName,
      code: 'Missing',
      message: 'the agent cannot be reached',
    })),
    weaknesses: new Map(),
    pods: positions.length,
    podNodes: positions.map(({ nodeName }) => nodeName),
    batches,
    requests: [],
    now: NOW,
  });
  const text = JSON.stringify(toStatusObject(status, { status, unreadable: {} }));
  return { ...readStoredStatus(JSON.parse(text)), bytes: Buffer.byteLength(text) };
}

it('keeps a status below 100 KB with violations from 5,000 nodes, and counts each once', () => {
  const first = merge(NO_STATUS, positionsOf(5_000, 1_000_000));
  expect([first.problem, first.status.violationCount, isFull(first.status)]).toEqual([
    undefined,
    5_000,
    true,
  ]);
  expect(first.bytes).toBeLessThan(100_000);
  expect(first.status.violations.length).toBeGreaterThan(50);
  expect(merge(first.status, positionsOf(5_000, 1_000_000)).status).toEqual(first.status);
  expect(merge(first.status, positionsOf(5_000, 1_000_001)).status.violationCount).toBe(10_000);
});

it('reads the cursors of an earlier release whole, and packs them at the next violation', () => {
  const stored = { ...NO_STATUS, mergedFrom: positionsOf(5_000, 7), violationCount: 5_000 };
  const { status, bytes } = merge(stored, [...positionsOf(5_000, 7), ...positionsOf(1, 1, 'new')]);
  expect([status.violationCount, status.mergedFrom, bytes < 100_000]).toEqual([5_001, [], true]);
  expect(merge(status, positionsOf(5_000, 7)).status.violationCount).toBe(5_001);
});

it('writes out up to 200 cursors for earlier releases, and reads those that they add to packed ones', () => {
  expect(advanceCursors(NO_STATUS, positionsOf(200, 1))).toEqual({ mergedFrom: positionsOf(200, 1) });
  const packed = advanceCursors(NO_STATUS, positionsOf(201, 1));
  const cursors = readCursors({ ...packed, mergedFrom: positionsOf(1, Number.MAX_SAFE_INTEGER) });
  expect(positionsOf(3, 0).map((each) => cursors.sequenceOf(each))).toEqual([Number.MAX_SAFE_INTEGER, 2, 3]);
  expect(['ip-10-0-9.eu-west-1.compute.internal', 'other'].map((name) => cursors.has(name))).toEqual([
    true,
    false,
  ]);
});

it('keeps the cursors of present nodes while nodes are replaced and an agent floods it with incarnations', () => {
  const present = positionsOf(4_000, 2 ** 50);
  const flood = Array.from({ length: 6_000 }, (_, index) => ({
    nodeName: 'bad',
    incarnation: `${index}`,
    sequence: 1,
  }));
  let stored = advanceCursors(NO_STATUS, present);
  for (const moved of [
    positionsOf(1_000, 1, 'a'),
    positionsOf(1_000, 1, 'b'),
    positionsOf(1_000, 1, 'c'),
    flood,
  ]) {
    stored = advanceCursors(
      stored,
      moved,
      present.map(({ nodeName }) => nodeName),
    );
    const cursors = readCursors(stored);
    const kept = [...present, ...moved.slice(-2)];
    expect(kept.filter((each) => cursors.sequenceOf(each) !== each.sequence)).toEqual([]);
  }
});

it.each([
  ['written out', 20],
  ['packed', 300],
])(
  'drops the cursors of departed nodes that are %s, and keeps those of nodes that may return',
  (_, count) => {
    const [departed, absent, present] = [
      positionsOf(count, 1, 'a'),
      positionsOf(3, 1, 'b'),
      positionsOf(3, 1, 'c'),
    ];
    const namesOf = (positions: typeof present) => positions.map(({ nodeName }) => nodeName);
    const stored = advanceCursors(NO_STATUS, [...departed, ...absent, ...present]);
    const recent = new Set(namesOf([...absent, ...present]));
    const cursors = readCursors(advanceCursors(stored, positionsOf(1, 1, 'new'), namesOf(present), recent));
    const kept = [...departed, ...absent, ...present].filter(
      (each) => cursors.sequenceOf(each) === each.sequence,
    );
    expect(kept).toEqual([...absent, ...present]);
  },
);

describe('two nodes with the same hash', () => {
  const one = { nodeName: 'node-1765', incarnation: 'first', sequence: 7 };
  const other = { nodeName: 'node-3028', incarnation: 'first', sequence: 9 };
  const fleet = positionsOf(5_000, 1);
  const fleetNames = fleet.map(({ nodeName }) => nodeName);
  const names = [...fleetNames, one.nodeName, other.nodeName];
  const sequences = (stored: StoredCursors) =>
    [one, other].map((each) => readCursors(stored).sequenceOf(each));

  it('keep their cursors when a rollout of the agents exceeds the limit', () => {
    // The first is packed before the second joins, and each is packed while the other has no agent.
    let packed = advanceCursors(NO_STATUS, [...fleet, one], fleetNames);
    expect(readCursors(packed).has(other.nodeName), 'the names have the same hash').toBe(true);
    packed = advanceCursors(packed, [other], fleetNames);
    const together = advanceCursors(NO_STATUS, [...fleet, one, other], names);

    const restarted = fleet.map((each) => ({ ...each, incarnation: 'second' }));
    const earlier = fleet.map((each) => ({ ...each, incarnation: 'third' }));
    for (const stored of [packed, together]) {
      expect(sequences(advanceCursors(stored, [...earlier, ...restarted], names))).toEqual([7, 9]);
    }
  });

  it('do not displace each other by restarts, also while one has no agent', () => {
    let stored = advanceCursors(NO_STATUS, [...fleet.slice(0, 300), one, other], names);
    for (const incarnation of ['a', 'b', 'c', 'd', 'e']) {
      stored = advanceCursors(stored, [{ ...other, incarnation }], fleetNames);
    }
    expect(readCursors(stored).sequenceOf(one)).toBe(7);
    expect(readCursors(stored).sequenceOf({ ...other, incarnation: 'e' })).toBe(9);
  });

  it('are no longer written out when both have left', () => {
    const stored = advanceCursors(NO_STATUS, [...fleet.slice(0, 300), one, other], names);
    expect(stored.mergedFrom).toEqual([one, other]);
    expect(advanceCursors(stored, fleet.slice(0, 1)).mergedFrom).toEqual([]);
  });
});

it('names the field if the packed cursors are damaged', () => {
  for (const mergedFromPacked of ['AAAA', '////////////////'])
    expect(() => readCursors({ mergedFrom: [], mergedFromPacked }).has('a')).toThrow(
      'status.mergedFromPacked',
    );
});
