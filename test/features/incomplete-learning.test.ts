// A proposal lacks the entrypoint if learning did not see the container start. These tests check that the tools say so.
import { expect, it } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

const CONVERT = '/usr/bin/convert';
const PROPOSAL =
  '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicyproposals/deploy-web';

it('reports a proposal that was deleted under a running pod as incomplete, until a pod starts', async () => {
  const cluster = await startCluster({ learning: true });
  const web = await cluster.deploy('web');
  web.exec(CONVERT, { isForked: true });
  await cluster.untilQuiet();
  expect(await cluster.run('proposal list')).not.toContain('no start seen');

  await cluster.request({ method: 'DELETE', path: PROPOSAL });
  for (let round = 0; round < 3; round++) {
    await cluster.skip('11m');
    web.exec(CONVERT, { isForked: true });
    await cluster.advance('1m');
  }
  expect(cluster.api.get(PROPOSAL)?.['spec']).toMatchObject({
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
