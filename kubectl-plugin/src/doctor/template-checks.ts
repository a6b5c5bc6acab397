// This file has two checks of `doctor` for problems that the state of a pod does not reveal:
// - A workload's pod template names a policy that does not exist.
// - A policy has `autoBind`, which adds the policy label to new pods, but some pods of its workload lack the label.
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { workloadOfProposal, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../base/command.ts';
import { activeCondition, isFinished, ownerOf, type Pod } from '../base/kube-types.ts';
import { findTool } from '../cluster/git-managers.ts';
import { findWorkloadOf } from '../cluster/pod-owners.ts';
import { templatePolicy } from '../cluster/workloads.ts';
import { counted } from '../output/named.ts';
import { StepRisks } from '../plans/steps/risks.ts';
import { restartOf } from '../model/restart.ts';
import { OPERATOR_LABEL_DANGER } from '../plans/steps/binding-step.ts';
import { toWorkloadObject } from '../model/workload-object.ts';
import { describeWorkloads } from '../model/workload-rows.ts';
import {
  type Cause,
  type ClusterFacts,
  type Finding,
  itemsOf,
  type KnownWorkload,
  type NewPodDenial,
} from './facts.ts';
import { EVERYTHING, readNamespace } from '../model/namespace-reader.ts';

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
  return itemsOf(facts.workloads).flatMap((workload): readonly Finding[] => {
    const { resource, object } = workload;
    const policy = templatePolicy(object, resource);
    const subject = `${resource.kind} ${objectKey(object)}`;
    if (!policy || existing.has(`${object.metadata.namespace ?? ''}/${policy}`)) return [];
    if (reported.has(`${subject} ${policy}`) || object.metadata.deletionTimestamp !== undefined) return [];
    if (resource.kind === 'Job' && !isActiveAndUnowned(object)) return [];
    return [{ check: 'missing-policies', severity: 'error', subject, ...adviseOnMissing(workload, policy) }];
  });
}

function adviseOnMissing({ resource, object }: KnownWorkload, policy: string): Cause {
  const { name, namespace = '' } = object.metadata;
  const problem = `The pod template names the missing policy ${quote(policy)}, so the workload's next pods will not start.`;
  const tool = findTool(object);
  if (tool !== undefined)
    return {
      message: `${problem} Because ${tool} manages the workload, add the policy in git, or remove the policy label there.`,
    };
  // `unbind` is not suggested for a Job, because its pod template cannot be changed.
  if (resource.kind === 'Job') return { message: `${problem} Create the policy.` };
  const repair = plugin`unbind ${resource.singular}/${name} -n ${namespace}`;
  return { message: `${problem} Create the policy, or remove the policy label with this command:`, repair };
}

export function isActiveAndUnowned(job: KubeObject): boolean {
  const isOver = ['Complete', 'Failed'].some((type) => activeCondition(job, type) !== undefined);
  return !isOver && ownerOf(job) === '';
}

/** Returns the workload that a policy binds through `autoBind`, also as a subject such as `Deployment shop/web`. */
export function findAutoBound({
  metadata: { name, namespace },
  spec: { binding },
}: WorkloadPolicy): { readonly target: WorkloadReference; readonly subject: string } | undefined {
  const target = binding.workload ?? workloadOfProposal(name);
  if (!binding.autoBind || target === undefined) return undefined;
  // The policy names a custom kind with its group, as in `Rollout.argoproj.io`, but a pod's owner kind has no group.
  return { target, subject: `${target.kind.replace(/\..*/, '')} ${namespace}/${target.name}` };
}

/**
 * Reports policies that have `autoBind`, but do not apply to all pods of their workload. `autoBind` adds the policy
 * label only when a pod is created, so a pod that is older than the policy, for example, lacks the label.
 */
export function checkAutoBinding(facts: ClusterFacts): readonly Finding[] {
  const unlabelled = groupRunningPods(itemsOf(facts.unlabelledPods), facts.owners);
  const labelled = groupRunningPods(itemsOf(facts.podObjects), facts.owners);
  const isUnavailable = itemsOf(facts.admissionPolicies).some(({ metadata }) =>
    metadata.name.endsWith(NO_AUTO_BIND),
  );
  return itemsOf(facts.policies).flatMap((policy): readonly Finding[] => {
    const bound = findAutoBound(policy);
    if (bound === undefined) return [];
    const { target, subject } = bound;
    const { name, namespace } = policy.metadata;
    const pods = unlabelled.get(subject);
    if (pods === undefined) return [];
    const base = { check: 'auto-bind', severity: 'error', subject } as const;
    const problem = `Policy ${quote(name)} has autoBind, but does not apply to ${counted(pods.length, 'pod')} of this workload, because the policy label is missing there.`;
    const found = itemsOf(facts.workloads).find(
      ({ resource, object }) => `${resource.kind} ${objectKey(object)}` === subject,
    );
    const object = found && toWorkloadObject(found.object, found.resource);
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
    const all = [...pods, ...(labelled.get(subject) ?? [])];
    const replacement = restartOf({ ref: target, namespace, object, pods: all }, pods);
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
  unlabelledPods: readonly Pod[],
  owners: ClusterFacts['owners'],
): Promise<ReadonlyMap<string, NewPodDenial>> {
  const unlabelled = groupRunningPods(unlabelledPods, owners);
  const incomplete = policies.filter((policy) => unlabelled.has(findAutoBound(policy)?.subject ?? ''));
  const denials = new Map<string, NewPodDenial>();
  for (const namespace of new Set(incomplete.map(({ metadata }) => metadata.namespace))) {
    const facts = await readNamespace(client, namespace, EVERYTHING);
    const workloads = describeWorkloads(facts);
    const risks = new StepRisks(facts, workloads, []);
    for (const workload of workloads.filter(({ intended }) => intended?.spec.binding.autoBind === true)) {
      const { row } = workload;
      const denial = risks.findInRestart(workload);
      if (denial !== undefined) denials.set(`${row.kind} ${namespace}/${row.name}`, { ...denial, row });
    }
  }
  return denials;
}

/** Groups the pods that have not ended and are not being deleted by their workload, such as `Deployment shop/web`. */
function groupRunningPods(pods: readonly Pod[], owners: ClusterFacts['owners']): ReadonlyMap<string, Pod[]> {
  const running = pods.filter((pod) => !isFinished(pod) && pod.metadata.deletionTimestamp === undefined);
  return Map.groupBy(running, (pod) => {
    const { kind, name } = findWorkloadOf(pod, owners);
    return `${kind} ${pod.metadata.namespace ?? ''}/${name}`;
  });
}
