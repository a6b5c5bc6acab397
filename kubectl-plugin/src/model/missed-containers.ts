// Finds a workload whose policy covers none of its containers, for example because a new version of its chart has
// renamed them. The pod template and each pod are checked separately, because they differ during a rollout.
import {
  type DeclaredContainers,
  findCoverage,
  hasOnlyFallback,
  toDeclaredContainers,
  withAuxiliary,
  withInjectedContainers,
} from '@runtime-enforcer/api/policy/container-coverage';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isFinished, labelsOf, type Pod, type PodTemplate } from '../base/kube-types.ts';

/** Returns the containers that the next pod of a workload will have, including the sidecars injected into its pods. */
export function predictContainers(template: PodTemplate, pods: readonly Pod[]): DeclaredContainers {
  return withInjectedContainers(toDeclaredContainers(template), pods.map(toDeclaredContainers));
}

/**
 * Returns a clause such as "policy web has rules for container app, but the pod template has container storefront".
 * Returns undefined if the policy covers the template and all running pods that name the policy.
 * @param template the workload's pod template, if it names the policy or is about to
 */
export function describeMissedContainers(
  policy: WorkloadPolicy,
  template: PodTemplate | undefined,
  pods: readonly Pod[],
): string | undefined {
  const { name } = policy.metadata;
  const running = pods.filter((pod) => !isFinished(pod) && pod.metadata.deletionTimestamp === undefined);
  const next = template && predictContainers(template, running);
  for (const pod of running) {
    if (labelsOf(pod).get(POLICY_LABEL) !== name) continue;
    const missed = compareNames(
      policy,
      withAuxiliary(toDeclaredContainers(pod), next?.auxiliary ?? []),
      'a running pod',
    );
    if (missed !== undefined) return missed;
  }
  return next && compareNames(policy, next, 'the pod template');
}

/** Describes how a policy misses the main containers of a pod or a pod template, or returns undefined if it does not. */
export function compareNames(
  policy: WorkloadPolicy,
  containers: DeclaredContainers,
  place: string,
): string | undefined {
  const { unused, missesApplication } = findCoverage(policy, containers);
  if (!missesApplication) return undefined;
  const unnamed = [...containers.auxiliary, ...containers.main].filter(
    (name) => !policy.spec.rulesByContainer.has(name) || hasOnlyFallback(policy, name),
  );
  return `policy ${policy.metadata.name} has rules for ${nameContainers(unused)}, but ${place} has ${nameContainers(unnamed)}`;
}

function nameContainers(names: readonly string[]): string {
  if (names.length === 0) return 'no container';
  return `${names.length === 1 ? 'container' : 'containers'} ${names.join(', ')}`;
}
