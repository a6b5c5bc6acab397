import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  API_VERSION,
  GROUP,
  POLICY_LABEL,
  PROMOTE_LABEL,
} from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { WorkloadResource } from '../cluster/workloads.ts';
import { fieldOf, listAt, recordAt, textAt, textsAt } from '../base/json-field.ts';

/** The API group of Rancher's Runtime Enforcer before 0.9. */
export const OLD_GROUP = 'security.rancher.io';
export const OLD_POLICY_LABEL = `${OLD_GROUP}/policy`;

/** Up to 0.7, `true` asked for a promotion, and `promoted-from` had a prefix of its own. */
const READY_LABEL = `${OLD_GROUP}/policy-ready`;
const OLD_PREFIX = /^(workloadpolicy\.)?security\.rancher\.io\//;
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';

/** Converts a policy or proposal of the old group to an object that can be created. The status is not copied. */
export function toCurrentGroup(old: KubeObject): KubeObject {
  const {
    name,
    namespace = '',
    labels: { [READY_LABEL]: ready, ...labels } = {},
    annotations = {},
  } = old.metadata;
  const spec = Object.entries(recordAt(old, 'spec'));
  return {
    apiVersion: API_VERSION,
    kind: old.kind ?? '',
    metadata: {
      name,
      namespace,
      labels: {
        ...(ready === 'true' && { [PROMOTE_LABEL]: 'monitor' }),
        ...Object.fromEntries(renamed(labels)),
      },
      // Violation ids start again in the new status, so an old acknowledgement would hide another violation.
      annotations: Object.fromEntries(
        renamed(annotations).filter(
          ([key]) => key !== LAST_APPLIED && !key.startsWith(ACKNOWLEDGE_ANNOTATION_PREFIX),
        ),
      ),
      ownerReferences: listAt(old, 'metadata', 'ownerReferences')
        // The copy must survive the deletion of the old objects.
        .filter((owner) => !textAt(owner, 'apiVersion').startsWith(`${OLD_GROUP}/`))
        .map((owner) => ({ ...recordAt(owner), blockOwnerDeletion: false })),
    },
    // Early proposals have a selector, which nothing reads.
    spec: Object.fromEntries(spec.filter(([field]) => field !== 'selector')),
  };
}

function renamed(values: Readonly<Record<string, string>>): (readonly [string, string])[] {
  return Object.entries(values).map(([key, value]) => [key.replace(OLD_PREFIX, `${GROUP}/`), value]);
}

/** Adds the paths of an old proposal to a current one. Returns undefined if it has them all. */
export function withOldPaths(current: KubeObject, old: KubeObject): KubeObject | undefined {
  const rules = new Map(Object.entries(recordAt(current, 'spec', 'rulesByContainer')));
  let isChanged = false;
  for (const [container, oldRules] of Object.entries(recordAt(old, 'spec', 'rulesByContainer'))) {
    const executables = recordAt(rules.get(container), 'executables');
    const known = new Set(listAt(executables, 'allowed'));
    const all = known.union(new Set(listAt(oldRules, 'executables', 'allowed')));
    if (all.size === known.size) continue;
    isChanged = true;
    rules.set(container, {
      ...recordAt(rules.get(container)),
      executables: { ...executables, allowed: [...all] },
    });
  }
  const spec = { ...recordAt(current, 'spec'), rulesByContainer: Object.fromEntries(rules) };
  return isChanged ? { ...current, spec } : undefined;
}

/** The policy that a pod template names by the old label, unless it also has the current one. */
export function oldTemplatePolicy(workload: KubeObject, { template }: WorkloadResource): string | undefined {
  const labels = textsAt(workload, ...template, 'metadata', 'labels');
  return labels.has(POLICY_LABEL) ? undefined : labels.get(OLD_POLICY_LABEL);
}

/** Replaces the old label of a pod template. It stays if the selector, which is immutable, depends on it. */
export function withCurrentLabel(
  workload: KubeObject,
  { template }: WorkloadResource,
  policy: string,
): KubeObject {
  const selector = fieldOf(workload, ...template.slice(0, -1), 'selector');
  const isSelected =
    textsAt(selector, 'matchLabels').has(OLD_POLICY_LABEL) ||
    listAt(selector, 'matchExpressions').some((expression) => textAt(expression, 'key') === OLD_POLICY_LABEL);
  const changed = structuredClone(workload);
  const labels = Object.assign(recordAt(changed, ...template, 'metadata', 'labels'), {
    [POLICY_LABEL]: policy,
  });
  if (!isSelected) Reflect.deleteProperty(labels, OLD_POLICY_LABEL);
  return changed;
}
