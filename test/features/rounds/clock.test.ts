// The observation of a workload begins again when its rules narrow or its evidence is lost, whichever tool edits.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { ALLOW, listWaiting, pass, shell, startRecording } from './scene.ts';

const ROUND = 'protect cluster --mode protect --ready-after 7d';
const SHELLS = { shells: 'Deny', violationArguments: 'Record' };
const WEB = { workload: { kind: 'Deployment', name: 'web' } };

async function commit(cluster: MemoryCluster, added: object, ...granted: object[]): Promise<void> {
  const executables = {
    imageFiles: 'All',
    drift: 'Deny',
    readOnlyVolumes: 'Allow',
    initFiles: 'Allow',
    ...added,
  };
  const exceptions = granted.map((scope) => ({
    namespace: 'shop',
    ...scope,
    executables: { allowedShellCommands: ['backup'] },
  }));
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'only-images' },
    spec: { mode: 'monitor', namespaceSelector: {}, executables, exceptions },
  });
  await cluster.advance('10s');
}

/** `web` and `quiet` have run under the policy for 30 days. */
async function startFromGit(added: object, ...granted: object[]) {
  const cluster = await startCluster();
  await commit(cluster, added, ...granted);
  const [web, quiet] = await Promise.all([cluster.deploy('web'), cluster.deploy('quiet')]);
  await pass(cluster, '30d');
  return { cluster, web, quiet };
}

async function round(cluster: MemoryCluster): Promise<string[]> {
  await cluster.untilQuiet();
  await cluster.run(ROUND);
  return listWaiting(cluster);
}

it('needs a start and a week after a commit that denies shells', async () => {
  const { cluster, web } = await startFromGit({});
  await commit(cluster, SHELLS);
  web.exec(...shell('df -k'));
  await cluster.advance('1m');
  await cluster.run(ALLOW);
  expect(await round(cluster)).toEqual(['quiet', 'web']);

  await web.rollOut();
  expect(web.exec(...shell('uname -p'))).toBe('reported');
  await pass(cluster, '6d');
  await cluster.run(ALLOW);
  expect(await round(cluster)).toEqual(['quiet', 'web']);
  await pass(cluster, '1d');
  expect(await round(cluster)).toEqual(['quiet']);
  expect(['uname -p', 'df -k', 'id'].map((each) => web.exec(...shell(each)))).toEqual([
    'allowed',
    'allowed',
    'denied',
  ]);
});

it.each([
  [WEB, 'web'],
  [{ image: 'shop/web', container: 'app' }, 'web'],
  [{ image: 'shop/hook', container: 'app' }, 'shop/hook'],
])('lets a sync that takes back the grant for %o reset only %s', async (scope, name) => {
  const { cluster } = await startFromGit(SHELLS, scope);
  await commit(cluster, SHELLS);
  expect(await round(cluster)).toEqual([name]);
});

it('runs on after a grant, the end of a recording, an opening and a new leader', async () => {
  const { cluster } = await startFromGit(SHELLS);
  await commit(cluster, { shells: 'Deny' }, WEB);
  await cluster.run(ROUND);
  await cluster.run('unprotect deploy/web --for 1m --reason drill');
  await cluster.run('unprotect cluster --mode monitor');
  await cluster.controller.restart();
  await pass(cluster, '1h');
  expect(await cluster.run(ROUND)).toContain('ready workloads were monitored for 30d');
  expect(listWaiting(cluster)).toEqual([]);
});

it('begins at the end of a temporary grant, which has hidden violations', async () => {
  const { cluster, web } = await startFromGit(SHELLS);
  await cluster.run(
    'policy set only-images app allowedShellCommands+=backup --workload deploy/web --for 2d --wait',
  );
  expect(await round(cluster)).toEqual(['web']);
  await pass(cluster, '3d');
  await web.rollOut();
  await cluster.untilQuiet();
  expect(await cluster.run(ROUND)).toContain('shop/web: monitored for 1d');
});

it('resets the namespace for an edit that no controller has seen', async () => {
  const cluster = await startCluster();
  await cluster.run('protect namespace shop');
  await cluster.advance('2s');
  await cluster.deploy('web');
  await pass(cluster, '30d');
  await cluster.controller.stop();
  await cluster.run("policy set only-images '*' shells=Deny");
  await cluster.controller.start();
  await cluster.advance('90s');
  expect(await cluster.run(ROUND.replace('cluster', 'namespace shop'))).toContain(
    'shop/web: the rules for the namespace became stricter',
  );
});

describe.each([
  ['the copy', '/workloadpolicies/cluster-policy'],
  ['the status', '/workloadpolicies/cluster-policy/status'],
])('while %s is older than an edit', (_, held) => {
  it('calls nothing ready, with or without a pod', async () => {
    const cluster = await startRecording();
    await cluster.deploy('web');
    const report = await cluster.deploy('report', {
      kind: 'CronJob',
      jobSpec: { ttlSecondsAfterFinished: 600 },
    });
    await (await report.trigger()).finish();
    await pass(cluster, '8d');
    expect(await cluster.run(`${ROUND} --dry-run`)).toContain('2 are ready');
    cluster.api.intercept = (_moment, { method = 'GET', path }) => {
      if (method !== 'GET' && path.endsWith(held)) throw new Error('the API server is busy');
    };
    await commit(cluster, { ...SHELLS, denied: ['/usr/bin/apt'] });
    expect(await cluster.run(`${ROUND} --dry-run`)).toContain(
      'not confirmed that they apply the current rules to 2 workloads',
    );
    expect(await cluster.run('workloads')).not.toContain('ready,');
  });

  it('delays the first round, which would miss a departed run that has lost its grant', async () => {
    const { cluster } = await startFromGit(SHELLS, { image: 'example.org/etl', container: 'app' });
    let busyUntilMs = Infinity;
    cluster.api.intercept = (_moment, { method = 'GET', path }) => {
      if (method !== 'GET' && path.endsWith(held) && Date.now() < busyUntilMs)
        throw new Error('the API server is busy');
    };
    await commit(cluster, SHELLS);
    await expect(cluster.run(ROUND)).rejects.toThrow(
      "changed nothing, because the policy's status in namespace shop",
    );
    busyUntilMs = Date.now() + 2_000;
    expect(await cluster.run(ROUND)).toContain('every container app with the image example.org/etl');
  });
});

it('denies no nightly task of a crowded namespace that rolls out by day', async () => {
  const cluster = await startRecording();
  const tasks = ['date', 'uname -a', 'hostname', 'id -u', 'nproc'].map((each) => shell(each));
  const crowd = await Promise.all(Array.from({ length: 24 }, (_, index) => cluster.deploy(`app-${index}`)));
  const runNight = () => new Set(crowd.flatMap((each) => tasks.map((task) => each.exec(...task))));
  await pass(cluster, '7d');
  runNight();
  await pass(cluster, '8h');
  await Promise.all(crowd.map((each) => each.rollOut()));
  await cluster.run(ALLOW);
  expect(await round(cluster)).toHaveLength(20);
  expect(runNight()).not.toContain('denied');
  await pass(cluster, '7d');
  await cluster.run(ALLOW);
  expect([await round(cluster), runNight()]).toEqual([[], new Set(['allowed'])]);
});
