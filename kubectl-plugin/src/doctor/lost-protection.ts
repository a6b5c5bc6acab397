// Finds a policy in protect mode whose workload no longer has the policy label. That happens, for example, when a
// Deployment is created again from a file without the label, or when `kubectl rollout undo` restores an older template.
//
// A workload also lacks the label after `promote` and before `bind`. Scripts run `doctor` at that point, and expect the
// exit code 0. So a workload that is older than its policy is reported only if the policy is known to have been in use.

import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import { builtInType } from '@runtime-enforcer/api/resources/workload-type';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listObjects } from '../cluster/objects.ts';
import { CONTROLLER_REVISIONS } from '../cluster/workloads.ts';
import { findBindingStep } from '../plans/steps/binding-step.ts';
import { type ClusterFacts, type Finding, findIntended, itemsOf, type KnownWorkload } from './facts.ts';
import { createdMsOf } from '../base/kube-types.ts';
import { isTerminating } from '../cluster/components.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';

/**
 * Lists the ReplicaSets and ControllerRevisions with a policy label, which show the earlier pod templates of workloads.
 * If no workload may have lost its protection, it sends no request and returns an empty list.
 */
export async function listLabelledRevisions(
  client: ApiClient,
  policies: readonly WorkloadPolicy[],
  workloads: readonly KnownWorkload[],
): Promise<KubeObject[]> {
  if (policies.every((policy) => findUnboundWorkload(policy, workloads) === undefined)) return [];
  const revisions: KubeObject[] = [];
  for (const resource of [builtInType('ReplicaSet'), CONTROLLER_REVISIONS]) {
    const listed = await listObjects(client, resource, undefined, POLICY_LABEL).catch(ignoreUnreadable);
    for (const revision of listed ?? []) revisions.push(revision);
  }
  return revisions;
}

/**
 * Returns a warning if the policy is in protect mode, and its workload has lost the label that binds it to the policy.
 * There is no warning if the workload's label now names another policy that is in protect mode.
 */
export function findLostProtection(policy: WorkloadPolicy, facts: ClusterFacts): Finding | undefined {
  const found = findUnboundWorkload(policy, itemsOf(facts.workloads));
  if (found === undefined) return undefined;
  const { name, namespace } = policy.metadata;
  const { ref, policyName, object } = found.workload;
  const other = itemsOf(facts.policies).find(
    ({ metadata }) => metadata.namespace === namespace && metadata.name === policyName,
  );
  if (other?.spec.mode === 'protect') return undefined;
  if (createdMsOf(found.stored) <= createdMsOf(policy) && !hasBeenUsed(policy, facts)) return undefined;

  const { command, inGit } = findBindingStep(
    { operand: workloadOperand(ref), tool: object?.tool },
    policy.metadata,
  );
  const problem = `The policy is in protect mode, but it denies nothing in ${ref.kind} ${ref.name}, because the pod template does not have the label ${POLICY_LABEL}=${name}.`;
  const remedy =
    inGit === undefined
      ? 'Otherwise bind the workload to the policy:'
      : `Otherwise restore the label: ${inGit}`;
  return {
    check: 'lost-protection',
    severity: 'warning',
    subject: `WorkloadPolicy ${namespace}/${name}`,
    message: `${problem} If that is intended, delete the policy or switch it to monitor mode. ${remedy}`,
    repair: command,
  };
}

/**
 * Finds a workload that may have lost its protection. Returns the workload for which `policy` was written, if the
 * policy is in protect mode and needs the policy label, and the workload will create pods that do not name the policy.
 * Otherwise returns undefined.
 */
function findUnboundWorkload(
  policy: WorkloadPolicy,
  workloads: readonly KnownWorkload[],
): KnownWorkload | undefined {
  const { metadata, spec } = policy;
  // A policy in monitor mode gives no protection that could be lost. A policy with `autoBind`, `allPods` or
  // `namespaceDefault` applies even if the pod template has no policy label.
  if (spec.mode !== 'protect' || spec.binding.autoBind || isImplicit(policy)) return undefined;
  if (metadata.deletionTimestamp !== undefined) return undefined;
  const candidates = findIntended(policy, workloads);
  if (candidates.some(({ workload }) => workload.policyName === metadata.name)) return undefined;
  return candidates.find(startsPods);
}

/**
 * Returns whether a workload will create further pods, so that a missing policy label is worth reporting. The answer
 * for a Job is always false, because a Job ends by itself and no label can be added to its pod template.
 */
function startsPods({ workload, stored }: KnownWorkload): boolean {
  if (workload.ref.kind === 'Job' || isTerminating(stored)) return false;
  return stored.spec?.replicas !== 0 && stored.spec?.suspend !== true;
}

/**
 * Returns whether the policy has had a violation, or is named by a ReplicaSet, ControllerRevision or Job that is not
 * older than the policy.
 */
function hasBeenUsed(policy: WorkloadPolicy, facts: ClusterFacts): boolean {
  const { name, namespace } = policy.metadata;
  if ((policy.status?.violationCount ?? 0) > 0) return true;
  const revisions = (facts.labelledRevisions ?? []).filter(
    ({ metadata }) => metadata.labels?.[POLICY_LABEL] === name,
  );
  const jobs = itemsOf(facts.workloads)
    .filter(({ workload }) => workload.ref.kind === 'Job' && workload.policyName === name)
    .map(({ stored }) => stored);
  return [...revisions, ...jobs].some(
    (object) => object.metadata.namespace === namespace && createdMsOf(object) >= createdMsOf(policy),
  );
}
