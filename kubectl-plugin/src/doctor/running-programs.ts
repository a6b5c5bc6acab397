// Reports the programs that an agent found running although protect mode denies them. An agent looks for such programs when
// it binds a running container, and when a policy gets stricter.
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import type { ViolationItem } from '@runtime-enforcer/api/status/violations/violation-rows';
import { modeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { hasEscapedProtection } from '@runtime-enforcer/api/status/violations/violation-rank';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { prose } from '../base/prose.ts';
import { plugin } from '../base/command.ts';
import { groupsOf } from '../base/groups.ts';
import { counted, shortList } from '../output/named.ts';
import { type ClusterFacts, type Finding, itemsOf } from './facts.ts';
import { createdMsOf } from '../base/kube-types.ts';

/**
 * Reports programs that may still be running although a policy in protect mode would now deny their start. In each
 * namespace, the programs whose files the container may have written share one warning. The other programs share one
 * note.
 */
export function checkRunningPrograms(facts: ClusterFacts): readonly Finding[] {
  const isSuspicious = ({ record }: ViolationItem): boolean =>
    hasEscapedProtection({ record, mode: 'protect' });
  const groups = groupsOf(listRunningPrograms(facts), (each) => `${each.namespace} ${isSuspicious(each)}`);
  return groups.map((group): Finding => {
    const [first] = group;
    const { namespace } = first;
    const listing = plugin`violations -n ${namespace}`;
    const pods = [...new Set(group.map(({ record }) => record.podName))];
    const paths = shortList([...new Set(group.map(({ record }) => record.executablePath))], listing);
    const subject =
      pods.length === 1
        ? `Pod ${namespace}/${first.record.podName}`
        : prose`${counted(pods.length, 'pod')} in ${namespace} (${shortList(pods, listing)})`;
    const base = { check: 'running-programs', subject, repair: listing };
    if (!isSuspicious(first)) {
      const message = prose`The agent found programs running that protect mode denies: ${paths}. That is expected after a policy became stricter, because a policy does not stop a running program. Their next start will be denied. To review the violations:`;
      return { ...base, severity: 'note', message };
    }
    const message = prose`The agent found programs running that are not from the image, although protect mode denies them: ${paths}. This may be an attack. The programs started before the policy was enforced in the container, and may still be running. Find out who started the programs, and then delete the affected pods or acknowledge the violations. To see the violations:`;
    return { ...base, severity: 'warning', message };
  });
}

/**
 * Lists the programs that an agent found already running although a policy in protect mode does not allow them. They
 * are read from the policies' unacknowledged violations. Programs of pods that have ended are left out.
 */
function listRunningPrograms({ policies, boundPods }: ClusterFacts): ViolationItem[] {
  const pods = new Map(itemsOf(boundPods).map((pod) => [objectKey(pod), pod]));
  function mayStillRun({ namespace, record }: ViolationItem): boolean {
    if (!boundPods.ok) return true;
    const pod = pods.get(`${namespace}/${record.podName}`);
    if (pod === undefined) return false;
    // A StatefulSet reuses pod names. A pod that was created after the violation is not the pod that had it.
    return createdMsOf(pod) <= Date.parse(record.lastObservedTimestamp);
  }

  const programs: ViolationItem[] = [];
  for (const policy of itemsOf(policies)) {
    const rules = { spec: policy.spec, isTrial: isTrial(policy) };
    for (const record of policy.status?.violations ?? []) {
      if (record.origin === 'snapshot' && modeOf(record, rules) === 'protect')
        programs.push({ namespace: policy.metadata.namespace, record });
    }
  }
  return programs.filter(mayStillRun);
}
