import { chmod, mkdtemp, readdir, rm, truncate, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isUncheckedDaemonSetStart } from '@runtime-enforcer/api/resources/container-event';
import { startFakeApiServer, type FakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startMetrics } from '../base/metrics.ts';
import { fakeReporting } from '../testing/fake-kernel.ts';
import { GateReports } from './gate-reports.ts';
import { createPodNotices, type PodNotices } from './pod-notices.ts';

const UID = '0c7f4e3e-7c0f-4d38-9a52-5b4a5a1d2c3b';

let directory: string;
let server: FakeApiServer;
let events: Record<'reason' | 'message', string>[];
let notices: PodNotices;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'gate-reports-'));
  events = [];
  server = await startFakeApiServer((request) => {
    events.push(JSON.parse(request.body) as Record<'reason' | 'message', string>);
    request.reply(201, {});
  });
  const { log } = fakeReporting();
  notices = createPodNotices({ client: server.client, nodeName: 'n1', log, container: () => undefined });
});
afterEach(async () => {
  await notices.stop();
  await server.stop();
  await rm(directory, { recursive: true });
});

function createReports({ isOnHost = true } = {}): GateReports {
  const { log } = fakeReporting();
  const files = {
    runDirectory: directory,
    lastingDirectory: directory,
    hostProgram: join(directory, 'gate'),
  };
  const parts = { files, isOnHost, notices, log };
  return new GateReports({
    ...parts,
    mayProtect: () => Promise.resolve(true),
    failures: (place) => expect.fail(place),
  });
}

function record(change: object = {}): string {
  const names = { namespace: 'shop', pod: 'web-1', podUid: UID, container: 'app', containerId: 'c1' };
  return `${JSON.stringify({ version: 1, time: 1_767_588_000, reason: 'limit', ...names, policy: 'web', ...change })}\n`;
}

const write = (name: string, content: string) => writeFile(join(directory, name), content);
const countsOf = (reports: GateReports) => Object.fromEntries([...reports.passed()].filter(([, n]) => n > 0));

describe('the records of the gate', () => {
  it('give one Event for each container, although the agent has never seen it', async () => {
    await write('passed', record() + record());
    const reports = createReports();
    await reports.report();
    await reports.report();
    expect(events).toMatchObject([
      {
        type: 'Warning',
        reason: 'ContainerStartedUnchecked',
        involvedObject: { namespace: 'shop', name: 'web-1', uid: UID, fieldPath: 'spec.containers{app}' },
        message: expect.stringMatching(/^Container app started at 2026-01-05T04:40:00Z .*maxWait/) as unknown,
      },
    ]);
    expect(countsOf(reports)).toEqual({ limit: 1 });
    expect(await readdir(directory)).toEqual([]);
  });

  it("tell the start of a DaemonSet's pod from other unchecked starts", async () => {
    await write('passed', record() + record({ reason: 'daemon-set', pod: 'mesh-1', containerId: 'c2' }));
    const reports = createReports();
    await reports.report();
    expect(events.filter(isUncheckedDaemonSetStart)).toMatchObject([{ involvedObject: { name: 'mesh-1' } }]);
    expect(countsOf(reports)).toEqual({ limit: 1, 'daemon-set': 1 });
  });

  it('give nothing if there are none', async () => {
    const reports = createReports();
    await reports.report();
    expect([events, countsOf(reports)]).toEqual([[], {}]);
  });

  it('are all reported if there are more than the queue of Events holds', async () => {
    const lines = Array.from({ length: 1_100 }, (_, n) => record({ pod: `job-${n}`, containerId: `c${n}` }));
    await write('passed', lines.join(''));
    await createReports().report();
    expect(events).toHaveLength(1_100);
  });

  it('stay for the next agent if this one stops', async () => {
    await write('passed', record());
    const first = createReports();
    const reporting = first.report();
    await first.stop();
    await reporting;
    await write('passed', record({ pod: 'web-2', containerId: 'c2' }));
    const next = createReports();
    await next.report();
    await next.report();
    expect(events).toMatchObject(['web-1', 'web-2'].map((name) => ({ involvedObject: { name } })));
  });

  it('are counted if they are torn, dropped or of a later release', async () => {
    const later = record({ version: 2, reason: 'new-reason', containerId: 'c2', more: true });
    await write('passed', `${record().slice(0, 40)}\0\0\n${later}${record({ reason: 'exempt' })}`);
    await write('passed-lost', '');
    await truncate(join(directory, 'passed-lost'), 5);
    const reports = createReports();
    await reports.report();
    expect(countsOf(reports)).toEqual({ exempt: 1, unknown: 7 });
    expect(events).toHaveLength(2);
  });

  it('put no name of a tenant into the metrics', async () => {
    await write('passed', record());
    const reports = createReports();
    await reports.report();
    const metrics = startMetrics();
    metrics.observeGate(reports);
    const text = await metrics.text();
    metrics.stop();
    expect(text).toContain('runtime_enforcer_gate_passed_containers_total{reason="limit"} 1\n');
    expect(text).not.toMatch(/shop|web-1/);
  });
});

describe('the state of the gate', () => {
  it.each([
    ['', 'closed'],
    ['limit', 'limit'],
    ['new-reason', 'unknown'],
  ])('with the reason "%s" is %s', async (open, state) => {
    await write('state', JSON.stringify({ version: 1, role: 'pod', open }));
    expect(await createReports().state()).toBe(state);
  });

  it('is disconnected if no gate renews the file', async () => {
    expect(await createReports().state()).toBe('disconnected');
    await write('state', JSON.stringify({ version: 1, role: 'pod', open: '' }));
    await utimes(join(directory, 'state'), 0, 0);
    expect(await createReports().state()).toBe('disconnected');
  });
});

it.each([
  { coverage: 'covered', state: 'installed', isLaunched: true, isOnHost: true },
  { coverage: 'unproven', state: 'installed', isLaunched: false, isOnHost: true },
  { coverage: 'not-installed', state: 'failed', isLaunched: true, isOnHost: true },
  { coverage: 'not-installed', state: undefined, isLaunched: false, isOnHost: true },
  { coverage: 'old-runtime', state: 'off', isLaunched: false, isOnHost: true },
  { coverage: 'switched-off', state: 'off', isLaunched: true, isOnHost: false },
])('a reboot is $coverage if the file is $state', async ({ coverage, state, isLaunched, isOnHost }) => {
  if (state !== undefined) await write('host-file', JSON.stringify({ version: 1, state }));
  if (isLaunched) await write('launched', '');
  expect(await createReports({ isOnHost }).rebootCoverage()).toBe(coverage);
});

it('a reboot is not covered while the host cannot execute the installed file', async () => {
  await write('host-file', JSON.stringify({ version: 1, state: 'installed' }));
  await write('gate', '');
  expect(await createReports().rebootCoverage()).toBe('not-installed');
  await chmod(join(directory, 'gate'), 0o700);
  expect(await createReports().rebootCoverage()).toBe('unproven');
});
