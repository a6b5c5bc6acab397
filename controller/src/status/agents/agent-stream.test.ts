import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import type { WatchOptions } from '@runtime-enforcer/rpc/agent-watch';
import type { ReportedEntry, ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { SILENT_LOG } from '../../testing/silent.ts';
import { AgentStream, type AgentStreamOptions } from './agent-stream.ts';
import { createFakeAgent } from '../../testing/fake-agent.ts';
import { createPolicyReports } from './policy-reports.ts';

const ENTRIES_PER_PAGE = 1_000;

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

const entries = Array.from({ length: ENTRIES_PER_PAGE }, (_, index) => ({
  sequence: index + 1,
  previousCount: 0,
  value: { executablePath: `/bin/${index}` },
})) as unknown as readonly ReportedEntry<ReportedViolation>[];
const page = (incarnation: string) => ({
  cursor: { incarnation, sequence: ENTRIES_PER_PAGE },
  entries,
  resync: true,
  more: true,
  rejected: 0,
  rejections: [],
});

/** A watch that yields full pages, and the number of pages read. */
function createPages(count: number): { readonly taken: () => number; readonly watch: AgentClient['watch'] } {
  let pages = 0;
  return {
    taken: () => pages,
    async *watch() {
      for (; pages < count; pages++) {
        yield { kind: 'report', report: { violations: page(`i-${pages}`) } };
        await Promise.resolve();
      }
    },
  };
}

/** A stream over a watch, and the `release` functions of its entries. */
function createStream(
  watch: AgentClient['watch'],
  onChange: AgentStreamOptions['onChange'] = () => undefined,
  ofOthers = () => 0,
): { readonly stream: AgentStream; readonly releases: (() => void)[] } {
  const releases: (() => void)[] = [];
  const stream = new AgentStream({
    pod: { uid: 'u', name: 'agent', nodeName: 'node', address: '192.0.2.1', isDeleting: false, createdAt: 0 },
    client: { ...createFakeAgent('node').connect(), watch },
    intake: {
      violation: ({ release }) => void releases.push(release),
      observation: ({ release }) => void releases.push(release),
      rejected: () => undefined,
      pending: () => releases.length + ofOthers(),
    },
    agents: () => 1,
    onCreditDue: () => undefined,
    onChange,
    reports: createPolicyReports(),
    log: SILENT_LOG,
  });
  return { stream, releases };
}

it('pauses while too many entries are pending, across incarnations', async () => {
  // Far above the limit.
  const { taken, watch } = createPages(100);
  const { stream, releases } = createStream(watch);
  stream.start();
  await vi.advanceTimersByTimeAsync(500);
  expect(taken()).toBeGreaterThanOrEqual(5);
  expect(taken()).toBeLessThan(10);
  const before = taken();
  for (const release of releases.splice(0)) {
    release();
    release();
  }
  await vi.advanceTimersByTimeAsync(500);
  expect(taken()).toBeGreaterThan(before);
  expect(taken()).toBeLessThanOrEqual(2 * before + 1);
  await Promise.all([stream.stop(), vi.advanceTimersByTimeAsync(500)]);
});

it('reads one page while other agents exceed the shared limit, and resumes below it', async () => {
  const { taken, watch } = createPages(3);
  let ofOthers = 100_000;
  const { stream } = createStream(watch, undefined, () => ofOthers);
  stream.start();
  await vi.advanceTimersByTimeAsync(500);
  expect([taken(), stream.isPaused()]).toEqual([0, true]);
  ofOthers = 0;
  await vi.advanceTimersByTimeAsync(500);
  expect([taken(), stream.isPaused()]).toEqual([3, false]);
  await Promise.all([stream.stop(), vi.advanceTimersByTimeAsync(500)]);
});

it('stops counting a node as reporting after a long pause', async () => {
  const agent = createFakeAgent('node').connect();
  async function* watch(options: WatchOptions): ReturnType<AgentClient['watch']> {
    const reported = agent.watch(options);
    const first = await reported.next();
    if (first.done !== true) yield first.value;
    for (let read = 0; read < 6; read++) {
      yield { kind: 'report', report: { violations: page(`i-${read}`) } };
    }
    yield* reported;
  }
  const reported: boolean[] = [];
  const { stream, releases } = createStream(watch, () => void reported.push(stream.isReporting()));
  stream.start();
  await vi.advanceTimersByTimeAsync(119_000);
  expect([stream.isPaused(), stream.isReporting(), reported.at(-1)]).toEqual([true, true, true]);
  await vi.advanceTimersByTimeAsync(2_000);
  expect([stream.isPaused(), stream.isReporting(), reported.at(-1)]).toEqual([true, false, false]);
  expect(stream.notReadyReason()).toBe(
    'the agent agent is not queried for now, because the controller cannot store its earlier reports',
  );
  for (const release of releases) release();
  await vi.advanceTimersByTimeAsync(1_000);
  expect([stream.isPaused(), stream.isReporting(), reported.at(-1)]).toEqual([false, true, true]);
  await Promise.all([stream.stop(), vi.advanceTimersByTimeAsync(500)]);
});
