// Tests when `unprotect cluster` and `unprotect namespace` delete a policy.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { withSpec } from '../../kubectl-plugin/src/cluster/objects.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

describe.each(['cluster', 'namespace shop'])('without a terminal, unprotect %s', (scope) => {
  async function startProtected() {
    const cluster = await startCluster();
    const web = await cluster.deploy('web');
    await cluster.run(`protect ${scope} --mode protect`);
    const find = () =>
      scope === 'cluster' ? cluster.clusterPolicy('only-images') : cluster.policy('only-images');
    return { cluster, web, find };
  }

  it.each(['exception', 'violation'])('needs --yes to delete a policy with its %s', async (what) => {
    const { cluster, web, find } = await startProtected();
    const everywhere = scope === 'cluster' ? ' -A' : '';
    if (what === 'violation') web.exec('/tmp/miner', { fileState: 'Created' });
    else await cluster.run(`policy allow only-images app /data/tool --workload deploy/web${everywhere}`);
    await cluster.untilQuiet();
    const before = find()?.['spec'];

    const { code, stderr } = await cluster.tryRun(`unprotect ${scope}`);
    expect([code, stderr]).toEqual([1, expect.stringContaining('pass --yes')]);
    expect(find()?.['spec']).toEqual(before);
    await cluster.run(`unprotect ${scope} --dry-run=server`);
    await cluster.run(`unprotect ${scope} --mode monitor`);
    await cluster.run(`unprotect ${scope} --yes`);
    expect(find()).toBeUndefined();
  });

  const executables = { imageFiles: 'All', allowed: [], denied: ['/usr/bin/curl'] };
  it.each<object>(
    scope === 'cluster'
      ? [{ executables }, { trial: { executables } }]
      : [{ defaultRules: { executables } }, { rulesByContainer: { app: { executables } } }],
  )('needs --yes to delete a policy with %j', async (written) => {
    const { cluster, find } = await startProtected();
    const stored = find() ?? expect.unreachable();
    await cluster.apply(withSpec(stored, written));
    await cluster.untilQuiet();

    const { code, stderr } = await cluster.tryRun(`unprotect ${scope}`);
    expect([code, stderr]).toEqual([1, expect.stringContaining('pass --yes')]);
    expect(find()?.['spec']).toMatchObject(written);
  });

  it('deletes a policy with the rules of --restrict', async () => {
    const cluster = await startCluster();
    await cluster.run(`protect ${scope} --restrict`);
    expect(await cluster.run(`unprotect ${scope}`)).toContain('Successfully deleted');
  });

  it('deletes a policy that has neither exceptions nor violations', async () => {
    const { cluster, find } = await startProtected();
    await cluster.run(`unprotect ${scope}`);
    expect(find()).toBeUndefined();
  });
});

it.each([
  ['only-images', true],
  ['another', false],
])('with an idle CronJob that names the policy %s, keeps the policy: %s', async (name, isKept) => {
  const cluster = await startCluster();
  await cluster.run('protect namespace shop');
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'another', namespace: 'shop' },
    spec: { mode: 'monitor' },
  });
  await cluster.deploy('report', { kind: 'CronJob', policy: name });

  const printed = await cluster.run('unprotect namespace shop');
  expect(printed.includes('The policy is kept')).toBe(isKept);
  expect(cluster.policy('only-images') !== undefined).toBe(isKept);
  expect(cluster.policy('only-images')).not.toMatchObject({ spec: { binding: { allPods: true } } });
});
