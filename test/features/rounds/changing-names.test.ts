// The next run, revision or namespace has another name, and an exception can outlive what it was written for.
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import type { MemoryWorkload } from '../../harness/memory-cluster/memory-workload.ts';
import { MESH_LABEL, MESH_SIDECAR } from '../../harness/memory-cluster/workload-objects.ts';
import {
  ALLOW,
  exceptionsIn,
  findCommands,
  listWaiting,
  MINER,
  monitor,
  RECORD,
  shell,
  type Start,
  startRecording,
} from './scene.ts';

const IMAGE = 'example.org/shop';
const containers = [{ name: 'app', image: `${IMAGE}:1` }];
const TASK = shell('uname -p');

async function round(cluster: MemoryCluster): Promise<string> {
  await cluster.untilQuiet();
  return await cluster.run('protect cluster --mode protect --ready-after 0');
}

/** Runs the printed commands that begin with these words. */
async function follow(cluster: MemoryCluster, output: string, words: string): Promise<void> {
  const commands = findCommands(output, words);
  expect(commands, output).not.toEqual([]);
  for (const command of new Set(commands)) await cluster.run(command);
  await cluster.untilQuiet();
}

function isProtected({ pod }: MemoryWorkload, container = 'app'): boolean {
  return pod.decide(MINER[0], { ...MINER[1], container }).verdict === 'denied';
}

function toOwner(kind: string, name: string) {
  return { apiVersion: 'example.org/v1', kind, name };
}

it.each([
  { owner: 'SparkApplication', kind: 'Pod', kept: 0 },
  { owner: 'Export', kind: 'Pod', kept: 1 },
  { owner: 'Snapshot', kind: 'Job', kept: 2 },
] as const)('serves the next run of a $owner, when $kept of two are left', async ({ owner, kind, kept }) => {
  const cluster = await startRecording();
  const start = async (name: string) =>
    await cluster.deploy(name, {
      kind,
      containers,
      owner: toOwner(owner, name),
      podSpec: { restartPolicy: 'Never' },
    });
  for (const night of [1, 2]) {
    const run = await start(`etl-${night}`);
    run.exec(...TASK);
    await cluster.untilQuiet();
    await (night > kept ? run.delete() : run.pod.finish());
  }
  await round(cluster);
  expect(listWaiting(cluster)).toEqual([IMAGE]);
  expect(findCommands(await cluster.run('violations'), 'policy set').join()).toContain(`--image ${IMAGE}`);
  await cluster.run(ALLOW);
  await (await start('etl-3')).pod.finish();
  await round(cluster);
  expect(exceptionsIn(cluster)).toMatchObject([{ image: IMAGE, container: 'app' }]);
  const next = await start('etl-4');
  expect([next.exec(...TASK), isProtected(next)]).toEqual(['allowed', true]);
});

it("keeps the name of an operator's workload that has a Job and a lasting pod", async () => {
  const cluster = await startRecording();
  const owner = toOwner('Cluster', 'orders');
  await cluster.deploy('orders-init', { kind: 'Job', containers, owner });
  (await cluster.deploy('orders-1', { kind: 'Pod', containers, owner })).exec(...TASK);
  await round(cluster);
  await cluster.run(ALLOW);
  expect(new Set(exceptionsIn(cluster).map(({ workload }) => `${workload?.kind} ${workload?.name}`))).toEqual(
    new Set(['Cluster orders']),
  );
});

it.each(['scaled down', 'deleted'])('serves the next revision, when the first is %s', async (fate) => {
  const library: Start = ['/tmp/libnative.so', { fileState: 'Created', loadedAs: 'Library' }];
  const cluster = await startRecording();
  const start = async (name: string) =>
    await cluster.deploy(`${name}-deployment`, { containers, owner: toOwner('Revision', name) });
  const first = await start('api-00001');
  first.exec(...library);
  await round(cluster);
  await (fate === 'deleted' ? first.delete() : first.scale(0));
  const second = await start('api-00002');
  const output = await round(cluster);
  expect(second.pod.decide(...library).verdict).toBe('reported');
  await follow(cluster, output, 'policy allow');
  await round(cluster);
  const third = await start('api-00003');
  expect([third.exec(...library), isProtected(third)]).toEqual(['allowed', true]);
});

it.each([
  ['an operator', toOwner('Revision', 'api'), `--image ${IMAGE}`],
  ['nobody', undefined, '--workload deployment/api'],
])('knows that %s owns a Deployment, if the user may get but not list it', async (_, owner, scope) => {
  const cluster = await startRecording();
  (await cluster.deploy('api', { containers, ...(owner && { owner }) })).exec(...TASK);
  await cluster.untilQuiet();
  cluster.api.intercept = (_moment, { path }) => {
    if (path.endsWith('/shop/deployments')) throw new ApiError(path, 403, { reason: 'Forbidden' });
  };
  expect(findCommands(await cluster.run('violations'), 'policy set').join()).toContain(scope);
});

it('names the image in the remedy for an injected sidecar', async () => {
  const cluster = await startRecording();
  const web = await cluster.deploy('web', { kind: 'StatefulSet', labels: { [MESH_LABEL]: 'true' } });
  web.exec(...shell('date', { container: MESH_SIDECAR.name }));
  await cluster.untilQuiet();
  expect(findCommands(await cluster.run('violations'), 'policy set').join()).toContain(
    '--image istio/proxyv2',
  );
});

describe('a namespace for each pull request', () => {
  async function startTwo(): Promise<MemoryCluster> {
    const cluster = await startRecording();
    for (const namespace of ['pr-1', 'pr-2']) {
      cluster.createNamespace(namespace);
      await cluster.untilQuiet();
      (await cluster.deploy('web', { namespace, containers })).exec(...TASK);
    }
    await round(cluster);
    return cluster;
  }

  function listOffers(output: string): string[] {
    return findCommands(output, 'policy set').filter((command) => / --image \S+ -A/.test(command));
  }

  it('is offered the entries that the namespaces share, with their cost', async () => {
    const cluster = await startTwo();
    cluster.pods('pr-1')[0]?.exec(...shell('date'));
    (await cluster.deploy('other')).exec(...TASK);
    await cluster.untilQuiet();
    const output = await cluster.run(ALLOW);
    expect(output).toContain('The risk is that everybody who can create a pod with that image');
    expect(listOffers(output)).toHaveLength(1);
    await follow(cluster, output, 'policy set');
    const next = await cluster.deploy('web', { namespace: 'pr-3', containers });
    expect([next.exec(...TASK), next.exec(...shell('date'))]).toEqual(['allowed', 'denied']);
  });

  it('is offered after a denial only what another namespace was granted', async () => {
    const cluster = await startTwo();
    await cluster.run(ALLOW);
    for (const namespace of ['pr-3', 'pr-4']) {
      const web = await cluster.deploy('web', { namespace, containers });
      expect([web.exec(...TASK), web.exec(...shell('date'))]).toEqual(['denied', 'denied']);
    }
    await cluster.untilQuiet();
    for (const command of listOffers(await cluster.run('violations -A')))
      await cluster.run(`${command} --wait`);
    const next = await cluster.deploy('web', { namespace: 'pr-5', containers });
    expect([next.exec(...TASK), next.exec(...shell('date'))]).toEqual(['allowed', 'denied']);
  });

  it('leaves exceptions that the round and doctor name, with the command that removes them', async () => {
    const cluster = await startTwo();
    await cluster.run(ALLOW);
    await cluster.run("policy set only-images '*' denied+=/usr/bin/apt -n pr-2");
    await expect(cluster.run('policy protect only-images -n pr-2')).rejects.toThrow('cannot be set');
    await cluster.deleteNamespace('pr-2');
    const output = await round(cluster);
    expect(output).toMatch(/namespace pr-2 does not exist.* Deployment web/);
    const { stdout } = await cluster.tryRun('doctor -o json');
    expect(stdout).toContain('policy protect cwp/only-images -n pr-2');
    await follow(cluster, output, 'policy protect');
    expect(exceptionsIn(cluster)).toMatchObject([
      { namespace: 'pr-1' },
      { executables: { denied: ['/usr/bin/apt'] } },
    ]);
    expect(isProtected(await cluster.deploy('web', { namespace: 'pr-2', containers }))).toBe(true);
  });

  it('ends the waiting of one workload after the deletion, and of none in another namespace', async () => {
    const cluster = await startTwo();
    await cluster.deleteNamespace('pr-2');
    for (const line of ['policy protect only-images -n pr-9', 'policy monitor only-images -n pr-2'])
      await expect(cluster.run(line)).rejects.toThrow('does not apply');
    await cluster.run('policy protect only-images --workload deploy/web -n pr-2 --wait');
    await cluster.run('protect cluster -l kubernetes.io/metadata.name=shop');
    await expect(cluster.run('policy protect only-images -n pr-1')).rejects.toThrow('does not apply');
    expect(exceptionsIn(cluster)).toMatchObject([{ namespace: 'pr-1' }]);
  });
});

describe('the neighbour of a run', () => {
  const labels = { [MESH_LABEL]: 'true' };

  it('is protected with its sidecar, while an old Job with that sidecar waits', async () => {
    const cluster = await startCluster();
    await (await cluster.deploy('migrate', { kind: 'Job', labels })).pod.finish();
    const web = await cluster.deploy('web', { labels });
    await monitor(cluster);
    await round(cluster);
    expect(isProtected(web, MESH_SIDECAR.name)).toBe(false);
    await web.rollOut();
    expect(await round(cluster)).toContain('Switched 1 workload to protect mode, and left 1 in monitor mode');
    expect([isProtected(web), isProtected(web, MESH_SIDECAR.name)]).toEqual([true, true]);
  });

  it.each(['an old Job', 'a deleted copy of its pod'])(
    'is protected by a printed command, if %s has its image',
    async (other) => {
      const cluster = await startCluster();
      if (other === 'an old Job')
        await (await cluster.deploy('migrate', { kind: 'Job', containers, labels })).pod.finish();
      await monitor(cluster);
      const web = await cluster.deploy('web', { containers, labels });
      if (other !== 'an old Job') {
        await cluster.run(RECORD);
        const copy = await cluster.deploy('web-debug', { kind: 'Pod', containers, labels });
        copy.exec(...TASK);
        await cluster.untilQuiet();
        await copy.delete();
        expect(await round(cluster)).toContain('--from-violations -A');
        await cluster.run(ALLOW);
      }
      const output = await round(cluster);
      expect([listWaiting(cluster), isProtected(web)]).toEqual([[IMAGE], false]);
      expect(await cluster.run('workloads')).toMatch(/ web .*policy protect .*--image/);
      await follow(cluster, output, 'policy protect');
      expect([listWaiting(cluster), isProtected(web)]).toEqual([[], true]);
    },
  );

  it("does not count as waiting while only the run's sidecar needs a change", async () => {
    const cluster = await startRecording();
    const job = await cluster.deploy('migrate', { kind: 'Job', labels });
    job.exec(...shell('date', { container: MESH_SIDECAR.name }));
    const web = await cluster.deploy('web', { labels });
    expect(await round(cluster)).toMatch(
      /Switched 1 workload.* left 1 in monitor mode.*a sidecar stays in monitor/s,
    );
    expect(await round(cluster)).toMatch(/Switched 0 workloads.* left 1 in monitor mode/);
    expect([isProtected(web), isProtected(web, MESH_SIDECAR.name)]).toEqual([true, false]);
  });
});
