// Finds the containers of a workload on which a change begins to enforce rules, and since when those rules have been
// monitored there. The checks that do not depend on a known exec start from this.
import { type AppliedPolicy, isStaticPod, selectAmong } from '@runtime-enforcer/api/policy/applied-policies';
import { areRulesStricter } from '@runtime-enforcer/api/policy/changes/narrowing';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { imagesOf } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { labelsOf, type Pod, textsOf } from '../../base/kube-types.ts';
import { rulesSinceOf } from '../../evidence/observation.ts';
import { toWorkloadKey, type Workload } from '../../model/workload.ts';
import type { PolicyChange } from '../changes.ts';
import type { ChangedNamespace } from './check.ts';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';

/** One policy that is in protect mode for one container after a change, and denies more there than before. */
export interface Enforcement {
  readonly container: string;
  readonly image: string;
  readonly applied: AppliedPolicy;
  /** The same policy before the change, if it applied to the container. */
  readonly earlier: AppliedPolicy | undefined;
  /** Undefined if the policy stays as it is, and only the workload's binding changes. */
  readonly change: PolicyChange | undefined;
  /**
   * The time since which the policy or its trial has reported the violations of these rules in the container, in ms
   * since 1970. It is Infinity if they never have.
   */
  readonly rulesSinceMs: number;
}

/** Ignores everything temporary, so the end of a temporary monitor mode enforces nothing new. */
export function listEnforcements(changed: ChangedNamespace, workload: Workload): Enforcement[] {
  const { namespace, policies, bindings, policiesAfter } = changed;
  if (workload.isExempt) return [];
  const binding = bindings.find((each) => toWorkloadKey(each.workload) === workload.key);
  const enforcements: Enforcement[] = [];
  for (const pod of listDistinctSpecs(workload)) {
    const labels = labelsOf(pod);
    const labelsAfter = new Map(labels);
    if (binding?.policy !== undefined) labelsAfter.set(POLICY_LABEL, binding.policy);
    else if (binding !== undefined) labelsAfter.delete(POLICY_LABEL);
    const ofPod = {
      workload: namespace.refOfPod(pod),
      isStatic: isStaticPod(textsOf(pod.metadata.annotations)),
      hostNetwork: pod.spec?.hostNetwork === true,
    };
    const images = new Map(imagesOf(pod));
    for (const container of containersOf(pod.spec).keys()) {
      const image = images.get(container) ?? '';
      const subject = { ...ofPod, container, image };
      const before = selectAmong({ ...subject, labels }, namespace.policies).applied;
      for (const applied of selectAmong({ ...subject, labels: labelsAfter }, policiesAfter).applied) {
        const change = policies.find(({ after }) => after === applied.policy);
        if (applied.mode !== 'protect' || (change ?? binding) === undefined) continue;
        const earlier = before.find(({ policy }) => policy.metadata.name === applied.policy.metadata.name);
        const trial = applied.role === 'cluster' ? before.find(({ role }) => role === 'trial') : undefined;
        const witnesses = [earlier, trial]
          .filter((each) => each !== undefined)
          .filter(({ rules }) => !areRulesStricter(rules, applied.rules));
        if (earlier?.mode === 'protect' && witnesses.includes(earlier)) continue;
        if (change?.absentFiles !== undefined) continue;
        const ofCluster = change?.cluster?.before;
        const rulesSinceMs = Math.max(
          Math.min(...witnesses.map(({ policy }) => rulesSinceOf(policy))),
          ofCluster === undefined ? 0 : rulesSinceOf({ metadata: ofCluster.metadata }),
        );
        enforcements.push({ container, image, applied, earlier, change, rulesSinceMs });
      }
    }
  }
  return enforcements;
}

/** Returns the workload's pods that a policy has seen, which for a workload's own policy are those with its label. */
export function listSeenPods({ allPods }: Workload, { applied }: Enforcement): Pod[] {
  const { role, policy } = applied;
  return allPods.filter(
    (pod) => role !== 'named' || labelsOf(pod).get(POLICY_LABEL) === policy.metadata.name,
  );
}

/** Returns the workload's template and pods, without the replicas that have the same policy label and images. */
function listDistinctSpecs({ specs, allSpecs }: Workload): Pod[] {
  const keyOf = (pod: Pod) => JSON.stringify([labelsOf(pod).get(POLICY_LABEL), imagesOf(pod)]);
  return [...new Map((specs.length > 0 ? specs : allSpecs).map((pod) => [keyOf(pod), pod])).values()];
}
