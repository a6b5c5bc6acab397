import { kubectl, plugin } from '../base/command.ts';
import { describeGaps, volumeGaps } from '../review/proposal-messages.ts';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { PROMOTION_FAILED_CONDITION } from '@runtime-enforcer/api/learning/promotion';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { activeCondition, labelsOf } from '../base/kube-types.ts';
import { toHandoverCommand } from '../cluster/applied-fields.ts';
import { describeHeldFields, findHeldFields } from '../cluster/second-owners.ts';
import { findBindingStep } from '../plans/steps/binding-step.ts';
import { describeCoverage } from '../views/proposals/proposal-findings.ts';
import {
  type Cause,
  type ClusterFacts,
  type Finding,
  findIntended,
  itemsOf,
  type KnownWorkload,
  subjectOf,
  targetOf,
  toSentence,
} from './facts.ts';
import { checkContainerNames } from './container-names.ts';
import { findLostProtection } from './lost-protection.ts';
import type { PodAndState } from '../model/pod-protection.ts';
import type { Workload } from '../model/workload.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import { aboutPolicy, checkClusterPolicies } from './rollout-checks.ts';
import { checkPods, checkRequiredPlugins } from './pod-checks.ts';
import { checkAutoBinding, checkTemplatePolicies, isSpentJob } from './template-checks.ts';
import { checkExceptions } from './exception-checks.ts';
import { checkStillMonitored } from './readiness-check.ts';

/** Checks the policies and proposals, and the pods and workloads that use them. */
export function checkResources(facts: ClusterFacts): readonly Finding[] {
  const ofPods = [
    checkWorkloadLabels,
    checkPods,
    checkTemplatePolicies,
    checkContainerNames,
    checkAutoBinding,
    checkRequiredPlugins,
  ];
  const ofPolicies = [
    checkReadable,
    checkClusterPolicies,
    checkPolicies,
    checkSecondOwners,
    checkExceptions,
    checkStillMonitored,
    checkProposals,
    checkLearning,
  ];
  return [...ofPods, ...ofPolicies].flatMap((check) => check(facts));
}

/** Reports stored policies that this version cannot parse. */
function checkReadable({ unreadablePolicies }: ClusterFacts): readonly Finding[] {
  return [...unreadablePolicies].map(([key, message]) => {
    const [namespace = '', name = ''] = key.split('/');
    const repair = kubectl`edit workloadpolicy ${name} -n ${namespace}`;
    return { check: 'policies', severity: 'error', subject: `WorkloadPolicy ${key}`, message, repair };
  });
}

/**
 * Reports a policy label that is on a workload or on a CronJob's Job template, instead of on the pod template, which is
 * the only position where it has an effect.
 */
function checkWorkloadLabels({ workloads }: ClusterFacts): readonly Finding[] {
  return itemsOf(workloads).flatMap((known): readonly Finding[] => {
    const { workload, stored } = known;
    const [label] = [stored, stored.spec?.jobTemplate ?? {}].flatMap(
      (each) => labelsOf(each).get(POLICY_LABEL) ?? [],
    );
    if (label === undefined || workload.policyName !== undefined || isSpentJob(known)) return [];
    const message = `The label ${POLICY_LABEL} is on the workload itself, where it has no effect. Set the label on the pod template.`;
    const cause =
      workload.ref.kind === 'Job'
        ? {
            message: `${message} The template of a Job cannot be changed, so recreate the Job.`,
            repair: kubectl`get ${workloadOperand(workload.ref)} -n ${workload.namespace} -o yaml`,
          }
        : adviseOnBinding(message, workload, label);
    return [{ check: 'misplaced-labels', severity: 'error', subject: workload.title, ...cause }];
  });
}

/** Reports policies with fields that a commit to git cannot remove, because another field manager owns them. */
function checkSecondOwners({ policyObjects, clusterPolicies }: ClusterFacts): readonly Finding[] {
  return [...itemsOf(policyObjects), ...itemsOf(clusterPolicies)].flatMap((policy): readonly Finding[] => {
    const held = findHeldFields(policy);
    if (held === undefined) return [];

    const cause = { message: describeHeldFields(held), repair: toHandoverCommand(policy) };
    return [{ check: 'second-owners', severity: 'warning', subject: subjectOf(policy), ...cause }];
  });
}

/**
 * Reports three problems of policies:
 * - No pod or workload uses the policy.
 * - The policy should apply to a whole namespace, but another policy already has that role.
 * - The policy is in protect mode, but its workload no longer has the policy label.
 */
function checkPolicies(facts: ClusterFacts): readonly Finding[] {
  const { policies, pods, workloads } = facts;
  const used = pods.ok && workloads.ok ? namedPolicies(pods.value, workloads.value) : undefined;
  return itemsOf(policies).flatMap((policy): readonly Finding[] => {
    const { metadata, spec, status } = policy;
    const findings: Finding[] = [];
    const superseded = status?.conditions.find(
      (each) => ['NamespaceDefault', 'AllPods'].includes(each.type) && each.status === 'False',
    );
    if (superseded) findings.push({ ...aboutPolicy(policy, superseded.message), severity: 'warning' });
    const lostProtection = findLostProtection(policy, facts);
    if (lostProtection !== undefined) return [...findings, lostProtection];
    const key = `${metadata.namespace}/${metadata.name}`;
    const bindsItself = spec.binding.autoBind || isImplicit(policy);
    if (used?.has(key) === false && !bindsItself) {
      const advice = adviseOnUnused(policy, itemsOf(workloads));
      findings.push({ check: 'unused-policies', severity: 'note', subject: subjectOf(policy), ...advice });
    }
    return findings;
  });
}

/**
 * Returns the advice for a policy that no pod uses. If the policy's workload exists and names no other policy, the
 * advice is to bind the workload, or to recreate it if it is a Job. Deleting the policy is suggested only if that
 * workload is not found in `workloads`.
 */
function adviseOnUnused(policy: WorkloadPolicy, workloads: readonly KnownWorkload[]): Cause {
  const { name, namespace } = policy.metadata;
  const message = 'No pod or workload uses the policy.';
  const target = policy.spec.binding.workload ?? workloadOfProposal(name);
  // `workloads` has no custom resources and no ReplicaSets, so it does not show whether such a workload still exists.
  // Therefore only name the workload, and suggest neither binding it nor deleting the policy.
  if (target !== undefined && (target.kind.includes('.') || target.kind === 'ReplicaSet'))
    return { message: `${message} The policy was written for ${target.kind} ${target.name}.` };
  const found = findIntended(policy, workloads)[0]?.workload;
  if (found === undefined)
    return {
      message: `${message} If you no longer need the policy, delete it:`,
      repair: kubectl`delete workloadpolicy ${name} -n ${namespace}`,
    };
  const { ref, policyName: other } = found;
  const workload = `${ref.kind} ${ref.name}`;
  if (other) return { message: `${message} ${workload} uses the policy ${other} instead.` };
  if (ref.kind === 'Job')
    return { message: `${message} To use the policy, recreate ${workload} with the policy label.` };
  return adviseOnBinding(`${message} ${workload} is not bound to the policy yet.`, found, name);
}

function adviseOnBinding(problem: string, { ref, namespace, object }: Workload, policy: string): Cause {
  const workload = { operand: workloadOperand(ref), tool: object?.tool };
  const { command, inGit } = findBindingStep(workload, { name: policy, namespace });
  const message = inGit === undefined ? problem : `${problem} ${toSentence(inGit)}`;
  return { message, repair: command };
}

/**
 * Returns `namespace/name` of each policy that a pod or a pod template names. Templates count, because a CronJob or a
 * workload that is scaled to zero may have no pods.
 */
function namedPolicies(
  pods: readonly PodAndState[],
  workloads: readonly KnownWorkload[],
): ReadonlySet<string> {
  return new Set([
    ...pods.map(({ namespace, policyName }) => `${namespace}/${policyName}`),
    ...workloads.map(({ workload }) => `${workload.namespace}/${workload.policyName ?? ''}`),
  ]);
}

/** Reports the proposals that the controller failed to promote. */
function checkProposals({ proposals }: ClusterFacts): readonly Finding[] {
  return itemsOf(proposals).flatMap((proposal): readonly Finding[] => {
    const failed = activeCondition(proposal, PROMOTION_FAILED_CONDITION);
    if (failed === undefined) return [];
    const subject = `WorkloadPolicyProposal ${objectKey(proposal)}`;
    const message = `The controller could not promote this proposal to a policy: ${failed.message}`;
    const repair = kubectl`describe workloadpolicyproposal ${targetOf(proposal)}`;
    return [{ check: 'promotions', severity: 'error', subject, message, repair }];
  });
}

/**
 * Reports containers for which learning may have missed programs. These reports have the lowest severity, `note`,
 * because an incomplete proposal denies nothing.
 */
function checkLearning({ proposals, workloads }: ClusterFacts): readonly Finding[] {
  const podSpecs = new Map(
    itemsOf(workloads).map(({ stored }) => [
      stored.metadata.uid,
      (stored.spec?.jobTemplate ?? stored).spec?.template?.spec,
    ]),
  );
  return itemsOf(proposals).flatMap((object) => {
    const proposal = parseWorkloadPolicyProposal(object);
    if (!proposal.ok) return [];
    const { namespace, name, ownerReferences } = proposal.value.metadata;
    const subject = `WorkloadPolicyProposal ${namespace}/${name}`;
    const repair = plugin`proposal review ${name} -n ${namespace}`;
    return learningCoverage(proposal.value, podSpecs.get(ownerReferences[0]?.uid ?? '')).flatMap(
      (container): Finding[] => {
        const gaps = describeGaps(container);
        const message = `${describeCoverage(container)}: ${gaps.join('; ')}`;
        const note = { check: 'learning-gaps', severity: 'note', subject } as const;
        const findings: Finding[] = [];
        if (gaps.length > 0) findings.push({ ...note, message, repair });
        for (const gap of volumeGaps([container]))
          findings.push({ ...note, message: gap, repair: repair.with('--compare-draft') });
        return findings;
      },
    );
  });
}
