// Decides whether an exception should name a workload or an image, so that it still applies to the next pod. For
// example, the next Job has another name but the same image. Both the exceptions that allow programs and those of
// `protect --ready-after` follow this decision.
import type { Naming } from '@runtime-enforcer/api/policy/exceptions/until-ready';
import { isDeepStrictEqual } from 'node:util';
import { isPerRunKind, repositoryOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isEnabled } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isCustomKind, KIND_NAME } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isImplicit, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';

/** The workload or the image that an exception names, in addition to the container's name. */
export type NarrowScope = Pick<PolicyException, 'workload' | 'image'>;

export type WorkloadContainer = Pick<ViolationRecord, 'workloadKind' | 'workloadName' | 'image'> & {
  /**
   * Why an exception for this container should name the image instead of the workload, or `none` if it can name the
   * workload. If this field is absent, the workload's kind decides. For example, a Job is named by its image.
   */
  readonly imageReason?: ImageReason | 'none' | undefined;
};

/**
 * The reason why an exception should name a container's image instead of its workload:
 * - `run`: the workload is one-off, like a Job, so the next one has another name.
 * - `revision`: an operator generates a Deployment with a new name for each version.
 * - `injected`: the container is not in the workload's pod template, as with a sidecar that a webhook adds.
 */
export type ImageReason = Exclude<Naming, 'lasting'> | 'injected';

/** What is known about a workload from its object and its pods. A field is absent if it is unknown. */
export interface WorkloadOrigin {
  readonly kind: string;
  /** True if another object, such as an operator's resource, controls the workload. */
  readonly isControlled?: boolean;
  /** The names of the containers in the workload's pod template. */
  readonly containers?: readonly string[];
  /**
   * True if the workload is a custom resource whose pods all run only once. A pod runs only once if it belongs to a
   * Job, or if its `restartPolicy` lets it finish.
   */
  readonly runsOnce?: boolean | undefined;
}

/**
 * Guesses whether a workload will keep its name. Kubernetes does not record that, so an operator's Deployments and
 * one-off pods are assumed to get new names, even if the operator reuses them. An unknown kind without pods is assumed
 * to keep its name.
 */
export function namingOf({ kind, isControlled = false, runsOnce }: WorkloadOrigin): Naming {
  if (kind === 'Deployment' && isControlled) return 'revision';
  return (runsOnce ?? isPerRunKind(kind)) ? 'run' : 'lasting';
}

/**
 * Returns the reason why an exception for a container should name its image, or `none` if it can name the workload.
 * Returns undefined for a built-in one-off kind, such as a Job or a bare pod, unless the container is injected. Those
 * kinds need no reason, because `narrowestScope` always prefers the image for them.
 */
export function findImageReason(origin: WorkloadOrigin, container: string): WorkloadContainer['imageReason'] {
  const naming = namingOf(origin);
  if (naming === 'revision') return naming;
  if (origin.containers?.includes(container) === false) return 'injected';
  if (naming === 'lasting') return 'none';
  return isCustomKind(origin.kind) ? naming : undefined;
}

/**
 * Chooses the workload or the image that an exception for this container should name. The workload is preferred,
 * because an image may also run in other workloads. The image is chosen if, for example, the next pod will belong to a
 * Job with another name. Returns undefined if no suitable workload or image is known.
 */
export function narrowestScope(container: WorkloadContainer): NarrowScope | undefined {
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
}: WorkloadContainer): NarrowScope | undefined {
  return name && KIND_NAME.test(kind) ? { workload: { kind, name } } : undefined;
}

/**
 * Returns the workload or image for which a violation should be allowed through an exception. Editing the policy's
 * rules instead would also loosen them for other workloads. An exception is needed for a cluster policy, and for a
 * policy with `allPods` or `namespaceDefault` that denies shells. Returns undefined for other policies, or if no
 * suitable workload or image is known.
 */
export function scopeFor(
  policy: WorkloadPolicy,
  exec: WorkloadContainer & { readonly containerName: string },
): NarrowScope | undefined {
  const deniesShells =
    isImplicit(policy) && isEnabled(rulesOf(policy.spec, exec.containerName)?.executables, 'shells');
  return managerOf(policy) !== undefined || deniesShells ? narrowestScope(exec) : undefined;
}

/**
 * Whether `policy allow POLICY ns/NAME --from-violations` works for a policy, which needs an exception for each workload.
 * It works for the copy of a cluster policy, and for a namespace's own policy for all pods if that denies shells.
 */
export function hasBulkAllow(policy: WorkloadPolicy): boolean {
  const { binding, defaultRules } = policy.spec;
  if (managerOf(policy) !== undefined) return true;
  return binding.allPods === true && isEnabled(defaultRules?.executables, 'shells');
}

export function isInScope(container: WorkloadContainer, scope: NarrowScope | undefined): boolean {
  if (scope?.image !== undefined) return repositoryOfRecord(container) === scope.image;
  return scope === undefined || isDeepStrictEqual(toWorkloadScope(container), scope);
}

export const IMAGE_REASONS: Readonly<Record<ImageReason, string>> = {
  run: 'the pod runs only once, and the next Job or pod can have another name',
  revision: 'an operator creates the Deployment, and the next Deployment can have another name',
  injected: 'the container is injected into the pod, and other workloads can get the same container',
};
