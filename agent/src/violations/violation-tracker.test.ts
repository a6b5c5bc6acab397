import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecEvent, SeenEntry } from '../kernel/enforcer.ts';
import {
  fakeArguments,
  fakeContainer,
  fakeEvent,
  fakeKey,
  fakeReporting,
  fakeSeen,
} from '../testing/fake-kernel.ts';
import { createViolationTracker } from './violation-tracker.ts';
import { toViolationEvent } from './violation-export.ts';
import { nodeViolationKey, type NodeViolation } from './node-violation.ts';
import { HOLD_MS, MAX_VARIANTS, MAX_VIOLATIONS_PER_CONTAINER } from './violation-entries.ts';

const CONTAINER = fakeContainer({ policy: 'shop/web' });

function createTrackerWithLines(recovered: readonly NodeViolation[] = []) {
  const reporting = fakeReporting();
  const written: NodeViolation[] = [];
  let timeMs = 0;
  const tracker = createViolationTracker({
    nodeName: 'node-1',
    write: (line) => void written.push(line),
    now: () => timeMs,
    ...reporting,
    monotonicMs: () => timeMs,
  });
  tracker.recover(recovered);
  const counts = (total: bigint, seen: readonly SeenEntry[] = [], containers = [CONTAINER]): void => {
    for (const container of containers) {
      const isOfIt = ({ slot, generation }: SeenEntry): boolean =>
        slot === container.slot && generation === container.generation;
      tracker.addCounters(container, container.slot, total, seen.filter(isOfIt));
    }
    tracker.endScan(new Set(containers.map(({ containerId }) => containerId)));
  };
  /** The latest line of each kind, as the reader of the file sees it. */
  const latest = (): Map<string, number> =>
    new Map(
      written.map((line) => [
        line.overflow === true ? 'overflow' : `${line.action} ${line.executablePath}`,
        line.occurrences,
      ]),
    );
  return { tracker, written, counts, latest, pass: (ms: number) => (timeMs += ms), ...reporting };
}

function event(key: string, path: string, more: Partial<ExecEvent> = {}): ExecEvent {
  return fakeEvent(CONTAINER, { key: fakeKey(key), path: new TextEncoder().encode(path), ...more });
}

describe('violation lines', () => {
  it('are separate for an exec and a library load of one path', () => {
    const { tracker, written } = createTrackerWithLines();
    tracker.events([
      event('exec', '/tmp/id', { fileState: 'Created', loadedAs: 'Program' }),
      event('load', '/tmp/id', { fileState: 'Created', loadedAs: 'Library' }),
    ]);
    expect(written).toMatchObject([
      { loadedAs: 'Program', occurrences: 1 },
      { loadedAs: 'Library', occurrences: 1 },
    ]);
    expect(new Set(written.map(nodeViolationKey)).size).toBe(2);
  });

  it('are written at once for the first occurrence, with everything that is known', () => {
    const { tracker, written } = createTrackerWithLines();
    tracker.events([event('k', '/usr/bin/id')]);
    expect(written).toEqual([
      {
        namespace: 'shop',
        podName: 'web-1',
        containerName: 'main',
        containerId: 'c1',
        podUid: 'u1',
        image: 'shop/web:1',
        workloadKind: 'Pod',
        workloadName: 'web-1',
        nodeName: 'node-1',
        policyName: 'web',
        executablePath: '/usr/bin/id',
        action: 'protect',
        reason: 'Unlisted',
        origin: 'exec',
        pid: 200,
        uid: 0,
        parentName: 'runc',
        occurrences: 1,
        recordKey: 'k',
        recordCount: 1,
        firstObservedTimestamp: '1970-01-01T00:00:01.000Z',
        lastObservedTimestamp: '1970-01-01T00:00:01.000Z',
      },
    ]);
  });

  it('escape the bytes of a path reversibly, and mark files without a name', () => {
    const { tracker, written } = createTrackerWithLines();
    tracker.events([
      event('1', 'x', { path: Uint8Array.of(0x2f, 0xff, 0x0a) }),
      event('2', '/bin/a', { reason: 'Unlinked' }),
      event('3', 'name', { reason: 'Memfd' }),
      event('4', '', { reason: 'Unresolved' }),
    ]);
    expect(written.map(({ executablePath }) => executablePath)).toEqual([
      '/\\xff\\x0a',
      '/bin/a (deleted)',
      '/memfd:name',
      '',
    ]);
  });

  it('are written again with the total when it has changed, and only then', () => {
    const { tracker, written, counts } = createTrackerWithLines();
    tracker.events([event('k', '/usr/bin/id')]);
    counts(5n, [fakeSeen(CONTAINER, 'k', 5n, { lastMs: 9_000 })]);
    counts(5n, [fakeSeen(CONTAINER, 'k', 5n, { lastMs: 9_000 })]);
    expect(written.map(({ occurrences }) => occurrences)).toEqual([1, 5]);
    expect(written[1]).toMatchObject({ lastObservedTimestamp: '1970-01-01T00:00:09.000Z' });
  });

  it('add up across versions of the allow-list, and after the kernel evicted its counter', () => {
    const { tracker, counts, latest } = createTrackerWithLines();
    tracker.events([event('k1', '/usr/bin/id')]);
    counts(3n, [fakeSeen(CONTAINER, 'k1', 3n)]);
    tracker.events([event('k2', '/usr/bin/id')]);
    counts(5n, [fakeSeen(CONTAINER, 'k1', 3n), fakeSeen(CONTAINER, 'k2', 2n)]);
    expect(latest()).toEqual(new Map([['protect /usr/bin/id', 5]]));
    tracker.events([event('k2', '/usr/bin/id')]);
    counts(8n, [fakeSeen(CONTAINER, 'k2', 3n)]);
    expect(latest()).toEqual(new Map([['protect /usr/bin/id', 8]]));
  });

  it('count exactly if the counter is read before the record arrives', () => {
    const { tracker, counts, latest } = createTrackerWithLines();
    counts(4n, [fakeSeen(CONTAINER, 'k', 4n)]);
    tracker.events([event('k', '/usr/bin/id')]);
    counts(4n, [fakeSeen(CONTAINER, 'k', 4n)]);
    expect(latest()).toEqual(new Map([['protect /usr/bin/id', 4]]));
  });

  it('keep monitored and denied occurrences of one program apart', () => {
    const { tracker, latest } = createTrackerWithLines();
    tracker.events([event('1', '/usr/bin/id', { mode: 'monitor' }), event('2', '/usr/bin/id')]);
    expect(latest()).toEqual(
      new Map([
        ['monitor /usr/bin/id', 1],
        ['protect /usr/bin/id', 1],
      ]),
    );
  });
});

describe('the quota of a container', () => {
  it('limits its lines, and one overflow line counts the rest exactly', () => {
    const { tracker, written, counts, counters } = createTrackerWithLines();
    const more = 250;
    const events = Array.from({ length: MAX_VIOLATIONS_PER_CONTAINER + more }, (_, index) =>
      event(`k${index}`, `/tmp/tool-${index}`),
    );
    tracker.events(events);
    counts(BigInt(events.length));
    const overflow = written.filter((line) => line.overflow === true);
    expect(written.length - overflow.length).toBe(MAX_VIOLATIONS_PER_CONTAINER);
    expect(overflow.map(({ occurrences, containerId }) => [occurrences, containerId])).toEqual([
      [more, 'c1'],
    ]);
    expect(counters.value('violations_over_quota')).toBe(more);
    counts(BigInt(events.length));
    counts(BigInt(events.length + 7));
    expect(written.at(-1)).toMatchObject({ overflow: true, occurrences: more + 7 });
    expect(written.length).toBe(MAX_VIOLATIONS_PER_CONTAINER + 2);
  });

  it('has room for another cause at once, and for the same cause after a minute', () => {
    const { tracker, written } = createTrackerWithLines();
    const isNamed = (path: string, more: Partial<ExecEvent>): boolean => {
      tracker.events([event(path, path, more)]);
      return written.at(-1)?.executablePath === path;
    };
    tracker.events(Array.from({ length: 150 }, (_, index) => event(`k${index}`, `/bin/${index}`)));
    expect(isNamed('/tmp/miner', { fileState: 'Created' })).toBe(true);
    expect(isNamed('/bin/early', { timeMs: HOLD_MS })).toBe(false);
    expect(isNamed('/bin/late', { timeMs: 2 * HOLD_MS })).toBe(true);
    const displaced = written.filter((line) => line.displaced === true);
    expect(displaced.map(({ executablePath }) => executablePath)).toEqual(['/bin/99', '/bin/98']);
  });

  it('does not affect other containers', () => {
    const { tracker, written } = createTrackerWithLines();
    const other = fakeContainer({ containerId: 'c2', slot: 2 });
    tracker.events(Array.from({ length: 500 }, (_, index) => event(`k${index}`, `/tmp/${index}`)));
    tracker.events([fakeEvent(other, { key: fakeKey('x') })]);
    expect(written.at(-1)).toMatchObject({ containerId: 'c2', occurrences: 1 });
  });

  it('counts violations whose record does not arrive as overflow', () => {
    const { counts, latest } = createTrackerWithLines();
    counts(3n);
    expect(latest()).toEqual(new Map());
    counts(3n);
    expect(latest()).toEqual(new Map([['overflow', 3]]));
  });

  it('preserves the total of the kernel for any order of records and readings', async () => {
    const steps = fc.array(
      fc.record({ path: fc.nat(150), repeats: fc.integer({ min: 1, max: 5 }), read: fc.boolean() }),
      { maxLength: 300 },
    );
    await fc.assert(
      fc.property(steps, (execs) => {
        const { tracker, counts, latest } = createTrackerWithLines();
        const kernel = new Map<string, bigint>();
        let total = 0n;
        const seen = (): SeenEntry[] => [...kernel].map(([key, count]) => fakeSeen(CONTAINER, key, count));
        for (const { path, repeats, read } of execs) {
          const key = `k${path}`;
          const isNew = !kernel.has(key);
          kernel.set(key, (kernel.get(key) ?? 0n) + BigInt(repeats));
          total += BigInt(repeats);
          if (isNew) tracker.events([event(key, `/bin/${path}`)]);
          if (read) counts(total, seen());
        }
        counts(total, seen());
        counts(total, seen());
        expect([...latest().values()].reduce((sum, count) => sum + count, 0)).toBe(Number(total));
      }),
      { seed: 7, numRuns: 200 },
    );
  });
});

describe('the violation tracker', () => {
  it('accepts a record of a container that has just ended, and drops one of an unknown container', () => {
    const { tracker, written, counts, pass, counters } = createTrackerWithLines();
    tracker.events([event('1', '/usr/bin/id')]);
    counts(1n, [], []);
    tracker.events([event('2', '/usr/bin/ls')]);
    expect(written).toHaveLength(2);
    tracker.events([fakeEvent(undefined)]);
    expect(written).toHaveLength(2);
    expect(counters.value('events_without_container')).toBe(1);
    pass(60_000);
    counts(1n, [], []);
  });

  it('continues the counts of the previous agent', () => {
    const first = createTrackerWithLines();
    first.tracker.events([event('k', '/usr/bin/id')]);
    first.counts(6n, [fakeSeen(CONTAINER, 'k', 6n)]);
    const second = createTrackerWithLines(first.written.slice(-1));
    second.counts(6n, [fakeSeen(CONTAINER, 'k', 6n)]);
    expect(second.written).toEqual([]);
    second.counts(9n, [fakeSeen(CONTAINER, 'k', 9n)]);
    expect(second.latest()).toEqual(new Map([['protect /usr/bin/id', 9]]));
  });

  it('adds repeats between two agents to their violation, not to the overflow', () => {
    const first = createTrackerWithLines();
    first.tracker.events([event('k', '/usr/bin/id')]);
    first.counts(6n, [fakeSeen(CONTAINER, 'k', 6n)]);
    const second = createTrackerWithLines(first.written.slice(-1));
    for (let reading = 0; reading < 3; reading++) second.counts(10n, [fakeSeen(CONTAINER, 'k', 10n)]);
    expect(second.latest()).toEqual(new Map([['protect /usr/bin/id', 10]]));
    // The kernel has evicted its counter and started again.
    const third = createTrackerWithLines(second.written.slice(-1));
    for (let reading = 0; reading < 3; reading++) third.counts(12n, [fakeSeen(CONTAINER, 'k', 2n)]);
    expect(third.latest()).toEqual(new Map([['protect /usr/bin/id', 12]]));
  });

  it('continues the overflow of the previous agent', () => {
    const first = createTrackerWithLines();
    first.tracker.events([event('k', '/usr/bin/id')]);
    for (let reading = 0; reading < 2; reading++) first.counts(5n, [fakeSeen(CONTAINER, 'k', 1n)]);
    expect(first.latest().get('overflow')).toBe(4);
    const second = createTrackerWithLines(first.written);
    second.counts(5n, [fakeSeen(CONTAINER, 'k', 1n)]);
    second.counts(5n, [fakeSeen(CONTAINER, 'k', 1n)]);
    expect(second.written).toEqual([]);
    second.counts(7n, [fakeSeen(CONTAINER, 'k', 1n)]);
    expect(second.latest()).toEqual(new Map([['overflow', 6]]));
  });

  it('does not count twice when a container is bound again', () => {
    const { tracker, counts, latest } = createTrackerWithLines();
    tracker.events([event('k', '/usr/bin/id')]);
    counts(3n, [fakeSeen(CONTAINER, 'k', 3n)]);
    const again = fakeContainer({ policy: 'shop/web', slot: 4, generation: 2 });
    tracker.events([fakeEvent(again, { key: fakeKey('k2') })]);
    counts(2n, [fakeSeen(again, 'k2', 2n)], [again]);
    expect(latest()).toEqual(new Map([['protect /usr/bin/id', 5]]));
    counts(4n, [fakeSeen(again, 'k2', 2n)], [again]);
    counts(4n, [fakeSeen(again, 'k2', 2n)], [again]);
    expect(latest().get('overflow')).toBe(2);
  });
});

describe('programs found running', () => {
  it('have lines of their own that do not count as execs', () => {
    const { tracker, counts, written, latest } = createTrackerWithLines();
    const found = {
      executablePath: '/usr/bin/sleep',
      action: 'monitor',
      origin: 'snapshot',
      timeMs: 5,
    } as const;
    tracker.addRunning(CONTAINER, CONTAINER.slot, [found, found]);
    expect(written).toHaveLength(1);
    expect(written[0]).toMatchObject({ occurrences: 1, origin: 'snapshot' });
    counts(1n);
    counts(1n);
    expect(latest().get('overflow')).toBe(1);
  });
});

it('counts the violations of each policy of a container apart, also after a restart', () => {
  const all = {
    role: 'namespace',
    key: 'shop/all',
    slot: 2,
    generation: 1,
    policyId: 2,
    listed: true,
  } as const;
  const further = { ...CONTAINER, policies: [...CONTAINER.policies, all] };
  const first = createTrackerWithLines();
  first.tracker.events([event('own', '/usr/bin/id'), fakeEvent(further, { key: fakeKey('all'), slot: 2 })]);
  const next = createTrackerWithLines(first.written);
  next.tracker.addCounters(CONTAINER, CONTAINER.slot, 2n, [fakeSeen(CONTAINER, 'own', 2n)]);
  next.tracker.addCounters(further, 2, 5n, [fakeSeen(further, 'all', 5n, { slot: 2 })]);
  expect(next.written.map(({ policyName, occurrences }) => [policyName, occurrences])).toEqual([
    ['web', 2],
    ['all', 5],
  ]);
});

describe('callers and arguments', () => {
  const latestOf = (written: readonly NodeViolation[]) => [
    ...new Map(written.map((each) => [nodeViolationKey(each), each])).values(),
  ];

  it('separate violations only for a condition, or if arguments are recorded', () => {
    const { tracker, written, counts } = createTrackerWithLines();
    tracker.events([
      event('a', '/id', { caller: '/one' }),
      event('b', '/id', { caller: `/${'x'.repeat(4_000)}` }),
      event('c', '/sh', { caller: '/one', reason: 'Caller' }),
      event('d', '/sh', { caller: 'Runtime', reason: 'Command' }),
      event('e', '/ls', { caller: '/one', ...fakeArguments('ls') }),
      event('f', '/ls', { caller: '/one', ...fakeArguments('ls', '-l') }),
    ]);
    counts(6n);
    const latest = latestOf(written);
    expect(latest.map(({ occurrences }) => occurrences)).toEqual([2, 1, 1, 1, 1]);
    expect(latest[0]?.caller).toMatch(/^\/x{510}…$/);
    expect(latest.map((each) => toViolationEvent(each, 1).attributes).at(-1)).toMatchObject({
      caller: '/one',
      'process.command_args': ['ls', '-l'],
    });
  });

  it('cannot displace other violations, and every occurrence stays counted after a restart', () => {
    const flood = Array.from({ length: 2_000 }, (_, index) =>
      event(`k${index}`, `/sh${index % 20}`, {
        reason: 'Caller',
        caller: `/c${index % 700}`,
        ...fakeArguments(`${index}`),
      }),
    );
    const { tracker, written, counts } = createTrackerWithLines();
    tracker.events([...flood, event('id', '/id', { caller: '/c', ...fakeArguments('id') })]);
    counts(2_005n, [fakeSeen(CONTAINER, 'id', 5n)]);
    const latest = latestOf(written);
    expect(latest.length).toBeLessThanOrEqual(2 * 21 + MAX_VARIANTS.perContainer);
    expect(latest.find((each) => each.executablePath === '/id')).toMatchObject({
      arguments: ['id'],
      occurrences: 5,
    });
    expect(latest.reduce((sum, { occurrences }) => sum + occurrences, 0)).toBe(2_005);

    const next = createTrackerWithLines(latest.toReversed());
    next.tracker.events([
      event('new', '/sh0', { reason: 'Caller', caller: '/new', ...fakeArguments('new') }),
    ]);
    next.counts(2_006n);
    next.counts(2_006n);
    const all = latestOf([...latest, ...next.written]);
    expect(all).toHaveLength(latest.length);
    expect(all.reduce((sum, { occurrences }) => sum + occurrences, 0)).toBe(2_006);
  });

  it('records every constant text of a shell beside one that varies, and that one again under new rules', () => {
    const { tracker, written } = createTrackerWithLines();
    const start = (list: number, text: string) =>
      event(`0.0.${list}.0.${text.replaceAll(' ', '')}`, '/sh', {
        reason: 'Caller',
        caller: '/app',
        ...fakeArguments('sh', '-c', text),
      });
    const pings = Array.from({ length: 50 }, (_, index) => `ping host${index}`);
    const constants = Array.from({ length: 20 }, (_, index) => `job${index} -V`);
    tracker.events([...pings, ...constants].map((text) => start(1, text)));
    tracker.events([start(2, 'ping other')]);
    expect(written.flatMap((each) => each.arguments?.[2] ?? [])).toEqual([
      ...pings.slice(0, MAX_VARIANTS.ofOneShape),
      ...constants,
      'ping other',
    ]);
    expect(latestOf(written).filter((each) => each.arguments === undefined)).toMatchObject([
      { caller: '/app', occurrences: 44 },
    ]);
  });

  it('records a text that no recorded one covers, and marks the count of those that find no room', () => {
    const { tracker, written } = createTrackerWithLines();
    const start = (text: string, index: number) =>
      event(`k${index}`, '/sh', { reason: 'Caller', caller: '/app', ...fakeArguments('sh', '-c', text) });
    const files = Array.from({ length: 10 }, (_, index) => `gzip /data/${index}`);
    const jobs = Array.from({ length: 70 }, (_, index) => `job${index}`);
    tracker.events([...files, 'gzip /logs/a', ...jobs].map(start));
    expect(written.map((each) => each.arguments?.[2])).toContain('gzip /logs/a');
    const counted = latestOf(written).filter((each) => each.arguments === undefined);
    expect(counted.map(({ occurrences, argumentsTruncated }) => [occurrences, argumentsTruncated])).toEqual([
      [4, undefined],
      [13, true],
    ]);
  });

  it('keeps the caller when one executable has too many commands', () => {
    const { tracker, written } = createTrackerWithLines();
    for (let index = 0; index < 20; index++)
      tracker.events([
        event(`k${index}`, '/ls', { reason: 'Caller', caller: '/app', ...fakeArguments(`${index}`) }),
      ]);
    expect(written).toHaveLength(MAX_VARIANTS.withArguments + 1);
    expect(written.at(-1)).toMatchObject({ caller: '/app' });
    expect(written.at(-1)).not.toHaveProperty('arguments');
  });
});
