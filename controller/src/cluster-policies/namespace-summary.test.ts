import { describe, expect, it } from 'vitest';
import { API_VERSION, CLUSTER_WORKLOAD_POLICY_PLURAL } from '@runtime-enforcer/api/resources/api-names';
import { NO_CLUSTER_STATUS } from '@runtime-enforcer/api/resources/cluster-policy-status';
import { summarizeNamespaces, type StateInNamespace } from './namespace-summary.ts';
import { admissionOf, readCrd } from '@runtime-enforcer/api/testing/custom-resource';
import { readClusterPolicy } from '@runtime-enforcer/api/policy/cluster-policy';

const admit = admissionOf(
  readCrd(CLUSTER_WORKLOAD_POLICY_PLURAL).crd.spec.versions[0].schema.openAPIV3Schema,
);
const POLICY = {
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name: 'images' },
  spec: { mode: 'protect', executables: { imageFiles: 'All' } },
};

describe('the status of a cluster policy', () => {
  const verdict = (namespace: string, activeViolationCount: number) => ({
    namespace,
    activeViolationCount,
    violationCount: 2 * activeViolationCount,
  });
  const input = { generation: 3, problem: undefined, before: NO_CLUSTER_STATUS, now: '2026-01-01T00:00:00Z' };
  const verdicts: StateInNamespace[] = [
    ...Array.from({ length: 30 }, (_, index) => ({ ...verdict(`n${index}`, index), code: 'Ready' as const })),
    { ...verdict('a', 0), code: 'Overridden', message: 'other' },
    { ...verdict('b', 0), code: 'Transitioning' },
    { ...verdict('c', 0), code: 'Failed', message: 'quota\n'.repeat(500) },
  ];

  it('sums up, within the limits of the CRD, and is stable', () => {
    const status = summarizeNamespaces({ ...input, verdicts });
    expect(status).toMatchObject({
      selectedNamespaces: 33,
      readyNamespaces: 30,
      namespacesWithIssues: [{ namespace: 'c' }, { namespace: 'a' }],
      activeViolationCount: 435,
      violationCount: 870,
    });
    expect(status.topNamespaces[0]).toEqual(verdict('n29', 29));
    expect(admit({ ...POLICY, status })).toEqual([]);
    const parsed = readClusterPolicy({ ...POLICY, status });
    expect(parsed.ok && parsed.value.status).toEqual(status);
    const later = { ...input, before: status, now: '2026-01-02T00:00:00Z' };
    expect(summarizeNamespaces({ ...later, verdicts: verdicts.toReversed() })).toEqual(status);
  });

  it('adds up the pods, and is unused without any', () => {
    const withPods = (pods: number) =>
      summarizeNamespaces({ ...input, verdicts: verdicts.slice(0, 3).map((each) => ({ ...each, pods })) });
    expect(withPods(2)).toMatchObject({ pods: 6, state: 'Ready' });
    expect(withPods(0)).toMatchObject({ pods: 0, state: 'Unused', phase: 'Ready' });
  });

  it.each([
    [0, 'Ready', 'NoNamespaces'],
    [31, 'Ready', 'AllNamespacesReady'],
    [32, 'Transitioning', 'NamespacesTransitioning'],
    [33, 'Failed', 'NamespacesFailed'],
  ])('of the first %i namespaces is %s', (count, phase, reason) => {
    expect(summarizeNamespaces({ ...input, verdicts: verdicts.slice(0, count) })).toMatchObject({
      phase,
      conditions: [{ reason }],
    });
  });
});
