import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { describe, expect, it } from 'vitest';
import type { IndexedPod, PodIndex } from '../pods/pod-index.ts';
import {
  CACHE_DELAY_MS,
  createCacheCompleteness,
  toStatusEntry,
  validateViolation,
  type ViolationContext,
} from './entry-validation.ts';

const NOW = '2026-01-31T12:00:00.000Z';
const violation: ReportedViolation = {
  namespace: 'shop',
  policyName: 'web',
  podName: 'web-1',
  containerName: 'app',
  executablePath: '/bin/sh',
  nodeName: 'n1',
  action: 'protect',
  occurrences: 3,
  firstObservedTimestamp: NOW,
  lastObservedTimestamp: NOW,
};
const entry = (changed: Partial<ReportedViolation> = {}) => ({
  sequence: 1,
  value: { ...violation, ...changed },
  previousCount: 1,
  readAtMs: 0,
  nodeName: 'n1',
  incarnation: 'i',
  release: () => undefined,
});

function context(
  answer: ReturnType<PodIndex['wasOn']>,
  changed: Partial<ViolationContext> & {
    readonly nodes?: readonly string[];
    readonly createdAt?: number;
  } = {},
): ViolationContext {
  const { nodes = [], createdAt = 0, ...rest } = changed;
  const pods: PodIndex = {
    onError: () => undefined,
    synced: Promise.resolve(),
    quietMs: () => 0,
    wasOn: () => answer,
    mayHaveMissed: () => false,
    recentNodes: () => undefined,
    expire: () => undefined,
    createdAt: () => createdAt,
    uidOf: () => undefined,
    imageOf: () => undefined,
    workloadOf: ({ traits }) => traits.workload,
    find: () => undefined,
    namespaces: () => new Set(),
    podsIn: () => [],
    podsOn: () => [],
    podsOf: () => nodes.map((nodeName) => ({ nodeName }) as IndexedPod),
  };
  const base = {
    pods,
    policy: 'shop/web',
    policyCreatedAt: 0,
    knownNodes: new Set<string>(),
    completeUntilMs: 0,
  };
  return { ...base, ...rest };
}

describe('validateViolation', () => {
  it.each<[string, Partial<ReportedViolation>, ViolationContext, string]>([
    ['the pod runs on the node', {}, context('yes'), 'accepted'],
    ['another node is named', { nodeName: 'n2' }, context('yes'), 'OtherNode'],
    ['the pod is elsewhere', {}, context('no', { nodes: ['n1'] }), 'OtherPod'],
    ['a pod is unknown as yet', {}, context('unknown'), 'undecided'],
    ['a pod stays unknown', {}, context('unknown', { completeUntilMs: CACHE_DELAY_MS }), 'UnknownPod'],
    [
      'a deleted pod on a node that runs pods of the policy',
      {},
      context('unknown', { nodes: ['n1'] }),
      'accepted',
    ],
    [
      'a deleted pod on a node that is in the status',
      {},
      context('unknown', { knownNodes: new Set(['n1']) }),
      'accepted',
    ],
    [
      'others had some',
      {},
      context('unknown', { knownNodes: new Set(['n2']), completeUntilMs: CACHE_DELAY_MS }),
      'UnknownPod',
    ],
    [
      'the policy is newer than the violation',
      {},
      context('yes', { policyCreatedAt: Date.parse(NOW) + 61_000 }),
      'UnknownObject',
    ],
    [
      "the pod is newer than the policy, and the node's clock is behind",
      {},
      context('yes', { policyCreatedAt: Date.parse(NOW) + 61_000, createdAt: Date.parse(NOW) + 62_000 }),
      'accepted',
    ],
    [
      'the policy is newer within the clock skew',
      {},
      context('yes', { policyCreatedAt: Date.parse(NOW) + 59_000 }),
      'accepted',
    ],
  ])('%s', (_, changed, given, expected) => {
    expect(validateViolation(entry(changed), given)).toBe(expected);
  });
});

describe('toStatusEntry', () => {
  it('omits the fields that identify the policy', () => {
    const { violation: record, ...place } = toStatusEntry(entry({ overflow: true }), NOW);
    expect(place).toEqual({ sequence: 1, previousCount: 1 });
    const fields = Object.keys(violation).filter((field) => !['namespace', 'policyName'].includes(field));
    expect(Object.keys(record)).toEqual(fields);
    expect(violation).toMatchObject(record);
  });

  it('replaces future timestamps with the current time', () => {
    const future = '2036-01-31T12:00:00.000Z';
    const ahead = toStatusEntry(
      entry({ firstObservedTimestamp: future, lastObservedTimestamp: future }),
      NOW,
    );
    expect(ahead.violation).toMatchObject({ firstObservedTimestamp: NOW, lastObservedTimestamp: NOW });
    const half = toStatusEntry(entry({ lastObservedTimestamp: future }), NOW);
    expect(half.violation).toMatchObject({ firstObservedTimestamp: NOW, lastObservedTimestamp: NOW });
    const skewed = '2026-01-31T12:00:59.000Z';
    const near = toStatusEntry(entry({ lastObservedTimestamp: skewed }), NOW);
    expect(near.violation.lastObservedTimestamp).toBe(skewed);
  });
});

describe('cache completeness', () => {
  const BUSY_WATCH = { quietMs: () => 0 };

  it('is the time of the first failure until a retry has had time to succeed', () => {
    let nowMs = 1_000;
    const completeness = createCacheCompleteness(() => nowMs);
    expect(completeness.completeUntilMs(BUSY_WATCH)).toBe(1_000);
    completeness.watchFailed(800);
    for (nowMs = 2_000; nowMs <= 900_000; nowMs += 180_000) {
      expect(completeness.completeUntilMs(BUSY_WATCH)).toBe(1_000);
      completeness.watchFailed(60_000);
      // Another watch retries sooner.
      completeness.watchFailed(800);
    }
    nowMs += 39_000;
    expect(completeness.completeUntilMs(BUSY_WATCH)).toBe(1_000);
    nowMs += 2_000;
    expect(completeness.completeUntilMs(BUSY_WATCH)).toBe(nowMs);
    completeness.watchFailed(0);
    nowMs += 1_000;
    expect(completeness.completeUntilMs(BUSY_WATCH)).toBe(nowMs - 1_000);
  });
});
