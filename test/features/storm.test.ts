// One agent of 5,000 in a storm: its real service and log, and the controller's real stream.

import { setTimeout as sleep } from 'node:timers/promises';
import { createObserverService } from '@runtime-enforcer/agent/server/observer-server';
import {
  examplePolicy,
  exampleSources,
  exampleViolation,
} from '@runtime-enforcer/agent/testing/observer-example';
import { AgentStream } from '@runtime-enforcer/controller/status/agents/agent-stream';
import type { PendingEntry } from '@runtime-enforcer/controller/status/agents/pending-entries';
import { createPolicyReports } from '@runtime-enforcer/controller/status/agents/policy-reports';
import { eventually } from '@runtime-enforcer/controller/testing/eventually';
import { SILENT_LOG } from '@runtime-enforcer/controller/testing/silent';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { AgentEndpoint } from '../harness/memory-cluster/agent-endpoint.ts';

const PATHS = 200;

// The node reports at the start of the time over which the cluster spreads its reports.
beforeEach(() => void vi.spyOn(Math, 'random').mockReturnValue(0));
afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

async function startNode(pendingOfOthers: number) {
  const sources = exampleSources();
  const readNode = vi.spyOn(sources, 'node');
  const service = createObserverService(sources, { debounceMs: 0 });
  const endpoint = new AgentEndpoint('agent', () => undefined);
  endpoint.serve(service.handlers);
  const pending: PendingEntry<ReportedViolation>[] = [];
  const reports = createPolicyReports();
  const stream: AgentStream = new AgentStream({
    pod: {
      uid: 'u',
      name: 'agent',
      nodeName: 'node-1',
      address: '192.0.2.1',
      isDeleting: false,
      createdAt: 0,
    },
    client: endpoint.connect(),
    intake: {
      violation: (entry) => void pending.push(entry),
      observation: () => undefined,
      rejected: () => undefined,
      pending: () => pendingOfOthers + pending.length,
    },
    agents: () => 5_000,
    onCreditDue: () => void stream.acknowledge(),
    onChange: () => undefined,
    reports,
    log: SILENT_LOG,
  });
  stream.start();
  onTestFinished(() => stream.stop());
  await eventually('the agent reports', () => stream.isReporting());

  let changes = 0;
  const violate = (podName: string, executablePath: string): void => {
    const key = `${podName} ${executablePath}`;
    const occurrences = (sources.violations.get(key)?.occurrences ?? 0) + 1;
    sources.violations.put(key, exampleViolation({ podName, executablePath, occurrences }));
  };
  return {
    stream,
    pending,
    violate,
    /** The agent builds its first report, finds nothing for a second one, and then waits for a change. */
    untilIdle: () => eventually('the agent waits', () => readNode.mock.calls.length >= 2),
    violateAll: (): void => {
      for (let index = 0; index < PATHS; index++) violate('noisy', `/bin/${index}`);
    },
    /** Changes a policy, and waits for that report. The agent has then had the chance to send a page of entries. */
    changePolicy: async (): Promise<void> => {
      const digest = String(++changes).padStart(32, '0');
      sources.states.set('shop/web', examplePolicy({ digest }));
      await eventually(
        'the change is read',
        () => reports.of('shop/web')(stream.policies)?.digest === digest,
      );
    },
    /** Returns the number of new occurrences. */
    store: (): number => {
      let stored = 0;
      for (const { value, previousCount, release } of pending.splice(0)) {
        stored += value.occurrences - previousCount;
        release();
      }
      return stored;
    },
  };
}

it('reads one page for each turn of a node, and its policies meanwhile, and counts everything', async () => {
  const { stream, pending, violateAll, changePolicy, store } = await startNode(100_000);
  for (let round = 0; round < 10; round++) {
    violateAll();
    await stream.acknowledge();
    await changePolicy();
  }
  expect([pending.length, stream.isHeldBack(), stream.isPaused()]).toEqual([64, true, false]);

  let counted = 0;
  const pages: number[] = [];
  while (pending.length > 0) {
    pages.push(pending.length);
    counted += store();
    await stream.acknowledge();
    await changePolicy();
  }
  expect(pages).toEqual([64, 64, 64, 64, 8]);
  expect(counted).toBe(10 * PATHS);
});

it('reads a new violation of a quiet workload while nothing of the storm is stored', async () => {
  const { stream, pending, violate, violateAll, changePolicy } = await startNode(100_000);
  violateAll();
  await changePolicy();
  violate('quiet', '/tmp/miner');
  await eventually('it is read', () => pending.some(({ value }) => value.podName === 'quiet'));
  expect(stream.isPaused()).toBe(false);
});

it('reads a whole backlog without storing any of it, while other nodes leave room', async () => {
  const { pending, violateAll } = await startNode(0);
  violateAll();
  await eventually('all is read', () => pending.length === PATHS);
  expect(new Set(pending.map(({ value }) => value.executablePath)).size).toBe(PATHS);
});

it('reports new entries at a random moment within five seconds', async () => {
  const { pending, violate, untilIdle } = await startNode(0);
  await untilIdle();
  vi.spyOn(Math, 'random').mockReturnValue(0.5);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  violate('quiet', '/tmp/miner');
  await vi.advanceTimersByTimeAsync(2_499);
  // In real time, so that an agent without the delay would report.
  await sleep(100);
  expect(pending).toEqual([]);
  await vi.advanceTimersByTimeAsync(1);
  await eventually('it is read', () => pending.length === 1);
});
