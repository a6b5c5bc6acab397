// Finds the object to which a change of a policy's rules must be written. The copy of a cluster policy in a namespace
// cannot be edited, so a change for it becomes an exception of the cluster policy.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy, toTrialPolicy, WITHOUT_EXCEPTIONS } from '@runtime-enforcer/api/policy/cluster-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  requestedPausesOf,
  withRequestedPauses,
} from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Connection } from '../../cluster/connection.ts';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  ignoreForbidden,
  objectAt,
  type ObjectHandle,
  POLICIES,
  policyOf,
} from '../../cluster/objects.ts';
import { describePolicy } from '../../cluster/policy-lookup.ts';
import { namespacedExceptions } from '../../rules/policy-exceptions.ts';
import type { ExceptionHolder } from '../../model/exception-coverage.ts';
import type { ChangedPolicy } from './exception-notes.ts';
import { type PolicyChange, toSpecChange } from '../changes.ts';

export interface RuleSource {
  /** The WorkloadPolicy whose rules the user wants to change. */
  readonly target: ObjectHandle;
  readonly policy: WorkloadPolicy;
  /** The object to write to: `target` itself, or the cluster policy of which `target` is a copy. */
  readonly handle: ObjectHandle;
  /**
   * The policy or cluster policy that `handle` refers to, as it is stored now. If the user may not read the cluster
   * policy, this is the cluster policy's copy in the namespace.
   */
  readonly object: KubeObject;
  readonly part: 'enforced' | 'trial';
  readonly holder: ExceptionHolder;
}

export async function readRuleSource({ client }: Connection, stored: KubeObject): Promise<RuleSource> {
  const policy = policyOf(stored);
  const { name, namespace } = policy.metadata;
  const target = { ...objectAt({ client, namespace }, POLICIES, name), title: describePolicy(stored) };
  const manager = managerOf(policy);
  if (manager === undefined) {
    const holder = { kind: 'WorkloadPolicy', policy: name } as const;
    return { target, policy, handle: target, object: stored, part: 'enforced', holder };
  }
  const handle = objectAt({ client, namespace }, CLUSTER_POLICIES, manager);
  return {
    target,
    policy,
    handle,
    object: (await handle.find().catch(ignoreForbidden)) ?? stored,
    part: isTrial(policy) ? 'trial' : 'enforced',
    holder: { kind: 'ClusterWorkloadPolicy', policy: manager },
  };
}

/**
 * Returns the WorkloadPolicy that the nodes will load once `edited` has been written. If `edited` is a cluster policy,
 * the result is one of its copies.
 * @param reach chooses the copy. With `namespace`, it is the copy in the namespace of `policy`. With `all`, it is the
 *   copy that a namespace without exceptions of its own would get.
 */
export function toChangedPolicy(
  { policy, part }: RuleSource,
  edited: KubeObject,
  reach: 'namespace' | 'all',
): ChangedPolicy {
  if (edited.metadata.namespace !== undefined) {
    const own = policyOf(edited);
    return { policy: own, exceptions: namespacedExceptions(own) };
  }
  const source = clusterPolicyOf(edited);
  const namespace = reach === 'all' ? WITHOUT_EXCEPTIONS : policy.metadata.namespace;
  const { spec } =
    (part === 'trial' ? toTrialPolicy(source, namespace) : undefined) ?? toPolicyCopy(source, namespace);
  const all = part === 'trial' ? (source.spec.trial?.exceptions ?? []) : source.spec.exceptions;
  const pauses = reach === 'all' ? [] : requestedPausesOf(policy);
  return {
    policy: { metadata: policy.metadata, spec: withRequestedPauses(spec, pauses) },
    exceptions: [
      ...all.filter((each) => (each.namespace ?? namespace) === namespace),
      ...pauses.map((each) => ({ namespace, ...each })),
    ],
  };
}

/** Returns what a write of `edited` changes in the namespace of the source's policy. */
export function toSourceChange(source: RuleSource, edited: KubeObject): PolicyChange {
  const change = toSpecChange(source.policy, toChangedPolicy(source, edited, 'namespace').policy.spec);
  if (edited.metadata.namespace !== undefined) return change;
  return { ...change, cluster: { before: clusterPolicyOf(source.object), after: clusterPolicyOf(edited) } };
}
