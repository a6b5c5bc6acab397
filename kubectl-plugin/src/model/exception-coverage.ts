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
import type { Namespace } from './namespace.ts';
import { readNamespaces } from './namespace-reader.ts';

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

/** The containers to which policies apply, grouped by namespace. */
export type CheckedContainers = ReadonlyMap<string, readonly CheckedContainer[]>;

export function listCheckedContainers(namespaces: readonly Namespace[]): CheckedContainers {
  return new Map(namespaces.map((each) => [each.name, listCheckedIn(each)]));
}

function listCheckedIn(namespace: Namespace): CheckedContainer[] {
  const { name, policies, pods = [], agents } = namespace;
  const implicit = summarizePolicies(policies);
  const checked: CheckedContainer[] = [];
  for (const pod of pods.filter((each) => !isFinished(each))) {
    const labels = labelsOf(pod);
    const binding = readPolicyBinding(labels);
    const labelled = binding.kind === 'policy' ? binding.policyName : undefined;
    const named = policies.find(({ metadata }) => metadata.name === labelled);
    const place = {
      labels,
      isProductPod: isProductPod({ namespace: name, labels }, agents.productNamespaces),
    };
    const workload = namespace.refOfPod(pod);
    const images = new Map(imagesOf(pod));
    for (const container of toPodContainers(pod).active) {
      for (const { policy, role } of selectPolicies({ ...place, container }, named, implicit).applied)
        if (role !== 'trial')
          checked.push({ pod, policy, container, workload, image: images.get(container) });
    }
  }
  return checked;
}

/**
 * Lists the containers to which a policy applies, in one namespace or in all if `namespace` is undefined. Returns
 * undefined if the user may not list pods or policies.
 */
export async function fetchCheckedContainers(
  client: ApiClient,
  namespace: string | undefined,
): Promise<CheckedContainers | undefined> {
  const needs = { pods: 'optional', policies: 'optional', agents: 'installed' } as const;
  const { all, forbidden } = await readNamespaces(client, namespace, needs);
  return forbidden.length > 0 ? undefined : listCheckedContainers(all);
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
