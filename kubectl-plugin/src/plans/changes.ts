// What a plan changes, as data. `applyPlan` hands these values to the review in checks/, so the same change gets the same
// warnings and the same refusal from every command.
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { toUpdatedSpec } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Namespace } from '../model/namespace.ts';
import type { Advice, HarmKind } from './refusal.ts';

export interface Changes {
  /** Reads the workloads that the changes affect. */
  readonly reader: ApiClient;
  readonly policies?: readonly PolicyChange[];
  readonly bindings?: readonly BindingChange[];
  /** The namespaces that the planner has read with `EVERYTHING`. The review does not read them again. */
  readonly namespaces?: readonly Namespace[];
  /** The incomplete violations about which the plan's own preview warns. The review does not warn of them again. */
  readonly explained?: ReadonlySet<object>;
  /** Set if the plan starts or ends a monitor mode that has an end time. The review then only warns. */
  readonly isPause?: boolean;
  /** Returns advice that fits the command better than the general advice of a refusal. */
  readonly advise?: (harm: HarmKind, namespaces: readonly string[]) => Advice | undefined;
  /** A refusal for this harm also fails a dry run, which otherwise only reports a refusal. */
  readonly failsPreview?: HarmKind | undefined;
}

/** A WorkloadPolicy before and after a write. A change of a cluster policy is declared as one such value for each copy. */
export interface PolicyChange {
  /** Undefined if the policy is created. */
  readonly before: WorkloadPolicy | undefined;
  readonly after: WorkloadPolicy;
  /** The cluster policy of which this policy is a copy. */
  readonly cluster?: ClusterChange | undefined;
  /** The proposal from which the policy is created. */
  readonly proposal?: WorkloadPolicyProposal;
  /** Set if the change only removes these paths, which no image of the workloads contains. */
  readonly absentFiles?: readonly { readonly containerName: string; readonly executablePath: string }[];
}

export interface ClusterChange {
  readonly before: ClusterWorkloadPolicy | undefined;
  readonly after: ClusterWorkloadPolicy;
}

/** A change of the policy label that a workload's new pods get. `policy` is undefined if the label is removed. */
export interface BindingChange {
  readonly namespace: string;
  readonly workload: WorkloadReference;
  readonly policy: string | undefined;
}

export function toSpecChange(before: WorkloadPolicy, spec: WorkloadPolicySpec): PolicyChange {
  return { before, after: { ...before, spec } };
}

/** Returns the changes of a cluster policy's copies. The copies for a trial are left out, because a trial denies nothing. */
export function listCopyChanges(copies: readonly WorkloadPolicy[], cluster: ClusterChange): PolicyChange[] {
  return copies
    .filter((copy) => !isTrial(copy))
    .map((copy) => ({ ...toSpecChange(copy, toUpdatedSpec(copy, cluster.after)), cluster }));
}
