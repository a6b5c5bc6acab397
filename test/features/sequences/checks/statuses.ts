import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { temporaryDigestOf } from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf } from '../../../../kubectl-plugin/src/base/kube-types.ts';
import { clusterPolicyOf } from '../../../../kubectl-plugin/src/cluster/objects.ts';
import { APPLICATIONS, CLUSTER_POLICY, NEIGHBOUR, SITE_NAMESPACE } from '../applications.ts';
import { listPolicies, parsePolicy } from '../intent.ts';
import { findApplied } from '../rights.ts';
import { listRunningPods } from '../running-pods.ts';
import type { Check, World } from '../world.ts';

/** Every policy is ready as it is now, on every node, and counts the pods to which it applies. */
export const checkStatuses: Check = (world) => {
  if (world.isDisturbed) return;
  const { cluster } = world;
  const clusterPolicy = cluster.clusterPolicy(CLUSTER_POLICY);
  if (clusterPolicy !== undefined) {
    const observedTemporaryExceptions = temporaryDigestOf(clusterPolicyOf(clusterPolicy).spec);
    expectStatus(world, clusterPolicy, { observedTemporaryExceptions });
  }
  const policies = listPolicies(cluster).map(parsePolicy);
  const applied = world
    .instances([...APPLICATIONS, NEIGHBOUR])
    .flatMap((instance) => findApplied(instance, policies, Date.now()));
  for (const object of listPolicies(cluster)) {
    const policy = parsePolicy(object);
    const pods =
      policy.metadata.namespace === SITE_NAMESPACE
        ? countSitePods(world, policy)
        : applied.filter((each) => each.policy === policy).length;
    const observedTemporaryExceptions = temporaryDigestOf(policy.spec);
    expectStatus(world, object, { observedTemporaryExceptions, pods, successfulNodes: cluster.nodes.length });
  }
};

/** A pod that names a policy is counted even if the policy has no rules for its containers. */
function countSitePods(world: World, policy: WorkloadPolicy): number {
  return listRunningPods(world, [SITE_NAMESPACE]).filter(
    ({ pod }) => isImplicit(policy) || pod.object.metadata.labels?.[POLICY_LABEL] === policy.metadata.name,
  ).length;
}

function expectStatus(world: World, object: KubeObject, fields: Readonly<Record<string, unknown>>): void {
  const { namespace = '', name, generation } = object.metadata;
  const status = recordOf(object['status']);
  const wanted = {
    phase: 'Ready',
    observedGeneration: generation,
    ...fields,
  };
  for (const [field, value] of Object.entries(wanted)) {
    if ((status[field] ?? 0) === (value ?? 0)) continue;
    const expected = `${namespace}/${name}: expected ${JSON.stringify(value)}`;
    world.report(
      `a status has the wrong ${field}`,
      expected,
      JSON.stringify({ ...status, violations: undefined }),
    );
  }
}
