// A proposal lacks the entrypoint if learning did not see the container start. These tests check that the tools say so.
import { WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const CONVERT = '/usr/bin/convert';
const pathOf = (namespace: string, deployment: string): string =>
  objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name: `deploy-${deployment}` });

it('reports a proposal that was deleted under a running pod as incomplete, until a pod starts', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec(CONVERT, { isForked: true });
  await cluster.untilQuiet();
  expect(await cluster.run('proposal list')).not.toContain('no start seen');

  await cluster.request({ method: 'DELETE', path: pathOf('shop', 'web') });
  for (let round = 0; round < 3; round++) {
    await cluster.skip('11m');
    web.exec(CONVERT, { isForked: true });
    await cluster.advance('1m');
  }
  expect(cluster.api.get(pathOf('shop', 'web'))?.['spec']).toMatchObject({
    rulesByContainer: { app: { executables: { allowed: [CONVERT] } } },
  });
  expect(await cluster.run('proposal list')).toContain('no start seen');
  expect((await cluster.tryRun('proposal review deploy-web')).stderr).toContain('did not see this container');
  expect((await cluster.tryRun('doctor')).stdout).toContain('did not see');
  expect((await cluster.tryRun('protect deploy/web --yes')).stdout).toContain('no start seen');
  expect(cluster.policy('deploy-web')).toBeUndefined();

  await web.rollOut();
  await cluster.untilQuiet();
  expect(await cluster.run('proposal list')).not.toContain('no start seen');
  await cluster.run('protect deploy/web --yes');
  await cluster.run('protect deploy/web --mode protect --yes');
  await web.rollOut();
  expect([web.pod.isRunning, web.exec(CONVERT), web.exec('/usr/bin/curl')]).toEqual([
    true,
    'allowed',
    'denied',
  ]);
});

it.each(['', '--deny-drift --mode protect'])(
  'names each incomplete proposal in export -A --proposals %s',
  async (options) => {
    const cluster = await startCluster({ learning: true });
    const workloads = [await cluster.deploy('old'), await cluster.deploy('older', { namespace: 'bank' })];
    await cluster.deploy('fresh');
    await cluster.untilQuiet();
    for (const { namespace, name } of workloads)
      await cluster.request({ method: 'DELETE', path: pathOf(namespace, name) });
    await cluster.skip('11m');
    for (const workload of workloads) workload.exec(CONVERT, { isForked: true });
    await cluster.untilQuiet();

    const { code, stdout, stderr } = await cluster.tryRun(`export -A --proposals ${options}`);
    expect([code, stdout.match(/^kind: /gm)?.length]).toEqual([0, 3]);
    expect(stderr.match(/\S+: learning is incomplete: [^.]*/g)).toEqual([
      'bank/deploy-older: learning is incomplete: no start seen',
      'shop/deploy-old: learning is incomplete: no start seen',
    ]);
    expect(stderr).toContain('proposal review deploy-older -n bank');
    expect(stderr).not.toContain('upgrade');
  },
);

it('exports any number of proposals with the same requests, even if the workloads cannot be read', async () => {
  const cluster = await startCluster({ learning: true });
  const exportAll = async () => {
    await cluster.untilQuiet();
    const from = cluster.api.requests.length;
    const { code, stdout, stderr } = await cluster.tryRun('export -A --proposals');
    const policies = stdout.match(/^kind: /gm)?.length;
    return { code, stderr, policies, requests: cluster.api.requests.length - from };
  };
  await cluster.deploy('web');
  const { requests } = await exportAll();
  await cluster.deploy('api');
  await cluster.deploy('ledger', { namespace: 'bank' });
  const expected = { code: 0, stderr: '', policies: 3 };
  expect.soft(await exportAll()).toEqual({ ...expected, requests });

  cluster.api.intercept = (_, { path }, username) => {
    if (username === 'alice' && path.includes('/deployments')) throw new ApiError(path, 500, {});
  };
  expect(await exportAll()).toMatchObject(expected);
});

it('reports a probe that has not run in an export without options', async () => {
  const cluster = await startCluster({ learning: true });
  await cluster.deploy('web');
  await cluster.untilQuiet();
  const containers = [
    { name: 'app', image: 'shop/web:1', livenessProbe: { exec: { command: ['/bin/check'] } } },
  ];
  await cluster.request({
    method: 'PATCH',
    path: '/apis/apps/v1/namespaces/shop/deployments/web',
    patchType: 'application/merge-patch+json',
    body: { spec: { template: { spec: { containers } } } },
  });
  expect((await cluster.tryRun('export -A --proposals')).stderr).toContain(
    'shop/deploy-web: learning is incomplete: probe or hook not seen',
  );
});

it('refuses protect mode for a full proposal, until it has room and the workload has restarted', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  const tools = Array.from({ length: 100 }, (_, index) => `/opt/tools/${index}`);
  for (const path of [...tools, CONVERT]) web.exec(path, { isForked: true });
  await cluster.untilQuiet();
  const promote = (options = '') =>
    cluster.tryRun(`promote deploy-web --mode protect --dry-run ${options}`.trim());
  const refusal = { code: 1, stderr: expect.stringContaining('has reached its size limit') as unknown };
  expect(await promote()).toMatchObject(refusal);
  expect(await promote('--yes')).toMatchObject({ code: 0 });
  await cluster.run('promote deploy-web --mode monitor --dry-run');

  await web.rollOut();
  web.exec(CONVERT, { isForked: true });
  await cluster.advance('2m');
  expect(await promote()).toMatchObject(refusal);

  // A path that has run recently, and that the user then removes, must not keep the proposal full.
  web.exec('/opt/tools/0', { isForked: true });
  await cluster.advance('1m');
  await cluster.run(['proposal', 'deny', 'deploy-web', 'app', ...tools.slice(0, 10)]);
  // A probe may run the entrypoint's program again, which is no start.
  web.exec('/app/server', { isForked: true });
  await cluster.advance('2m');
  expect(await promote()).toMatchObject(refusal);

  await web.rollOut();
  web.exec(CONVERT, { isForked: true });
  await cluster.advance('2m');
  await cluster.run('promote deploy-web --mode protect');
  await cluster.run('bind deploy/web deploy-web --yes');
  expect(web.exec(CONVERT)).toBe('allowed');
});
