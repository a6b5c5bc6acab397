// This file has two checks of `doctor` for problems that the state of a pod does not reveal:
// - A workload's pod template names a policy that does not exist.
// - A policy has `autoBind`, which adds the policy label to new pods, but some pods of its workload lack the label.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadOfProposal } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { plugin } from '../base/command.ts';
import { activeCondition, ownerOf, type Pod } from '../base/kube-types.ts';
import { isTerminating } from '../cluster/components.ts';
import { counted } from '../output/named.ts';
import { StepRisks } from '../plans/steps/risks.ts';
import { restartOf } from '../model/restart.ts';
import { OPERATOR_LABEL_DANGER } from '../plans/steps/binding-step.ts';
import { describeWorkloads } from '../model/workload-rows.ts';
import {
  type Cause,
  type ClusterFacts,
  type Finding,
  hasPolicyLabel,
  itemsOf,
  type KnownWorkload,
  type NewPodDenial,
} from './facts.ts';
import { EVERYTHING, type Namespaces, readNamespace } from '../model/namespace-reader.ts';
import type { Workload } from '../model/workload.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';

/**
 * The end of the name of a ValidatingAdmissionPolicy that the chart installs only if `autoBind` is unsupported or
 * turned off. `doctor` looks for that object to find out whether `autoBind` can work in this cluster.
 */
const NO_AUTO_BIND = '-no-auto-bind';

/** Reports pod templates that name a missing policy, unless `checkPods` already reports pods of that workload. */
export function checkTemplatePolicies(facts: ClusterFacts): readonly Finding[] {
  if (!facts.policies.ok) return [];
  const existing = new Set<string>([
    ...facts.policies.value.map(({ metadata }) => toPolicyKey(metadata)),
    ...facts.unreadablePolicies.keys(),
  ]);
  const reported = new Set(
    itemsOf(facts.pods)
      .filter(({ enforcement }) => enforcement.state === 'notEnforced')
      .map((pod) => `${pod.workloadKind} ${pod.namespace}/${pod.workloadName} ${pod.policyName}`),
  );
  return itemsOf(facts.workloads)
    .filter(hasLiveTemplate)
    .flatMap(({ workload }): readonly Finding[] => {
      const { title, namespace, policyName: policy } = workload;
      if (!policy || existing.has(`${namespace}/${policy}`) || reported.has(`${title} ${policy}`)) return [];
      return [
        {
          check: 'missing-policies',
          severity: 'error',
          subject: title,
          ...adviseOnMissing(workload, policy),
        },
      ];
    });
}

function adviseOnMissing({ ref, namespace, object }: Workload, policy: string): Cause {
  const problem = `The pod template names the missing policy ${quote(policy)}, so the workload's next pods will not start.`;
  const tool = object?.tool;
  if (tool !== undefined)
    return {
      message: `${problem} Because ${tool} manages the workload, add the policy in git, or remove the policy label there.`,
    };
  // `unbind` is not suggested for a Job, because its pod template cannot be changed.
  if (ref.kind === 'Job') return { message: `${problem} Create the policy.` };
  const repair = plugin`unbind ${workloadOperand(ref)} -n ${namespace}`;
  return { message: `${problem} Create the policy, or remove the policy label with this command:`, repair };
}

/** Whether a workload is a Job that has finished, or that is reported as its owner, such as a CronJob. */
export function isSpentJob({ workload, stored }: KnownWorkload): boolean {
  const isOver = ['Complete', 'Failed'].some((type) => activeCondition(stored, type) !== undefined);
  return workload.ref.kind === 'Job' && (isOver || ownerOf(stored) !== '');
}

/** Whether a mistake in the workload's pod template is worth reporting, because further pods can be made from it. */
export function hasLiveTemplate(known: KnownWorkload): boolean {
  return !isSpentJob(known) && !isTerminating(known.stored);
}

/** Returns the workload that a policy binds through `autoBind`. */
export function findAutoBound(
  { metadata, spec: { binding } }: WorkloadPolicy,
  { of }: Namespaces,
): Workload | undefined {
  const target = binding.workload ?? workloadOfProposal(metadata.name);
  if (!binding.autoBind || target === undefined) return undefined;
  // The policy names a custom kind with its group, as in `Rollout.argoproj.io`, but a pod's owner kind has no group.
  return of(metadata.namespace).workload({ ...target, kind: target.kind.replace(/\..*/, '') });
}

/**
 * Reports policies that have `autoBind`, but do not apply to all pods of their workload. `autoBind` adds the policy
 * label only when a pod is created, so a pod that is older than the policy, for example, lacks the label.
 */
export function checkAutoBinding(facts: ClusterFacts): readonly Finding[] {
  const isUnavailable = itemsOf(facts.admissionPolicies).some(({ metadata }) =>
    metadata.name.endsWith(NO_AUTO_BIND),
  );
  return itemsOf(facts.policies).flatMap((policy): readonly Finding[] => {
    const workload = findAutoBound(policy, facts.namespaces);
    const pods = listMissedPods(workload);
    if (workload === undefined || pods.length === 0) return [];
    const { title: subject, object } = workload;
    const { name, namespace } = policy.metadata;
    const base = { check: 'auto-bind', severity: 'error', subject } as const;
    const problem = `Policy ${quote(name)} has autoBind, but does not apply to ${counted(pods.length, 'pod')} of this workload, because the policy label is missing there.`;

    if (isUnavailable && (object === undefined || object.keeper !== undefined)) {
      const remedy = `The chart is installed without automatic binding. If a Kubernetes operator creates these pods, do not set the policy label through the operator while the pods run. ${OPERATOR_LABEL_DANGER} Use a policy that needs no label instead.`;
      return [
        {
          ...base,
          message: `${problem} ${remedy}`,
          repair: plugin`protect namespace ${namespace}`,
        },
      ];
    }
    if (isUnavailable) {
      const remedy = `The chart is installed without automatic binding, so set the label ${POLICY_LABEL}=${name} in the pod template.`;
      return [{ ...base, message: `${problem} ${remedy}` }];
    }
    const replacement = restartOf(workload, pods);
    if (replacement === undefined)
      return [{ ...base, message: `${problem} The workload's next pod will get the label.` }];
    const reason = `${problem} Only new pods get the policy label`;
    const denials = facts.newPodDenials;
    if (denials?.ok === false) {
      const message = `${reason}, but the plugin could not check what would be denied in a new pod (${denials.why}). To check that again:`;
      return [{ ...base, message, repair: plugin`workloads -o wide -n ${namespace}` }];
    }
    return [{ ...base, message: reason, repair: { replacement, denial: denials?.value.get(subject) } }];
  });
}

/**
 * Finds the recorded execs that would be denied if the pods that `autoBind` has missed were replaced. It reads only the
 * namespaces with such pods, and checks the replacement as `workloads` does.
 */
export async function fetchNewPodDenials(
  client: ApiClient,
  policies: readonly WorkloadPolicy[],
  namespaces: Namespaces,
): Promise<ReadonlyMap<string, NewPodDenial>> {
  const incomplete = policies.filter(
    (policy) => listMissedPods(findAutoBound(policy, namespaces)).length > 0,
  );
  const denials = new Map<string, NewPodDenial>();
  for (const namespace of new Set(incomplete.map(({ metadata }) => metadata.namespace))) {
    const facts = await readNamespace(client, namespace, EVERYTHING);
    const workloads = describeWorkloads(facts);
    const risks = new StepRisks(facts, workloads);
    for (const workload of workloads.filter(({ intended }) => intended?.spec.binding.autoBind === true)) {
      const { row } = workload;
      const denial = risks.findInRestart(workload);
      if (denial !== undefined) denials.set(`${row.kind} ${namespace}/${row.name}`, { ...denial, row });
    }
  }
  return denials;
}

/** Returns the pods of a workload that lack the policy label, unless they have ended or are being deleted. */
function listMissedPods(workload: Workload | undefined): readonly Pod[] {
  return workload?.pods.filter((pod) => !hasPolicyLabel(pod) && !isTerminating(pod)) ?? [];
}
