// Finds a workload that names a policy in protect mode, although the policy has no rules for the workload's containers.
// Such a policy is Ready on every node, so no other check notices that it denies nothing.
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { hasFallback } from '@runtime-enforcer/api/policy/container-coverage';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { labelsOf, type Pod, type PodTemplate } from '../base/kube-types.ts';
import { findWorkloadOf } from '../cluster/pod-owners.ts';
import { templateOf } from '../cluster/workloads.ts';
import { describeMissedContainers } from '../model/missed-containers.ts';
import { type ClusterFacts, type Finding, itemsOf, targetOf, toSentence } from './facts.ts';
import { findAutoBound, isActiveAndUnowned } from './template-checks.ts';

interface LabelledWorkload {
  readonly namespace: string;
  readonly template?: PodTemplate;
  readonly pods: Pod[];
}

export function checkContainerNames(facts: ClusterFacts): readonly Finding[] {
  const protecting = new Map(
    itemsOf(facts.policies)
      .filter(({ spec }) => hasProtectMode(spec))
      .map((policy) => [`${policy.metadata.namespace}/${policy.metadata.name}`, policy]),
  );
  // With `autoBind`, the pods get the policy label although their template lacks it.
  const autoBound = new Map(
    protecting.values().map((policy) => [findAutoBound(policy)?.subject, policy.metadata.name]),
  );
  const findings: Finding[] = [];
  for (const [subject, { namespace, template, pods }] of groupBySubject(facts)) {
    const ofTemplate = template && (labelsOf(template).get(POLICY_LABEL) ?? autoBound.get(subject));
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

/** Returns the pod template and the labelled pods of each workload, by a subject such as `Deployment shop/web`. */
function groupBySubject({ workloads, podObjects, owners }: ClusterFacts): Map<string, LabelledWorkload> {
  const groups = new Map<string, LabelledWorkload>();
  for (const { resource, object } of itemsOf(workloads)) {
    // A finished Job starts no more pods, and the Job of a CronJob is reported as that CronJob.
    if (resource.kind === 'Job' && !isActiveAndUnowned(object)) continue;
    const { namespace = '', deletionTimestamp } = object.metadata;
    if (deletionTimestamp !== undefined) continue;
    const template = templateOf(object, resource);
    groups.set(`${resource.kind} ${objectKey(object)}`, { namespace, template, pods: [] });
  }
  for (const pod of itemsOf(podObjects)) {
    const { namespace = '' } = pod.metadata;
    const { kind, name } = findWorkloadOf(pod, owners);
    const subject = `${kind} ${namespace}/${name}`;
    const group = groups.get(subject) ?? { namespace, pods: [] };
    group.pods.push(pod);
    groups.set(subject, group);
  }
  return groups;
}
