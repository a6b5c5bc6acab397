import {
  isProductPod,
  managerOf,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { readPolicyBinding } from '@runtime-enforcer/api/policy/binding';
import {
  exceptionsFor,
  type ExceptionScope,
  type ExceptionSubject,
} from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { imagesOf, toPodContainers } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isFinished, labelsOf, type Pod } from '../base/kube-types.ts';
import { ignoreForbidden, listObjects, PODS } from '../cluster/objects.ts';
import { findWorkloadOf, type PodOwners, readPodOwners } from '../cluster/pod-owners.ts';
import { findAgents, listPolicies } from './protection-facts.ts';

/**
 * A container of an unfinished pod, paired with one policy that applies to it. Each further policy has its own pair,
 * except a trial.
 */
export interface CheckedContainer extends ExceptionSubject {
  readonly pod: Pod;
  readonly policy: WorkloadPolicy;
}

/** Identifies the policy or cluster policy that contains an exception. */
export interface ExceptionHolder {
  readonly kind: 'ClusterWorkloadPolicy' | 'WorkloadPolicy';
  readonly policy: string;
}

export interface CoverageFacts {
  readonly pods: readonly Pod[];
  readonly policies: Iterable<WorkloadPolicy>;
  readonly owners?: PodOwners | undefined;
  readonly productNamespaces?: ReadonlySet<string> | undefined;
}

/** The containers to which policies apply, grouped by namespace. */
export type CheckedContainers = ReadonlyMap<string, readonly CheckedContainer[]>;

export function listCheckedContainers(facts: CoverageFacts): CheckedContainers {
  const policiesIn = Map.groupBy(facts.policies, ({ metadata }) => metadata.namespace);
  const podsIn = Map.groupBy(facts.pods, ({ metadata }) => metadata.namespace ?? '');
  const result = new Map<string, CheckedContainer[]>();
  for (const [namespace, pods] of podsIn) {
    const policies = policiesIn.get(namespace) ?? [];
    const implicit = summarizePolicies(policies);
    const checked: CheckedContainer[] = [];
    for (const pod of pods.filter((each) => !isFinished(each))) {
      const labels = labelsOf(pod);
      const binding = readPolicyBinding(labels);
      const name = binding.kind === 'policy' ? binding.policyName : undefined;
      const named = policies.find(({ metadata }) => metadata.name === name);
      const place = { labels, isProductPod: isProductPod({ namespace, labels }, facts.productNamespaces) };
      const workload = findWorkloadOf(pod, facts.owners);
      const images = new Map(imagesOf(pod));
      for (const container of toPodContainers(pod).active) {
        for (const { policy, role } of selectPolicies({ ...place, container }, named, implicit).applied)
          if (role !== 'trial')
            checked.push({ pod, policy, container, workload, image: images.get(container) });
      }
    }
    result.set(namespace, checked);
  }
  return result;
}

/**
 * Lists the containers to which a policy applies, in one namespace or in all if `namespace` is undefined. Returns
 * undefined if the user may not list pods or policies.
 */
export async function fetchCheckedContainers(
  client: ApiClient,
  namespace: string | undefined,
): Promise<CheckedContainers | undefined> {
  const [pods, policies, { productNamespaces }] = await Promise.all([
    listObjects(client, PODS, namespace).catch(ignoreForbidden),
    listPolicies(client, namespace).catch(ignoreForbidden),
    findAgents(client),
  ]);
  if (pods === undefined || policies === undefined) return undefined;
  const owners = await readPodOwners(client, pods);
  return listCheckedContainers({ pods, policies, owners, productNamespaces });
}

/**
 * Of the containers to which an exception's policy applies, returns those that match the exception's namespace,
 * workload, image and container name. The exception's end time is ignored.
 */
export function findCovered(
  containers: CheckedContainers,
  { kind, policy: name }: ExceptionHolder,
  { namespace, workload, image, container }: ExceptionScope,
): CheckedContainer[] {
  const candidates =
    namespace === undefined ? [...containers.values()].flat() : (containers.get(namespace) ?? []);
  const exceptions = [{ workload, image, container } as ExceptionScope];
  return candidates.filter(({ policy, ...subject }) => {
    const holder = kind === 'WorkloadPolicy' ? policy.metadata.name : managerOf(policy);
    return holder === name && exceptionsFor({ ...policy.spec, exceptions }, subject).length > 0;
  });
}
