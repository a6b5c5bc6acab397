import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import {
  isProductPod,
  type NamespacePolicies,
  selectPolicies,
  summarizePolicies,
} from '@runtime-enforcer/api/policy/applied-policies';
import { NAMESPACE_DEFAULT_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type Admit, ALLOWED, annotated } from './admission-review.ts';

export interface ImplicitPolicies {
  readonly implicitIn: (namespace: string) => readonly WorkloadPolicy[];
  /** The namespace of Runtime Enforcer. Its own pods there are exempt from all policies. */
  readonly ownNamespace: string;
}

/**
 * Returns the names of the namespace's own policies that apply to the pod without being named in its label, such as a
 * policy with `binding.namespaceDefault`. The default policy also applies to the containers that the policy
 * in the pod's label does not restrict, but that is detected only if the caller passes that policy as `named`.
 *
 * The result decides whether a pod without a policy label may be created in a namespace with the label
 * `require-policy`. A cluster policy does not meet that requirement, so cluster policies and their trials are left out.
 */
export function findCoveringPolicies(
  { metadata, spec }: KubeObject,
  { namespace, ownNamespace }: { readonly namespace: string; readonly ownNamespace: string },
  policies: NamespacePolicies,
  named?: WorkloadPolicy,
): string[] {
  const labels = new Map(Object.entries(metadata.labels ?? {}));
  const pod = { labels, isProductPod: isProductPod({ namespace, labels }, new Set([ownNamespace])) };
  return Array.from(containersOf(spec).keys())
    .flatMap((container) => selectPolicies({ ...pod, container }, named, policies).applied)
    .filter(({ role }) => role !== 'cluster' && role !== 'trial')
    .map(({ policy }) => policy.metadata.name);
}

/**
 * Creates the webhook that annotates a new pod if its namespace's default policy, or the namespace's own policy for all
 * pods, covers it. It removes the annotation from any other pod that it is called for. The admission policy
 * `require-policy` needs the annotation, because CEL cannot look up policies. Agents ignore it.
 */
export function createNamespaceDefaultAdmission({ implicitIn, ownNamespace }: ImplicitPolicies): Admit {
  return ({ namespace, object }) => {
    if (object === undefined) return Promise.resolve(ALLOWED);
    const [name] = findCoveringPolicies(
      object,
      { namespace, ownNamespace },
      summarizePolicies(implicitIn(namespace)),
    );
    return Promise.resolve(annotated(object, NAMESPACE_DEFAULT_ANNOTATION, name));
  };
}
