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
import { type NamespacedName, policyOf, withSpec } from '../../cluster/objects.ts';
import { editPolicy, type RuleChange } from '../../rules/rule-edits.ts';
import { isWithin, kernelPaths, volumeMounts } from '../../views/pod-volumes.ts';
import type { NamespaceWorkloads } from '../../views/workload-pods.ts';

/** The name of the policy that `protect-namespace` creates. */
export const NAMESPACE_POLICY = 'namespace-default';
/** The name of the policies that `protect` creates. */
export const IMAGE_POLICY = 'only-images';
/** What `protect` writes for every release. */
export const IMAGE_SETTINGS = { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' } as const;

/** The operands of `protect` and `unprotect` for a cluster policy. */
export function clusterScope(name: string): string {
  return name === IMAGE_POLICY ? 'cluster' : `cluster --name ${name}`;
}

/** The entries that `protect-namespace` has derived from volumes, one per line. It adds each only once. */
const DERIVED_ANNOTATION = `${GROUP}/derived-entries`;

/** What the workloads of a namespace need besides their images. */
export interface VolumePlan extends Required<Pick<RuleEntries, 'paths' | 'patterns'>> {
  /** Why a pattern allows more than the scripts. Safe to print. */
  readonly risks: ReadonlyMap<string, readonly string[]>;
  /** Safe to print. */
  readonly warnings: readonly string[];
}

/** Templates count too, because a CronJob or a workload without replicas has no pod now. */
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

/** A default policy that allows only the unchanged files of each container's image. */
export function createNamespacePolicy(namespace: string): KubeObject {
  const binding = { autoBind: false, namespaceDefault: true };
  const object = createPolicy({ namespace, name: NAMESPACE_POLICY }, binding, {
    drift: 'Deny',
    imageFiles: 'All',
  });
  return withDerived(object, []);
}

/** The policy for all pods that `protect namespace` creates. */
export function createImagePolicy(namespace: string, settings: Settings): KubeObject {
  return createPolicy({ namespace, name: IMAGE_POLICY }, { autoBind: false, allPods: true }, settings);
}

function createPolicy(
  { name, namespace }: NamespacedName,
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
 * Makes a policy the default and adds the entries of the plan that it never had, so one that the user removed stays
 * removed. It keeps all other rules, and its mode if none is given.
 */
export function withVolumePlan(
  policy: KubeObject,
  plan: VolumePlan,
  mode: PolicyMode | undefined,
): KubeObject {
  const { spec } = policyOf(policy);
  // Earlier versions did not record what they derived. A risky pattern that is missing there counts as removed by the user.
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

/** Turns a namespace default into a policy for all pods. `readOnlyVolumes` replaces the entries for volumes. */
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
