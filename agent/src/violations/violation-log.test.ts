import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ExecEvent, SeenEntry } from '../kernel/enforcer.ts';
import { fakeContainer, fakeEvent, fakeKey, fakeReporting, fakeSeen } from '../testing/fake-kernel.ts';
import { KeptLog } from './log/cumulative-log.ts';
import { openLogStore } from './log/log-store.ts';
import { parseNodeViolation, type NodeViolation } from './node-violation.ts';
import { toViolationEvent } from './violation-export.ts';
import { createViolationTracker } from './violation-tracker.ts';
import { createViolationLog } from './violation-log.ts';
import { MAX_VIOLATIONS_PER_CONTAINER } from './violation-entries.ts';

const CONTAINER = fakeContainer({ policy: 'shop/web' });

function event(key: string, path: string, more: Partial<ExecEvent> = {}): ExecEvent {
  return fakeEvent(CONTAINER, { key: fakeKey(key), path: new TextEncoder().encode(path), ...more });
}

/** The violations of a node, from the kernel's records to its readers. */
function node(log: KeptLog<NodeViolation>) {
  let timeMs = Date.parse('2026-01-01T00:00:00Z');
  const reported: { path: string; occurrences: number; overflow: boolean }[] = [];
  const violations = createViolationLog({
    log,
    onChange: ({ executablePath, overflow = false }, occurrences) =>
      void reported.push({ path: executablePath, occurrences, overflow }),
  });
  const tracker = createViolationTracker({
    nodeName: 'node-1',
    now: () => timeMs,
    monotonicMs: () => timeMs,
    ...fakeReporting(),
    write: (line) => violations.write(line),
    onEnded: (containerId) => violations.ended(containerId),
  });
  tracker.recover(violations.recovered());
  const read = (total: bigint, seen: readonly SeenEntry[] = []): void => {
    tracker.addCounters(CONTAINER, CONTAINER.slot, total, seen);
    tracker.endScan(new Set([CONTAINER.containerId]));
  };
  const leave = (): void => {
    tracker.endScan(new Set());
    timeMs += 20_000;
    tracker.endScan(new Set());
  };
  return { tracker, violations, reported, read, leave };
}

const inMemory = (): KeptLog<NodeViolation> => new KeptLog<NodeViolation>({ incarnation: 'test' });

function states(log: KeptLog<NodeViolation>): [string, number][] {
  return log
    .changedSince(0, 1_000)
    .entries.map(({ value }) => [
      value.overflow === true ? 'overflow' : value.executablePath,
      value.occurrences,
    ]);
}

describe('violations of a node', () => {
  it('are totals for readers, and increases for the listener', () => {
    const log = inMemory();
    const { tracker, reported, read } = node(log);
    tracker.events([event('a', '/bin/a'), event('b', '/bin/b')]);
    read(8n, [fakeSeen(CONTAINER, fakeKey('a'), 7n), fakeSeen(CONTAINER, fakeKey('b'), 1n)]);
    expect(states(log)).toEqual([
      ['/bin/b', 1],
      ['/bin/a', 7],
    ]);
    expect(reported).toMatchObject([
      { path: '/bin/a', occurrences: 1 },
      { path: '/bin/b', occurrences: 1 },
      { path: '/bin/a', occurrences: 6 },
    ]);
  });

  it('over the quota of their container are counted in one entry', () => {
    const log = inMemory();
    const { tracker, read, reported } = node(log);
    const kinds = MAX_VIOLATIONS_PER_CONTAINER + 23;
    tracker.events(Array.from({ length: kinds }, (_, index) => event(`k${index}`, `/bin/${index}`)));
    read(BigInt(kinds));
    expect(states(log).at(-1)).toEqual(['overflow', 23]);
    expect(states(log)).toHaveLength(MAX_VIOLATIONS_PER_CONTAINER + 1);
    expect(reported.at(-1)).toEqual({ path: '', occurrences: 23, overflow: true });
    read(BigInt(kinds + 2));
    expect(reported.at(-1)).toMatchObject({ occurrences: 2, overflow: true });
  });

  it('of an ended container are deleted after their acknowledgement', () => {
    const log = inMemory();
    const { tracker, leave } = node(log);
    tracker.events([event('a', '/bin/a')]);
    leave();
    expect(states(log)).toEqual([['/bin/a', 1]]);
    log.acknowledge(log.sequence);
    expect(log.size.keys).toBe(0);
  });
});

describe('the next agent', () => {
  let directory: string;
  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'violation-log-'));
  });
  afterEach(async () => rm(directory, { recursive: true }));
  const open = async () =>
    openLogStore<NodeViolation>({
      directory,
      name: 'violations',
      asValue: parseNodeViolation,
      ...fakeReporting(),
    });

  it('continues the counts of the previous agent, and reports nothing twice', async () => {
    const first = await open();
    const before = node(first.log);
    before.tracker.events([event('a', '/bin/a'), event('b', '/bin/b', { reason: 'Memfd', uid: 7 })]);
    before.read(5n, [fakeSeen(CONTAINER, fakeKey('a'), 4n)]);
    await first.stop(60_000);

    const second = await open();
    const after = node(second.log);
    // The kernel still has its counts; the first reading finds that two more have come meanwhile.
    after.read(5n, [fakeSeen(CONTAINER, fakeKey('a'), 4n)]);
    expect(after.reported).toEqual([]);
    after.read(7n, [fakeSeen(CONTAINER, fakeKey('a'), 6n)]);
    expect(after.reported).toEqual([{ path: '/bin/a', occurrences: 2, overflow: false }]);
    expect(new Set([...second.log.values()].map(([, { occurrences }]) => occurrences))).toEqual(
      new Set([1, 6]),
    );
    expect(second.recovered.broken).toBe(0);
    await second.stop(60_000);
  });

  it('ends the entries of containers that ended while no agent was running', async () => {
    const first = await open();
    node(first.log).tracker.events([event('a', '/bin/a')]);
    await first.flush();
    first.log.acknowledge(first.log.changedSince(0, 10).cursor);
    await first.stop(60_000);
    const second = await open();
    const { tracker } = node(second.log);
    expect(second.log.size.keys).toBe(1);
    tracker.endScan(new Set(['another']));
    expect(second.log.size.keys).toBe(0);
    await second.stop(60_000);
  });
});

it.each([
  null,
  5,
  'text',
  [],
  {},
  { ...violation(), occurrences: -1 },
  { ...violation(), action: 'allow' },
  { ...violation(), reason: 'Because' },
  { ...violation(), fileState: 'Lost' },
  { ...violation(), readOnlyVolume: 'yes' },
  { ...violation(), containerId: undefined },
  { ...violation(), lastObservedTimestamp: 'soon' },
  { ...violation(), uid: 1.5 },
])('rejects %j as a violation', (value) => expect(parseNodeViolation(value)).toBeUndefined());

it('exports a violation with the documented attribute names', () => {
  expect(toViolationEvent(violation(), 3)).toEqual({
    name: 'policy_violation',
    severity: 'WARN',
    attributes: {
      'policy.name': 'web',
      'k8s.namespace.name': 'shop',
      'k8s.pod.name': 'web-1',
      'container.name': 'main',
      'proc.exepath': '/bin/a',
      'node.name': 'node-1',
      action: 'protect',
      'container.id': 'c1',
      'user.id': '0',
      'security_rule.name': 'web',
      'k8s.container.name': 'main',
      'process.executable.path': '/bin/a',
      'k8s.node.name': 'node-1',
      'process.user.id': 0,
      denied: true,
      count: 3,
    },
  });
  const whole = toViolationEvent(
    {
      ...violation(),
      workloadName: 'web',
      workloadKind: 'Deployment',
      podUid: 'u1',
      pid: 12,
      parentName: 'sh',
      image: 'shop/web:1',
      reason: 'Unlisted',
      origin: 'exec',
      overflow: true,
    },
    1,
  );
  expect(whole.attributes).toMatchObject({
    'workload.name': 'web',
    'workload.kind': 'Deployment',
    'k8s.deployment.name': 'web',
    'k8s.pod.uid': 'u1',
    'process.pid': 12,
    'process.parent.name': 'sh',
    'container.image.name': 'shop/web',
    'container.image.tags': ['1'],
    reason: 'Unlisted',
    origin: 'exec',
    overflow: true,
  });
});

function violation(): NodeViolation {
  const observed = '2026-01-01T00:00:00.000Z';
  return {
    namespace: 'shop',
    podName: 'web-1',
    containerName: 'main',
    containerId: 'c1',
    nodeName: 'node-1',
    policyName: 'web',
    executablePath: '/bin/a',
    action: 'protect',
    occurrences: 1,
    uid: 0,
    firstObservedTimestamp: observed,
    lastObservedTimestamp: observed,
  };
}
