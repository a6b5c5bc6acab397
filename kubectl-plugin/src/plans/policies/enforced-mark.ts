// Remembers on a policy for all pods that its rules were enforced before it was switched to monitor mode.
import { EVIDENCE_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf } from '../../base/kube-types.ts';

/**
 * The annotation of a policy for all pods whose present rules have already been enforced in its present namespaces.
 * After an emergency, the way back from monitor mode to protect mode must not be refused.
 */
const ENFORCED_ANNOTATION = `${EVIDENCE_ANNOTATION}-enforced`;

export function withEnforcedMark(object: KubeObject): KubeObject {
  const annotations = { ...object.metadata.annotations, [ENFORCED_ANNOTATION]: 'true' };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

export function withoutEnforcedMark(object: KubeObject): KubeObject {
  const { [ENFORCED_ANNOTATION]: mark, ...annotations } = object.metadata.annotations ?? {};
  return mark === undefined ? object : { ...object, metadata: { ...object.metadata, annotations } };
}

/** Prepares a policy for a switch to monitor mode, by noting whether its rules have been enforced until now. */
export function withMarkForPause(object: KubeObject): KubeObject {
  return recordOf(object['spec'])['mode'] === 'protect' ? withEnforcedMark(object) : object;
}

/** Whether a policy is in monitor mode now, but has enforced its present rules before. */
export function isPaused({ metadata, spec }: ClusterWorkloadPolicy | WorkloadPolicy): boolean {
  return spec.mode === 'monitor' && metadata.annotations.has(ENFORCED_ANNOTATION);
}
