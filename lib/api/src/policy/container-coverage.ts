// Decides which containers of a pod or a pod template a policy covers. A policy finds its rules by the name of a
// container, so it stops covering a container that is renamed. The commands `doctor`, `protect` and `bind` and the alert
// on lost protection all use this file, and so all of them leave out the containers that `kubectl debug` adds.
import { PROMOTED_FROM_LABEL } from '../resources/api-names.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { isObject } from '../schema/validators.ts';
import { isImplicit } from './applied-policies.ts';
import { isRestricted, rulesOf } from './binding.ts';
import { OTHER_CONTAINERS } from './changes/rule-changes.ts';

/** The names of the containers of a pod or a pod template, without debug containers. */
export interface DeclaredContainers {
  /** The names in `spec.containers`. */
  readonly main: readonly string[];
  /** The names of the init containers, and of the containers that a webhook is known to inject, such as a proxy. */
  readonly auxiliary: readonly string[];
}

export interface ContainerCoverage {
  /** The containers for which the policy has no rules, not even `defaultRules`. */
  readonly unlisted: readonly string[];
  /** The names in the policy's `rulesByContainer` that no container has. */
  readonly unused: readonly string[];
  /**
   * Whether the policy lacks the rules for the main containers, although it was written for them. This is false for a
   * policy that was written only for an init container or an injected sidecar, as long as the pod has that container.
   */
  readonly missesApplication: boolean;
}

/** Compares the container names in a policy with those of one pod or one pod template. */
export function findCoverage(
  policy: WorkloadPolicy,
  { main, auxiliary }: DeclaredContainers,
): ContainerCoverage {
  const { spec } = policy;
  const all = [...auxiliary, ...main];
  const unlisted = all.filter((name) => rulesOf(spec, name) === undefined);
  const unused = [...spec.rulesByContainer.keys()].filter((name) => !all.includes(name));
  const coversMain = main.some((name) => isRestricted(spec, name) && !hasOnlyFallback(policy, name));
  const isForAuxiliary = spec.rulesByContainer.size > 0 && unused.length === 0;
  return { unlisted, unused, missesApplication: main.length > 0 && !coversMain && !isForAuxiliary };
}

/**
 * Whether the policy was learned for one workload, and this container gets its `defaultRules`, possibly with additions.
 * Those allow every program of the image, so they are no substitute for the allow-list that was learned.
 */
export function hasOnlyFallback(policy: WorkloadPolicy, container: string): boolean {
  const own = policy.spec.rulesByContainer.get(container);
  return hasFallback(policy) && (own === undefined || own.extendsDefault === true);
}

/**
 * Whether a policy lacks a container. The `defaultRules` of a learned policy do not count, because that policy is meant
 * to name each container.
 */
export function lacksContainer(policy: WorkloadPolicy, container: string): boolean {
  const { spec } = policy;
  if (container === OTHER_CONTAINERS || !hasFallback(policy)) return rulesOf(spec, container) === undefined;
  return !spec.rulesByContainer.has(container);
}

/** Whether the policy was learned for one workload, and has `defaultRules` for the containers that learning did not see. */
export function hasFallback(policy: WorkloadPolicy): boolean {
  const { metadata, spec } = policy;
  return spec.defaultRules !== undefined && metadata.labels.has(PROMOTED_FROM_LABEL) && !isImplicit(policy);
}

/** Reads the container names of a pod or a pod template. The spec is untrusted, so malformed entries are skipped. */
export function toDeclaredContainers({ spec }: { readonly spec?: unknown }): DeclaredContainers {
  if (!isObject(spec)) return { main: [], auxiliary: [] };
  return { main: namesIn(spec['containers']), auxiliary: namesIn(spec['initContainers']) };
}

/**
 * Adds to a pod template the containers that an admission webhook injects into its pods, such as the proxy of a service
 * mesh. A pod that lacks one of the template's containers is ignored, because it comes from an earlier template.
 * Otherwise the old name of a renamed container would be taken for an injected container while a rollout is stalled.
 */
export function withInjectedContainers(
  template: DeclaredContainers,
  pods: readonly DeclaredContainers[],
): DeclaredContainers {
  const written = new Set([...template.auxiliary, ...template.main]);
  const auxiliary = new Set(template.auxiliary);
  for (const pod of pods) {
    const names = new Set([...pod.auxiliary, ...pod.main]);
    if (!names.isSupersetOf(written)) continue;
    for (const name of names.difference(written)) auxiliary.add(name);
  }
  return { main: template.main, auxiliary: [...auxiliary] };
}

/**
 * Counts the containers of a pod as auxiliary if they have one of these names. A pod lists an injected sidecar beside
 * its application, so the rules for that sidecar would otherwise hide that the application was renamed.
 */
export function withAuxiliary(
  { main, auxiliary }: DeclaredContainers,
  names: readonly string[],
): DeclaredContainers {
  return {
    main: main.filter((name) => !names.includes(name)),
    auxiliary: [...auxiliary, ...main.filter((name) => names.includes(name))],
  };
}

function namesIn(containers: unknown): string[] {
  if (!Array.isArray(containers)) return [];
  return (containers as unknown[]).flatMap((container) =>
    isObject(container) && typeof container['name'] === 'string' ? [container['name']] : [],
  );
}
