import { isRestricted } from '@runtime-enforcer/api/policy/binding';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import {
  NAMESPACE_DEFAULT_ANNOTATION,
  POLICY_LABEL,
  PRODUCT,
  PRODUCT_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type Admit, ALLOWED } from './admission-review.ts';

export interface NamespaceDefaults {
  readonly of: (namespace: string) => WorkloadPolicy | undefined;
  /** The product's pods in this namespace are never bound. */
  readonly ownNamespace: string;
}

/** Whether a pod names no policy, and the default restricts at least one of its containers. */
export function isCoveredBy(
  policy: WorkloadPolicy,
  { metadata: { labels = {} }, spec }: KubeObject,
  ownNamespace: string,
): boolean {
  if ((labels[POLICY_LABEL] ?? '') !== '') return false;
  if (policy.metadata.namespace === ownNamespace && labels[PRODUCT_LABEL] === PRODUCT) return false;
  return containersOf(spec)
    .keys()
    .some((name) => isRestricted(policy.spec, name));
}

/**
 * Annotates a new pod that its namespace's default covers, and removes the annotation from any other. The admission
 * policy `require-policy` reads it, because CEL cannot look up the default. Agents ignore it.
 */
export function createNamespaceDefaultAdmission(defaults: NamespaceDefaults): Admit {
  return ({ namespace, object }) => {
    if (object === undefined) return Promise.resolve(ALLOWED);
    const policy = defaults.of(namespace);
    const name =
      policy && isCoveredBy(policy, object, defaults.ownNamespace) ? policy.metadata.name : undefined;
    const { annotations = {} } = object.metadata;
    if (annotations[NAMESPACE_DEFAULT_ANNOTATION] === name) return Promise.resolve(ALLOWED);
    const value = { ...annotations, [NAMESPACE_DEFAULT_ANNOTATION]: name };
    return Promise.resolve({ allowed: true, patch: [{ op: 'add', path: '/metadata/annotations', value }] });
  };
}
