import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';

function clusterOfTwo() {
  const cluster = createFakeCluster();
  for (const namespace of ['shop', 'bank']) {
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web', namespace },
      spec: { mode: 'protect', rulesByContainer: {} },
    });
    cluster.put(PODS, {
      metadata: { name: `${namespace}-0`, namespace, labels: { [POLICY_LABEL]: 'web' } },
      spec: { nodeName: 'node-1' },
    });
  }
  return cluster;
}

describe('status', () => {
  it.each([
    ['', 'shop', 1],
    [' -n bank', 'bank', 1],
    [' -A', 'all', 2],
    [' -n bank -A', 'all', 2],
  ])('reports the namespace that "status%s" selects', async (flags, namespace, policies) => {
    const cluster = clusterOfTwo();
    const { stdout } = await cluster.run(`status${flags}`);
    expect(stdout).toContain(`Namespace:  ${namespace}\nPolicies:   ${policies} (`);
    const pods = await cluster.run(`status --pods --no-headers${flags}`);
    expect(pods.stdout.trimEnd().split('\n')).toHaveLength(policies);
  });
});
