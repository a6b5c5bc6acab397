import { readClusterPolicy, toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { Registry } from '@prometheus-io/client';
import { expect, it } from 'vitest';
import { observeExceptions } from './exception-metrics.ts';
import { toPolicy } from '../known-policy.ts';

const until = '2999-01-01T00:00:00Z';
const LATER = '2999-02-01T00:00:00Z';
const executables = { allowed: ['/bin/sh'] };

/** The series of a metric, for a cluster policy that selects two namespaces. */
async function seriesOf(metric: string, ...exceptions: object[]): Promise<object[]> {
  const parsed = readClusterPolicy({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'images' },
    spec: { mode: 'protect', namespaceSelector: {}, executables: { imageFiles: 'All' }, exceptions },
  });
  if (!parsed.ok) expect.fail(JSON.stringify(parsed.errors));
  const managed = ['shop', 'blog'].flatMap(
    (namespace) => toPolicy(workloadPolicyObject(toPolicyCopy(parsed.value, namespace)) as KubeObject) ?? [],
  );
  expect(managed).toHaveLength(2);
  const registry = new Registry();
  observeExceptions(registry, { policies: () => managed, clusterPolicies: () => [parsed.value] });
  const { values = [] } = (await registry.getSingleMetric(`runtime_enforcer_${metric}`)?.get()) ?? {};
  return values.map(({ labels, value }) => ({ ...labels, value }));
}

it('has one end for an exception that covers all namespaces', async () => {
  expect(await seriesOf('exception_end_timestamp_seconds', { image: 'nginx', until, executables })).toEqual([
    {
      k8s_namespace_name: '',
      policy_name: 'images',
      covers: 'every container with the image nginx in all namespaces',
      kind: 'exception',
      announced: 'true',
      value: Date.parse(until) / 1_000,
    },
  ]);
});

it('has only the last end of a renewed exception, and does not announce an opening', async () => {
  const first = { namespace: 'shop', until, executables };
  const opening = { namespace: 'blog', until, mode: 'monitor' };
  expect(
    await seriesOf('exception_end_timestamp_seconds', first, { ...first, until: LATER }, opening),
  ).toMatchObject([
    { k8s_namespace_name: 'shop', policy_name: 'cluster-policy', value: Date.parse(LATER) / 1_000 },
    { k8s_namespace_name: 'blog', kind: 'opening', announced: 'false' },
  ]);
});

it('counts each active exception and opening once', async () => {
  const exceptions = [
    { image: 'nginx', executables },
    { namespace: 'shop', executables },
    { namespace: 'shop', until: '2020-01-01T00:00:00Z', executables },
    { namespace: 'shop', until, mode: 'monitor' },
  ];
  expect(await seriesOf('exceptions', ...exceptions)).toMatchObject([
    { k8s_namespace_name: '', kind: 'exception', value: 1 },
    { k8s_namespace_name: 'shop', kind: 'exception', value: 1 },
    { k8s_namespace_name: 'shop', kind: 'opening', value: 1 },
  ]);
});
