// Whom the exception for a violation covers.
import { isDeepStrictEqual } from 'node:util';
import { isPerRunKind, repositoryOfRecord } from '../../resources/pod-workload.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { isEnabled } from '../../resources/rule-settings.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { KIND_NAME, toExceptedWorkload } from '../../resources/workload.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { isImplicit, managerOf } from '../applied-policies.ts';
import { rulesOf } from '../binding.ts';

/** Whom an exception covers, besides the container's name. */
export type NarrowScope = Pick<PolicyException, 'workload' | 'image'>;

export type PlacedContainer = Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'image'> & {
  /** Set if an exception for its workload would not cover the next pod that needs one. */
  readonly imageReason?: ImageReason | undefined;
};

/** `generated`: another object controls the Deployment. `injected`: the pod template lacks the container. */
export type ImageReason = 'generated' | 'injected';

/** The narrowest scope that also covers the next pod: its workload, or else its image. Undefined if neither is known. */
export function narrowestScope(container: PlacedContainer): NarrowScope | undefined {
  const { workloadKind: kind = '', workloadName: name, imageReason } = container;
  const image = repositoryOfRecord(container);
  const ofImage = image === undefined ? undefined : { image };
  if (imageReason !== undefined && ofImage !== undefined) return ofImage;
  if (name && KIND_NAME.test(kind) && !isPerRunKind(kind))
    return { workload: toExceptedWorkload({ kind, name }) };
  return ofImage;
}

/** A remedy must not reach the containers of the same name in other workloads, if it edits a cluster policy or opens shells. */
export function scopeFor(
  policy: WorkloadPolicy,
  exec: PlacedContainer & { readonly containerName: string },
): NarrowScope | undefined {
  const deniesShells =
    isImplicit(policy) && isEnabled(rulesOf(policy.spec, exec.containerName)?.executables, 'shells');
  return managerOf(policy) !== undefined || deniesShells ? narrowestScope(exec) : undefined;
}

export function isInScope(container: PlacedContainer, scope: NarrowScope | undefined): boolean {
  if (scope?.image !== undefined) return repositoryOfRecord(container) === scope.image;
  return scope === undefined || isDeepStrictEqual(narrowestScope(container), scope);
}
