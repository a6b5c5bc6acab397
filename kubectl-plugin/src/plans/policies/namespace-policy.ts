import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { parsePathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { isBroad } from '@runtime-enforcer/api/paths/pattern-suggestion';
import { GROUP } from '@runtime-enforcer/api/resources/api-names';
import { type ContainerRules, withExecutables } from '@runtime-enforcer/api/resources/container-rules';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf } from '../../base/kube-types.ts';
import { policyOf, withSpec } from '../../cluster/objects.ts';
import { kernelPaths, volumeMounts } from '../../model/pod-volumes.ts';
import type { Namespace } from '../../model/namespace.ts';

/** The name of the default policies that the plugin created up to 0.9.2. A conversion keeps that name. */
export const NAMESPACE_POLICY = 'namespace-default';
/** The name of the policies that `protect cluster` and `protect namespace` create. */
export const IMAGE_POLICY = 'only-images';
/**
 * The rules that `protect` gives every new policy for a namespace or a cluster. They allow the unchanged files of the
 * image, and the files on read-only volumes.
 */
export const IMAGE_SETTINGS = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' } as const;

/** Returns the words that select this cluster policy after `protect` or `unprotect`, such as `cluster --name x`. */
export function clusterWords(name: string): string[] {
  return name === IMAGE_POLICY ? ['cluster'] : ['cluster', '--name', name];
}

/** The annotation of a stored default policy that lists its paths and patterns for volumes, one per line. */
const DERIVED_ANNOTATION = `${GROUP}/derived-entries`;

/**
 * Returns the paths and patterns that would allow the scripts on the volumes of a namespace. It reads pod templates as
 * well as pods, because a CronJob or a workload with zero replicas may have no pod at the moment.
 */
function listVolumeEntries({ specs }: Namespace): readonly string[] {
  const scripts = specs
    .flatMap(({ spec }) => volumeMounts(spec))
    .filter(({ content }) => content === 'scripts');
  const entries: string[] = [];
  for (const { path: mountPath, hasSubPath } of scripts) {
    for (const path of kernelPaths(mountPath)) {
      const pattern = parsePathPattern(`${path}/**`);
      if (pattern.ok && !path.includes('*') && !isBroad(pattern.value)) entries.push(pattern.value);
      const file = parseExecutablePath(path);
      if (hasSubPath && file.ok) entries.push(file.value);
    }
  }
  return entries;
}

/** Builds the policy that `protect namespace` creates, which applies to all pods of the namespace. */
export function createImagePolicy(namespace: string, settings: Settings): KubeObject {
  const name = IMAGE_POLICY;
  const object = workloadPolicyObject({
    metadata: { name, namespace, labels: new Map(), annotations: new Map(), ownerReferences: [] },
    spec: {
      mode: 'monitor',
      unlistedContainers: 'allow',
      binding: { autoBind: false, allPods: true },
      defaultRules: withExecutables(undefined, settings),
      rulesByContainer: new Map(),
    },
  });
  return { ...object, metadata: { name, namespace } };
}

/**
 * Turns the default policy of a namespace into a policy for all its pods. The paths and patterns for the scripts on
 * volumes are replaced by `readOnlyVolumes: Allow`. If the policy lacks {@link DERIVED_ANNOTATION}, they are derived
 * from the volumes in `namespace`. Rules with an explicit `readOnlyVolumes: Deny` stay as they are.
 */
export function toAllPods(policy: KubeObject, namespace: Namespace): KubeObject {
  const { spec } = policyOf(policy);
  const listed = policy.metadata.annotations?.[DERIVED_ANNOTATION]?.split('\n');
  const derived = new Set(listed ?? listVolumeEntries(namespace));
  const convert = (rules: ContainerRules): ContainerRules => {
    if (!hasImageFiles(rules) || rules.executables.readOnlyVolumes === 'Deny') return rules;
    const { allowed, allowedPatterns = [] } = rules.executables;
    return withExecutables(rules, {
      readOnlyVolumes: 'Allow',
      allowed: allowed.filter((path) => !derived.has(path)),
      allowedPatterns: allowedPatterns.filter((pattern) => !derived.has(pattern)),
    });
  };
  const { namespaceDefault: _, ...binding } = spec.binding;
  return withSpec(policy, {
    binding: { ...binding, allPods: true },
    defaultRules: spec.defaultRules && convert(spec.defaultRules),
    rulesByContainer: Object.fromEntries(
      Array.from(spec.rulesByContainer, ([name, rules]) => [name, convert(rules)]),
    ),
  });
}

/**
 * Whether a policy or a cluster policy has exceptions, rules for single containers, or lists, none of which `protect`
 * would write again. The spec is not validated, so that a policy which cannot be parsed counts too.
 */
export function hasWrittenRules(policy: KubeObject): boolean {
  const spec = recordOf(policy['spec']);
  if (Object.keys(recordOf(spec['rulesByContainer'])).length > 0) return true;
  return [spec, recordOf(spec['trial']), recordOf(spec['defaultRules'])]
    .flatMap(({ exceptions, executables }) => [exceptions, ...Object.values(recordOf(executables))])
    .some((list) => Array.isArray(list) && list.length > 0);
}

export function hasImageFiles(rules: ContainerRules | undefined): boolean {
  return rules?.executables.imageFiles === 'All';
}
