// Containers that start while no agent runs, as after a reboot, and the programs that the next agent finds in them.
import { writeFileAtomically } from '@runtime-enforcer/agent/base/atomic-file';
import { KernelBinder } from '@runtime-enforcer/agent/containers/kernel-binder';
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import type { PrintedFinding } from '../../kubectl-plugin/src/doctor/printed-finding.ts';
import { explainState } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { viewOf } from './rounds/scene.ts';

const MINER = '/tmp/miner';
const PROTECT = 'protect cluster --mode protect --yes';
const GAP = /ran unchecked from (\S+) to (\S+), although policy cluster-policy existed/;

const lateEvents = (cluster: MemoryCluster) =>
  cluster.events().filter((event) => event['reason'] === 'ContainerBoundLate');

/** The cluster in memory has no processes, so the test says what an agent reads from /proc. */
function keepRunning(path: string, fileState: 'Created' | 'Image' = 'Created'): void {
  const program = {
    pid: 7,
    path: Buffer.from(path),
    kind: 'file',
    otherMountNamespace: false,
    fileState,
  } as const;
  const spy = vi
    .spyOn(KernelBinder.prototype, 'running')
    .mockResolvedValue({ programs: [program], incomplete: false });
  onTestFinished(() => spy.mockRestore());
}

async function findRunningPrograms(cluster: MemoryCluster): Promise<PrintedFinding[]> {
  const findings = JSON.parse((await cluster.tryRun('doctor -o json')).stdout) as PrintedFinding[];
  return findings.filter(({ check }) => check === 'running-programs');
}

/** Restarts the container of one pod without its agent. `recover` starts the agent 30 seconds later. */
async function startUnchecked(commands: readonly string[], podIndex = 0) {
  const cluster = await startCluster();
  const pod = (await cluster.deploy('web', { replicas: 2 })).pods[podIndex] ?? expect.fail();
  for (const command of commands) await cluster.run(command);
  await cluster.advance('5s');
  await pod.node.agent.stop();
  const startedMs = Date.now();
  await pod.restartContainer();
  await cluster.advance('30s');
  const recover = async () => {
    await pod.node.agent.start();
    await cluster.advance('1m');
  };
  return { cluster, pod, startedMs, recover };
}

it.each([
  ['protect', [PROTECT]],
  ['monitor', ['protect cluster --yes']],
  ['monitor', [PROTECT, 'unprotect deploy/web --for 1h --reason incident']],
  ['monitor', [PROTECT, 'policy monitor only-images --workload deploy/web --wait']],
])('gives a dropped program that runs the mode %s after %j', async (mode, commands) => {
  const { cluster, recover } = await startUnchecked(commands);
  keepRunning(MINER);
  await recover();
  expect(await cluster.alerts()).toMatchObject([
    { executable: MINER, outcome: 'ran', severity: 'critical', mode },
  ]);
  expect(JSON.parse((await cluster.tryRun('violations -o json')).stdout)).toMatchObject([
    { action: 'monitor' },
  ]);
  expect(await findRunningPrograms(cluster)).toHaveLength(mode === 'protect' ? 1 : 0);
});

it.each(['acknowledged', 'deleted'])(
  'shows a dropped program that runs first, and warns until it is %s',
  async (end) => {
    const { cluster, pod, recover } = await startUnchecked([PROTECT]);
    keepRunning(MINER);
    await recover();
    expect(pod.exec('/tmp/other', { fileState: 'Created' })).toBe('denied');
    await cluster.untilQuiet();
    expect(await viewOf(cluster, '')).toMatchObject({
      worst: { rows: [{ executable: MINER }, { executable: '/tmp/other' }] },
    });
    expect(await findRunningPrograms(cluster)).toMatchObject([
      {
        severity: 'warning',
        subject: `Pod shop/${pod.name}`,
        message: expect.stringContaining(MINER) as unknown,
      },
    ]);
    if (end === 'deleted') pod.delete();
    else await cluster.run('policy ack cluster-policy --all --reason investigated');
    await cluster.advance('10s');
    expect(await findRunningPrograms(cluster)).toEqual([]);
  },
);

it('pages for a forbidden program of the image that runs', async () => {
  const { cluster, recover } = await startUnchecked([`${PROTECT} --deny /usr/bin/nc`]);
  keepRunning('/usr/bin/nc', 'Image');
  await recover();
  expect(await cluster.alerts()).toMatchObject([{ cause: 'other', severity: 'critical', mode: 'protect' }]);
  expect(await findRunningPrograms(cluster)).toMatchObject([{ severity: 'note' }]);
});

it('pages for a program that started in monitor mode, and still runs after the switch', async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run('protect cluster --yes');
  web.exec(MINER, { fileState: 'Created' });
  await cluster.untilQuiet();
  expect(await cluster.alerts()).toMatchObject([{ mode: 'monitor' }]);
  keepRunning(MINER);
  await cluster.run(PROTECT);
  await cluster.advance('1m');
  expect(await cluster.alerts()).toContainEqual(expect.objectContaining({ outcome: 'ran', mode: 'protect' }));
});

it.each([0, 1])('says from when to when pod %i of a workload ran unchecked', async (podIndex) => {
  const { cluster, pod, startedMs, recover } = await startUnchecked([PROTECT], podIndex);
  keepRunning(MINER);
  await recover();
  expect(pod.exec(MINER, { fileState: 'Created' })).toBe('denied');
  // A further policy gives the container a newer Event.
  await cluster.run('protect namespace shop --yes');
  await cluster.untilQuiet();

  const { stdout } = await cluster.tryRun(`explain deploy/web ${MINER} --caller /app/server`);
  expect(stdout).toContain(`${MINER} was found running in pod ${pod.name} at `);
  for (const output of [stdout, await cluster.run('workloads')]) {
    const [, from = '', until = ''] = GAP.exec(output) ?? expect.fail(output);
    expect(output).toContain(`container app of pod ${pod.name} ran unchecked`);
    expect(Math.abs(Date.parse(from) - startedMs)).toBeLessThan(3_000);
    expect(Date.parse(until) - startedMs).toBeGreaterThanOrEqual(30_000);
    expect(Date.parse(until) - startedMs).toBeLessThan(35_000);
  }
  const other = cluster.pods().find(({ name }) => name !== pod.name);
  expect((await cluster.tryRun(`explain ${other?.name} ${MINER}`)).stdout).not.toMatch(GAP);
});

it.each([PROTECT, 'protect cluster --yes'])(
  'shortens the note in the table of the page after "%s"',
  async (line) => {
    const { cluster, pod, recover } = await startUnchecked([line]);
    const [cart] = (await cluster.deploy('cart', { nodeName: pod.node.name })).pods;
    await cluster.advance('10s');
    await recover();
    const view = await viewOf(cluster, '');
    const rows = view.kind === 'overview' ? view.workloads.rows : [];
    const row = rows.find(({ name }) => name === 'cart') ?? expect.fail();
    expect(row.isReasonNoted).toBe(line !== PROTECT);
    expect(explainState(row, 'short')).toBe(`container app of pod ${cart?.name} ran unchecked at first`);
    expect(explainState(row)).toMatch(GAP);
  },
);

it('names each container of a node with many', async () => {
  const { cluster, pod, recover } = await startUnchecked([PROTECT]);
  await cluster.deploy('cart', { replicas: 20, nodeName: pod.node.name });
  await recover();
  expect(await cluster.run('workloads')).toMatch(/shop\/cart: .* and so did 19 more/);
});

it('shows no gap for a policy that is newer than the container', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web');
  await cluster.run(PROTECT);
  await cluster.untilQuiet();
  expect(lateEvents(cluster)).toHaveLength(1);
  expect(await cluster.run('workloads -o wide')).not.toContain('unchecked');
});

it('raises nothing for a container that is bound before its first exec', async () => {
  const { cluster, pod, recover } = await startUnchecked([PROTECT]);
  const path = `/proc/${pod.node.runtime.containersOf(pod.object.metadata.uid)[0]?.pid}/stat`;
  // The ninth field has the flags, and 64 is PF_FORKNOEXEC.
  await writeFileAtomically(path, readFileSync(path, 'utf8').split(' ').with(8, '64').join(' '));
  const before = lateEvents(cluster);
  await recover();
  expect(pod.exec(MINER, { fileState: 'Created' })).toBe('denied');
  expect(lateEvents(cluster)).toEqual(before);
  expect(await pod.node.agent.metrics()).toMatch(/^runtime_enforcer_containers_bound_late_total 0$/m);
});

it("does not merge a program that runs into another policy's denial of the same moment", async () => {
  const cluster = await startCluster();
  const web = await cluster.deploy('web');
  await cluster.run(PROTECT);
  keepRunning(MINER);
  web.exec(MINER, { fileState: 'Created' });
  await cluster.run('protect namespace shop --yes');
  await cluster.untilQuiet();
  expect(await cluster.run('violations')).toContain('1 denied (ACTION protect), 1 reported');
});
