import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { POLICIES } from '../../../kubectl-plugin/src/cluster/objects.ts';
import { startCluster } from './cluster.ts';
import { ReviewGuard } from './review-guard.ts';

it('fails for a stricter policy or a binding that no review has preceded', async () => {
  const cluster = await startCluster();
  await cluster.deploy('web');
  await cluster.run('protect namespace shop');
  async function write(path: string, spec: object): Promise<void> {
    using guard = new ReviewGuard(cluster.api);
    const patchType = 'application/merge-patch+json';
    await cluster.finish(
      guard.watch(cluster.api.client).request({ method: 'PATCH', path, patchType, body: { spec } }),
    );
  }
  const policy = objectPath({ resource: POLICIES, namespace: 'shop', name: 'only-images' });
  const failure = 'the plan must declare';
  await expect(write(policy, { mode: 'protect' })).rejects.toThrow(failure);
  await expect(write(policy, { defaultRules: { executables: { denied: ['/bin/su'] } } })).rejects.toThrow(
    failure,
  );
  await write(policy, { mode: 'monitor' });
  const template = { metadata: { labels: { [POLICY_LABEL]: 'only-images' } } };
  await expect(write('/apis/apps/v1/namespaces/shop/deployments/web', { template })).rejects.toThrow(failure);
});
