import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { parsePathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { isBroad } from '@runtime-enforcer/api/paths/pattern-suggestion';
import { type RuleEntries, writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { GROUP } from '@runtime-enforcer/api/resources/api-names';
import {
  type ContainerRules,
  type PolicyMode,
  withExecutables,
} from '@runtime-enforcer/api/resources/container-rules';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type ObjectRef, policyOf, withSpec } from '../../cluster/objects.ts';
import { editPolicy, type RuleChange } from '../../rules/rule-edits.ts';
import { isWithin, kernelPaths, volumeMounts } from '../../views/pods/pod-volumes.ts';
import type { NamespaceWorkloads } from '../../views/workloads/workload-pods.ts';

/** The name of the policy that `protect-namespace` creates. */
export const NAMESPACE_POLICY = 'namespace-default';
/** The name of the policies that `protect cluster` and `protect namespace` create. */
export const IMAGE_POLICY = 'only-images';
/**
 * The rules that `protect` gives every new policy for a namespace or a cluster. They allow the unchanged files of the
 * image, and the files on read-only volumes.
 */
export const IMAGE_SETTINGS = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' } as const;

/** Returns the words that select this cluster policy after `protect` or `unprotect`, such as `cluster --name x`. */
export function clusterScope(name: string): string {
  return name === IMAGE_POLICY ? 'cluster' : `cluster --name ${name}`;
}

/**
 * The annotation that lists the paths and patterns that `protect-namespace` has added for volumes, one per line. The
 * command never adds a listed one again, so a user can remove it for good.
 */
const DERIVED_ANNOTATION = `${GROUP}/derived-entries`;

/** The paths and patterns that allow the scripts which the workloads of a namespace mount from volumes. */
export interface VolumePlan extends Required<Pick<RuleEntries, 'paths' | 'patterns'>> {
  /**
   * For each pattern, warnings that it also matches files on a writable volume. Unprintable characters are already
   * escaped.
   */
  readonly risks: ReadonlyMap<string, readonly string[]>;
  /**
   * Warnings about script volumes for which no safe path pattern exists. Unprintable characters are already escaped.
   */
  readonly warnings: readonly string[];
}

/**
 * Derives the paths and patterns that allow the scripts on the volumes of a namespace. It reads pod templates as well
 * as pods, because a CronJob or a workload with zero replicas may have no pod at the moment.
 */
export function planVolumes({ pods = [], workloads }: NamespaceWorkloads): VolumePlan {
  const mounts = [...pods, ...workloads.map(({ template }) => template)].flatMap(({ spec }) =>
    volumeMounts(spec),
  );
  const scripts = mounts.filter(({ content }) => content === 'scripts');
  const pathsOf = (some: typeof mounts) => [...new Set(some.flatMap(({ path }) => kernelPaths(path)))].sort();
  const warnings: string[] = [];
  const risks = new Map<string, readonly string[]>();
  const patterns = pathsOf(scripts).flatMap((directory) => {
    const pattern = parsePathPattern(`${directory}/**`);
    if (!pattern.ok || directory.includes('*') || isBroad(pattern.value)) {
      warnings.push(
        escapeUnprintable(
          `the scripts on the volume at ${directory} are not allowed, because no pattern would match only that volume. Allow each script by its path`,
        ),
      );
      return [];
    }
    const overlaps = (path: string) =>
      kernelPaths(directory).some((each) => isWithin(path, each) || isWithin(each, path));
    const texts = mounts
      .filter(({ path, isWritable }) => isWritable && kernelPaths(path).some(overlaps))
      .map(({ container, path }) =>
        escapeUnprintable(
          `the pattern ${pattern.value} can also match files that container ${container} writes to its volume at ${path}`,
        ),
      );
    if (texts.length > 0) risks.set(pattern.value, [...new Set(texts)]);
    return [pattern.value];
  });
  const paths = pathsOf(scripts.filter(({ hasSubPath }) => hasSubPath))
    .map((file) => parseExecutablePath(file))
    .flatMap((path) => (path.ok ? [path.value] : []));
  return { paths, patterns, risks, warnings };
}

/** Builds a namespace's default policy, which allows only the unchanged files of each container's image. */
export function createNamespacePolicy(namespace: string): KubeObject {
  const binding = { autoBind: false, namespaceDefault: true };
  const object = createPolicy({ namespace, name: NAMESPACE_POLICY }, binding, {
    drift: 'Deny',
    imageFiles: 'All',
  });
  return withDerived(object, []);
}

/** Builds the policy that `protect namespace` creates, which applies to all pods of the namespace. */
export function createImagePolicy(namespace: string, settings: Settings): KubeObject {
  return createPolicy({ namespace, name: IMAGE_POLICY }, { autoBind: false, allPods: true }, settings);
}

function createPolicy(
  { name, namespace }: ObjectRef,
  binding: WorkloadPolicySpec['binding'],
  settings: Partial<ContainerRules['executables']>,
): KubeObject {
  const object = workloadPolicyObject({
    metadata: { name, namespace, labels: new Map(), annotations: new Map(), ownerReferences: [] },
    spec: {
      mode: 'monitor',
      unlistedContainers: 'allow',
      binding,
      defaultRules: withExecutables(undefined, settings),
      rulesByContainer: new Map(),
    },
  });
  return { ...object, metadata: { name, namespace } };
}

/**
 * Returns the policy as the default policy of its namespace, with the paths and patterns of `plan` added. These allow
 * the scripts on volumes. A path or pattern that is listed in {@link DERIVED_ANNOTATION} is not added again, because
 * the user may have removed it. The policy's mode changes only if `mode` is given.
 */
export function withVolumePlan(
  policy: KubeObject,
  plan: VolumePlan,
  mode: PolicyMode | undefined,
): KubeObject {
  const { spec } = policyOf(policy);
  // `known` holds the paths and patterns that are not added again, because the user may have removed them on purpose.
  // They come from an annotation in which the command records what it adds. A policy from an earlier release lacks that
  // annotation. For such a policy, skip the patterns that also match a writable volume (`plan.risks`).
  const known = new Set(derivedEntries(policy) ?? plan.risks.keys());
  const isNew = (entry: string) => !known.has(entry);
  const settings = { allowed: plan.paths.filter(isNew), allowedPatterns: plan.patterns.filter(isNew) };
  const changes = [...writtenRules(spec)]
    .filter(([, rules]) => hasImageFiles(rules))
    .map(([container]): RuleChange => ({ verb: 'allow', container, settings }));
  const { object } = editPolicy(policy, changes);
  const binding = { ...spec.binding, namespaceDefault: true };
  const derived = [...known, ...settings.allowed, ...settings.allowedPatterns];
  return withDerived(withSpec(object, { mode: mode ?? spec.mode, binding }), derived);
}

/**
 * Turns the default policy of a namespace into a policy for all its pods. The paths and patterns that
 * `protect-namespace` added for volumes are replaced by `readOnlyVolumes: Allow`.
 */
export function toAllPods(policy: KubeObject, { paths, patterns }: VolumePlan): KubeObject {
  const { spec } = policyOf(policy);
  const derived = new Set(derivedEntries(policy) ?? [...paths, ...patterns]);
  const convert = (rules: ContainerRules): ContainerRules => {
    if (!hasImageFiles(rules)) return rules;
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

export function hasImageFiles(rules: ContainerRules | undefined): boolean {
  return rules?.executables.imageFiles === 'All';
}

function derivedEntries({ metadata }: KubeObject): readonly string[] | undefined {
  return metadata.annotations?.[DERIVED_ANNOTATION]?.split('\n').filter(Boolean);
}

function withDerived(policy: KubeObject, entries: readonly string[]): KubeObject {
  const annotations = { ...policy.metadata.annotations, [DERIVED_ANNOTATION]: entries.toSorted().join('\n') };
  return { ...policy, metadata: { ...policy.metadata, annotations } };
}
