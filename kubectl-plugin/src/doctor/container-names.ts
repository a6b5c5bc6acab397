// Finds a workload that names a policy in protect mode, although the policy has no rules for the workload's containers.
// Such a policy is Ready on every node, so no other check notices that it denies nothing.
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { hasFallback } from '@runtime-enforcer/api/policy/container-coverage';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { kubectl } from '../base/command.ts';
import { labelsOf } from '../base/kube-types.ts';
import { describeMissedContainers } from '../model/missed-containers.ts';
import {
  type ClusterFacts,
  type Finding,
  hasPolicyLabel,
  itemsOf,
  listLabelledPods,
  targetOf,
  toSentence,
} from './facts.ts';
import { findAutoBound, hasLiveTemplate } from './template-checks.ts';

export function checkContainerNames(facts: ClusterFacts): readonly Finding[] {
  const protecting = new Map(
    itemsOf(facts.policies)
      .filter(({ spec }) => hasProtectMode(spec))
      .map((policy) => [`${policy.metadata.namespace}/${policy.metadata.name}`, policy]),
  );
  // With `autoBind`, the pods get the policy label although their template lacks it.
  const autoBound = new Map(
    protecting
      .values()
      .map((policy) => [findAutoBound(policy, facts.namespaces)?.title, policy.metadata.name]),
  );
  const live = new Set(
    itemsOf(facts.workloads)
      .filter(hasLiveTemplate)
      .map(({ workload }) => workload),
  );
  const findings: Finding[] = [];
  for (const workload of new Set([...live, ...listLabelledPods(facts).map((each) => each.workload)])) {
    const { title: subject, namespace } = workload;
    const template = live.has(workload) ? workload.template : undefined;
    const pods = workload.allPods.filter(hasPolicyLabel);
    const ofTemplate = template && (workload.policyName ?? autoBound.get(subject));
    for (const name of new Set([ofTemplate, ...pods.map((pod) => labelsOf(pod).get(POLICY_LABEL))])) {
      const policy = protecting.get(`${namespace}/${name ?? ''}`);
      if (policy === undefined) continue;
      const missed = describeMissedContainers(policy, name === ofTemplate ? template : undefined, pods);
      if (missed === undefined) continue;
      const effect = hasFallback(policy)
        ? 'a container that it does not name gets only its defaultRules instead of the learned allow-list'
        : 'it denies nothing in a container for which it has no rules';
      findings.push({
        check: 'container-names',
        severity: 'warning',
        subject,
        message:
          `${toSentence(missed)} The policy is in protect mode, but ${effect}. ` +
          'If the policy was written for another workload, bind this workload to a policy of its own. ' +
          'If a container was renamed, change its name in spec.rulesByContainer. The rules then deny at once, so switch the policy to monitor mode first if the container may need other programs now:',
        repair: kubectl`edit workloadpolicy ${targetOf(policy)}`,
      });
    }
  }
  return findings;
}
