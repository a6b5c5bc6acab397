// Whom an exception must name so that it also covers the next pod, run or revision. Grants and waiting share this answer.
import { isDeepStrictEqual } from 'node:util';
import { isPerRunKind, repositoryOfRecord } from '../../resources/pod-workload.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { isEnabled } from '../../resources/rule-settings.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { isCustomKind, KIND_NAME, toExceptedWorkload } from '../../resources/workload.ts';
import type { WorkloadPolicy } from '../../resources/workload-policy.ts';
import { isImplicit, managerOf } from '../applied-policies.ts';
import { rulesOf } from '../binding.ts';

/** Whom an exception covers, besides the container's name. */
export type NarrowScope = Pick<PolicyException, 'workload' | 'image'>;

export type PlacedContainer = Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'image'> & {
  /** From {@link findImageReason}. Without it, the kind of the workload decides. */
  readonly imageReason?: ImageReason | 'none' | undefined;
};

/** Whether a workload keeps its name, or is one of a family of runs or revisions that share only their images. */
export type Naming = 'lasting' | 'run' | 'revision';

/** Why an exception for the workload would miss the next pod. `injected`: the pod template lacks the container. */
export type ImageReason = Exclude<Naming, 'lasting'> | 'injected';

/** What the object and the pods of a workload show. A field is missing if nothing shows it. */
export interface WorkloadOrigin {
  readonly kind: string;
  /** Another object controls the workload's object. */
  readonly isControlled?: boolean;
  /** The containers of its pod template. */
  readonly containers?: readonly string[];
  /** For a custom kind: each pod belongs to a Job, or has a `restartPolicy` that lets it end. */
  readonly runsOnce?: boolean | undefined;
}

/**
 * No object states whether its name will return, so this errs towards the image: an operator's Deployment counts as a
 * revision, and its pod that runs once as a run, even if the operator reuses the name. An unknown kind without pods counts
 * as lasting.
 */
export function namingOf({ kind, isControlled = false, runsOnce }: WorkloadOrigin): Naming {
  if (kind === 'Deployment' && isControlled) return 'revision';
  return (runsOnce ?? isPerRunKind(kind)) ? 'run' : 'lasting';
}

/** `none` if the workload's name is the scope that lasts. Undefined for a Job or a bare pod, whose kind is the reason. */
export function findImageReason(origin: WorkloadOrigin, container: string): PlacedContainer['imageReason'] {
  const naming = namingOf(origin);
  if (naming === 'revision') return naming;
  if (origin.containers?.includes(container) === false) return 'injected';
  if (naming === 'lasting') return 'none';
  return isCustomKind(origin.kind) ? naming : undefined;
}

/** The narrowest scope that also covers the next pod: its workload, or else its image. Undefined if neither is known. */
export function narrowestScope(container: PlacedContainer): NarrowScope | undefined {
  const { workloadKind = '', imageReason } = container;
  const image = repositoryOfRecord(container);
  const ofImage = image === undefined ? undefined : { image };
  if (imageReason !== 'none' && isPerRunKind(workloadKind)) return ofImage;
  if (imageReason === undefined || imageReason === 'none') return toWorkloadScope(container) ?? ofImage;
  return ofImage ?? toWorkloadScope(container);
}

function toWorkloadScope({
  workloadKind: kind = '',
  workloadName: name,
}: PlacedContainer): NarrowScope | undefined {
  return name && KIND_NAME.test(kind) ? { workload: toExceptedWorkload({ kind, name }) } : undefined;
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
  return scope === undefined || isDeepStrictEqual(toWorkloadScope(container), scope);
}
