import { withExecutables, type PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { parsePathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { isBroad } from '@runtime-enforcer/api/paths/pattern-suggestion';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { allowEntries, allRules, type RuleEntries } from '@runtime-enforcer/api/policy/rule-changes';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { policyOf } from './objects.ts';
import { isWithin, kernelPaths, mountsFilledByInit, volumeMounts } from './pod-volumes.ts';
import { editRules, type RuleEdit } from './rule-edits.ts';
import { recordOf } from '../base/kube-types.ts';

/** The name of the policy that `protect-namespace` creates. */
export const NAMESPACE_POLICY = 'namespace-default';

/** What the workloads of a namespace need besides their images. */
export interface VolumePlan {
  readonly entries: Required<Pick<RuleEntries, 'paths' | 'patterns'>>;
  /** Safe to print. */
  readonly warnings: readonly string[];
}

export function planVolumes(podSpecs: readonly unknown[]): VolumePlan {
  const mounts = podSpecs.flatMap(volumeMounts);
  const scripts = mounts.filter(({ content }) => content === 'scripts');
  const warnings = podSpecs
    .flatMap(mountsFilledByInit)
    .map(({ container, volume, path, programs }) =>
      programs.length > 0
        ? `container ${container} starts ${programs.join(', ')} from volume ${volume}, which an init container fills; that is a violation until you allow it`
        : `an init container fills volume ${volume}; programs that container ${container} starts from ${path} are violations until you allow them`,
    );
  const patterns = [...new Set(scripts.flatMap(({ path }) => kernelPaths(path)))]
    .sort()
    .flatMap((directory) => {
      const pattern = parsePathPattern(`${directory}/**`);
      if (!pattern.ok || directory.includes('*') || isBroad(pattern.value)) {
        warnings.push(`no safe pattern covers the volume at ${directory}; allow its scripts by their paths`);
        return [];
      }
      for (const { container, path, isWritable } of mounts) {
        if (isWritable && (isWithin(path, directory) || isWithin(directory, path)))
          warnings.push(
            `the pattern ${pattern.value} can also match files that container ${container} writes to its volume at ${path}`,
          );
      }
      return [pattern.value];
    });
  const files = new Set(
    scripts.filter(({ hasSubPath }) => hasSubPath).flatMap(({ path }) => kernelPaths(path)),
  );
  const paths = [...files]
    .sort()
    .map((file) => parseExecutablePath(file))
    .flatMap((path) => (path.ok ? [path.value] : []));
  return { entries: { paths, patterns }, warnings: [...new Set(warnings)].map(escapeUnprintable) };
}

/** A default policy that allows only the unchanged files of each container's image. */
export function createNamespacePolicy(namespace: string): KubeObject {
  const metadata = { name: NAMESPACE_POLICY, namespace };
  const object = workloadPolicyObject({
    metadata: { ...metadata, labels: new Map(), annotations: new Map(), ownerReferences: [] },
    spec: {
      mode: 'monitor',
      unlistedContainers: 'allow',
      binding: { autoBind: false, namespaceDefault: true },
      defaultRules: withExecutables(undefined, { drift: 'Deny', imageFiles: 'All' }),
      rulesByContainer: new Map(),
    },
  });
  return { ...object, metadata };
}

/** Makes a policy the default and adds the plan's entries. It keeps all other rules, and its mode if none is given. */
export function withVolumePlan(
  policy: KubeObject,
  { entries }: VolumePlan,
  mode: PolicyMode | undefined,
): KubeObject {
  const { spec } = policyOf(policy);
  const edits = [...allRules(spec)]
    .filter(([, { executables }]) => executables.imageFiles === 'All')
    .map(([container]): RuleEdit => ({
      container,
      apply: (rules) => allowEntries(rules, container, entries),
    }));
  const { object } = editRules(policy, spec.rulesByContainer, edits);
  const binding = { ...spec.binding, namespaceDefault: true };
  return { ...object, spec: { ...recordOf(object['spec']), mode: mode ?? spec.mode, binding } };
}
