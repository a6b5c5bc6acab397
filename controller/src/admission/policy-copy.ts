import { selectClusterPolicies, toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { MANAGED_POLICY_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createPolicyCopy, readNamespace } from '../cluster-policies/policy-copies.ts';
import { type AdmissionRequest, type Admit, ALLOWED, annotated } from './admission-review.ts';
import type { KnownPolicies } from './known-policies.ts';

export interface PolicyCopyOptions {
  readonly client: ApiClient;
  readonly policies: Pick<KnownPolicies, 'clusterPolicies' | 'managedPolicyOf'>;
  readonly exemptNamespaces: readonly string[];
}

/**
 * Creates the webhook that makes a cluster policy apply even to the first pod of a new namespace. If the namespace has
 * no copy of the cluster policy yet, the webhook creates the copy before the pod is stored. It also writes the copy's
 * name into an annotation of the pod. The annotation tells the agent about the copy, in case the agent's watch has not
 * delivered it yet.
 */
export function createPolicyCopyAdmission(options: PolicyCopyOptions): Admit {
  const { client, policies, exemptNamespaces } = options;

  async function ensureManagedPolicy(
    { namespace: name, isDryRun }: AdmissionRequest,
    signal: AbortSignal,
  ): Promise<string | undefined> {
    const cached = policies.managedPolicyOf(name);
    const clusterPolicies = policies.clusterPolicies();
    if (cached !== undefined || clusterPolicies.length === 0 || isDryRun) return cached;
    const call = { client, signal };
    const namespace = await readNamespace(call, name);
    if (namespace === undefined || namespace.isTerminating) return undefined;
    const [winner] = selectClusterPolicies(clusterPolicies, namespace, exemptNamespaces);
    return winner && (await createPolicyCopy(call, toPolicyCopy(winner, name))).name;
  }

  return async (request, signal) => {
    if (request.object === undefined) return ALLOWED;
    return annotated(request.object, MANAGED_POLICY_ANNOTATION, await ensureManagedPolicy(request, signal));
  };
}
