// The runs and revisions of one application leave different traces: a pod with its sidecar, only an object, or only a record.
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../../harness/memory-cluster/workload-objects.ts';
import { ALLOW, listWaiting, MINER, monitor, pass, shell, startRecording } from './scene.ts';

const IMAGE = 'example.org/shop';
const containers = [{ name: 'app', image: `${IMAGE}:1` }];
const labels = { [MESH_LABEL]: 'true' };
const IN_SIDECAR = shell('date', { container: MESH_SIDECAR.name });

async function round(cluster: MemoryCluster): Promise<string> {
  await cluster.untilQuiet();
  return await cluster.run('protect cluster --mode protect --ready-after 7d');
}

async function startRevision(cluster: MemoryCluster, name: string) {
  const owner = { apiVersion: 'example.org/v1', kind: 'Revision', name };
  return await cluster.deploy(`${name}-deployment`, { containers, labels, owner });
}

it('counts a revision with a sidecar from an earlier one that has no pod', async () => {
  const cluster = await startRecording();
  const first = await startRevision(cluster, 'api-1');
  await pass(cluster, '7d');
  await startRevision(cluster, 'api-2');
  await first.scale(0);
  await round(cluster);
  expect(listWaiting(cluster)).toEqual([]);
});

it('lets a sidecar wait that only the violation of a revision shows', async () => {
  const cluster = await startRecording();
  const first = await startRevision(cluster, 'api-1');
  first.exec(...IN_SIDECAR);
  await pass(cluster, '7d');
  await first.scale(0);
  await round(cluster);
  const second = await startRevision(cluster, 'api-2');
  await round(cluster);
  expect(second.exec(...IN_SIDECAR)).toBe('reported');
  await cluster.run(ALLOW);
  await round(cluster);
  expect([listWaiting(cluster), second.exec(...IN_SIDECAR)]).toEqual([[], 'allowed']);
});

it('counts the unknown command of a deleted run for a successor with more containers', async () => {
  const cluster = await startRecording();
  const start = async (name: string) => {
    const owner = { apiVersion: 'example.org/v1', kind: 'Export', name };
    return await cluster.deploy(name, { kind: 'Job', containers, labels, owner });
  };
  await pass(cluster, '7d');
  const first = await start('export-1');
  for (const city of ['Cairo', 'Lima', 'Oslo', 'Tokyo', 'Quito', 'Accra', 'Hanoi', 'Perth'])
    first.exec(...shell(`echo Hello ${city}`));
  await pass(cluster, '1d');
  await first.delete();
  await (await start('export-2')).pod.finish();
  await cluster.run(ALLOW);
  await round(cluster);
  expect(listWaiting(cluster)).toContain(IMAGE);
  expect(await cluster.run('workloads')).not.toContain('The workload is ready.');
  await pass(cluster, '6d');
  await round(cluster);
  expect(listWaiting(cluster)).toEqual([]);
});

it("lets an operator's run wait by its image if only its Job is left", async () => {
  const cluster = await startCluster();
  const start = async (name: string) => {
    const owner = { apiVersion: 'k8up.io/v1', kind: 'Backup', name };
    return await cluster.deploy(name, { kind: 'Job', containers, owner });
  };
  const { pod } = await start('backup-1');
  await pod.finish();
  await cluster.advance('5s');
  pod.delete();
  await monitor(cluster);
  await round(cluster);
  expect((await start('backup-2')).exec(...shell('date'))).toBe('reported');
});

it('begins the observation of a CronJob without pods again if the rules of a sidecar narrow', async () => {
  const cluster = await startRecording();
  const edit = (sign: string) =>
    `policy set only-images ${MESH_SIDECAR.name} allowedShellCommands${sign}=date --image istio/proxyv2 --wait`;
  await cluster.deploy('web', { labels });
  await cluster.run(edit('+'));
  const jobSpec = { ttlSecondsAfterFinished: 600 };
  const report = await cluster.deploy('report', { kind: 'CronJob', labels, jobSpec });
  await (await report.trigger()).finish();
  await pass(cluster, '7d');
  await cluster.run(edit('-'));
  await round(cluster);
  expect((await report.trigger()).exec(...IN_SIDECAR)).toBe('reported');
});

it('names what "policy protect" denies to the other runs, and not to a workload that keeps waiting', async () => {
  const cluster = await startRecording();
  const first = await cluster.deploy('task-1', { kind: 'Pod', containers });
  first.exec(...shell('uname -p'));
  (await cluster.deploy('web', { containers })).exec(...MINER);
  await pass(cluster, '7d');
  await first.delete();
  await cluster.deploy('task-2', { kind: 'Pod', containers });
  const cost = /The pods of the workload are younger.* denies \S+ \(sh -c 'uname -p'\):/;
  expect(await round(cluster)).toMatch(cost);
  expect(await cluster.run('workloads')).toMatch(/ web .*denies \/tmp\/miner.*uname -p/);
});

it('grants to the sidecar of a waiting workload by name, if that sidecar denies in a neighbour', async () => {
  const cluster = await startRecording();
  const web = await cluster.deploy('web', { labels });
  await round(cluster);
  const later = await cluster.deploy('later', { labels });
  expect([web.exec(...IN_SIDECAR), later.exec(...IN_SIDECAR)]).toEqual(['reported', 'denied']);
  await cluster.untilQuiet();
  await cluster.run(ALLOW);
  await cluster.untilQuiet();
  expect([web.exec(...IN_SIDECAR), later.exec(...IN_SIDECAR)]).toEqual(['allowed', 'denied']);
});
