import { listExceptions } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { API_VERSION, CLUSTER_WORKLOAD_POLICY_KIND } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { clusterPolicyOf } from '../../kubectl-plugin/src/cluster/objects.ts';
import { parseAction } from '../../kubectl-plugin/src/ui/server/actions.ts';
import { runAction } from '../../kubectl-plugin/src/ui/server/run-action.ts';
import { startCluster } from '../harness/memory-cluster/cluster.ts';

it('says that a withdrawal denies a program only where the cluster policy applies', async () => {
  const cluster = await startCluster();
  const exceptions = ['shop', 'kube-system'].map((namespace) => ({
    namespace,
    executables: { allowed: ['/data/tool'] },
  }));
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: CLUSTER_WORKLOAD_POLICY_KIND,
    metadata: { name: 'base' },
    spec: {
      mode: 'protect',
      namespaceSelector: {},
      executables: { imageFiles: 'All', drift: 'Deny' },
      exceptions,
    },
  });
  await cluster.untilQuiet();
  const policy = clusterPolicyOf(cluster.clusterPolicy('base') ?? { metadata: { name: '' } });
  const connection = { client: cluster.api.client, signal: new AbortController().signal };
  const sentences: string[] = [];
  for (const { key } of listExceptions(policy, Date.now())) {
    const action = parseAction({ kind: 'withdrawException', name: 'base', key });
    const { notes } = await cluster.finish(runAction(connection, action, { kind: 'preview' }));
    sentences.push(...notes);
  }
  expect(sentences).toEqual([
    '/data/tool will be denied in every container in namespace shop, unless another rule allows it.',
    'Nothing will be denied in every container in namespace kube-system, because the policy does not apply there.',
  ]);
});
