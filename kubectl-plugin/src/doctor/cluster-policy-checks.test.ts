import { API_VERSION, CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect, it } from 'vitest';
import { policyOf } from '../cluster/objects.ts';
import { findings, known } from '../testing/doctor-facts.ts';

const FAILED = { namespace: 'shop', code: 'Failed', message: 'node n1: too many paths' };

const clusterPolicy = (status?: object, mode = 'protect'): KubeObject => ({
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name: 'images' },
  spec: { mode, executables: { imageFiles: 'All' } },
  ...(status && { status: { observedGeneration: 1, ...status } }),
});
const forAllPods = (labels: Record<string, string>, status: object) =>
  policyOf({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { namespace: 'shop', name: 'all', labels },
    spec: { mode: 'protect', binding: { allPods: true }, defaultRules: {} },
    status,
  });

it.each<[KubeObject, string | undefined]>([
  [clusterPolicy({ phase: 'Ready', selectedNamespaces: 2, overriddenNamespaces: 1 }), undefined],
  [clusterPolicy({ phase: 'Ready' }), 'note The cluster policy selects no namespace'],
  [
    clusterPolicy({ selectedNamespaces: 1, overriddenNamespaces: 1 }),
    'note The cluster policy has no effect, because other cluster policies override',
  ],
  [clusterPolicy(), 'warning No controller has applied this cluster policy'],
  [clusterPolicy({}, 'audit'), 'error spec.mode'],
])('judges the cluster policy %j', async (policy, expected) => {
  const found = await findings({ clusterPolicies: known([policy]) });
  expect(found.map(({ severity, message }) => `${severity} ${message}`)).toEqual(
    expected === undefined ? [] : [expect.stringContaining(expected)],
  );
});

it('reports a failed managed policy once, for its cluster policy if that is visible', async () => {
  const policies = known([forAllPods({ [CLUSTER_POLICY_LABEL]: 'images' }, { phase: 'Failed' })]);
  const status = {
    phase: 'Failed',
    selectedNamespaces: 1,
    failedNamespaces: 1,
    namespacesWithIssues: [FAILED],
  };
  expect(await findings({ policies, clusterPolicies: known([clusterPolicy(status)]) })).toMatchObject([
    {
      subject: 'ClusterWorkloadPolicy images',
      message: 'The cluster policy has failed in 1 namespace (shop: node n1: too many paths).',
    },
  ]);
  expect(await findings({ policies, clusterPolicies: { ok: false, why: 'forbidden' } })).toMatchObject([
    { subject: 'WorkloadPolicy shop/all', severity: 'error' },
  ]);
});

it('never advises deleting a policy for all pods, and reports one that is superseded', async () => {
  expect(await findings({ policies: known([forAllPods({}, {})]) })).toEqual([]);
  const condition = {
    type: 'AllPods',
    status: 'False',
    reason: 'Superseded',
    message: 'an older one applies',
  };
  const conditions = [{ ...condition, lastTransitionTime: '2026-01-01T00:00:00Z' }];
  expect(await findings({ policies: known([forAllPods({}, { conditions })]) })).toMatchObject([
    { severity: 'warning', message: condition.message },
  ]);
});

it('reports many workloads that are not enforced for one cause once', async () => {
  const pods = Array.from({ length: 6 }, (_, index) => ({
    namespace: `team-${index}`,
    podName: 'web',
    nodeName: 'n2',
    workloadKind: 'Pod',
    workloadName: 'web',
    policyName: 'all',
    policy: forAllPods({}, {}),
    mode: undefined,
    state: 'notEnforceable' as const,
    note: '',
    isBound: true,
    shell: 'unknown' as const,
    policies: [],
    enforcement: { state: 'notEnforced', why: 'it runs under gVisor' } as const,
  }));
  expect(await findings({ pods: known(pods) })).toMatchObject([
    { subject: '6 pods of 6 workloads, such as Pod team-0/web' },
  ]);
  expect(await findings({ pods: known(pods.slice(1)) })).toHaveLength(5);
});

it('names the exceptions that end within a day', async () => {
  const exceptions = ['05-31T23', '06-01T23', '06-02T01'].map((hour) => ({
    image: 'mesh/proxy',
    executables: { allowed: [`/bin/${hour}`] },
    until: `2026-${hour}:00:00Z`,
    reason: 'ticket 7',
  }));
  const policy = clusterPolicy({ phase: 'Ready', selectedNamespaces: 1 });
  const clusterPolicies = known([{ ...policy, spec: { mode: 'protect', executables: {}, exceptions } }]);
  expect(await findings({ clusterPolicies })).toMatchObject([
    {
      severity: 'warning',
      message:
        'The exception for every container with the image mesh/proxy in all namespaces ends at 2026-06-01T23:00:00Z (in 23 hours). Extend the exception if the workload still needs it. The recorded reason is: ticket 7',
    },
    { check: 'unused-exceptions', severity: 'note' },
  ]);
});
