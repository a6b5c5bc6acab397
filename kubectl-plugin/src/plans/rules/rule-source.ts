// Where a change of a policy's rules is written. A managed policy changes through the exceptions of its cluster policy.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import {
  toManagedPolicy,
  toTrialPolicy,
  WITHOUT_EXCEPTIONS,
} from '@runtime-enforcer/api/policy/cluster-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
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
import { placedExceptions } from '../../rules/policy-exceptions.ts';
import type { ExceptionHolder } from '../../views/exception-coverage.ts';
import type { ChangedPolicy } from './exception-notes.ts';

export interface RuleSource {
  /** The WorkloadPolicy. */
  readonly target: ObjectHandle;
  readonly policy: WorkloadPolicy;
  /** The object to change: `target`, or its cluster policy. */
  readonly handle: ObjectHandle;
  /** Its current state. For a user who may not read the cluster policy, the managed policy stands in. */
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
 * What nodes will load once the source is `edited`.
 * @param reach `all`: in a namespace that has no exceptions of its own
 */
export function toChangedPolicy(
  { policy, part }: RuleSource,
  edited: KubeObject,
  reach: 'namespace' | 'all',
): ChangedPolicy {
  if (edited.metadata.namespace !== undefined) {
    const own = policyOf(edited);
    return { policy: own, exceptions: placedExceptions(own) };
  }
  const source = clusterPolicyOf(edited);
  const namespace = reach === 'all' ? WITHOUT_EXCEPTIONS : policy.metadata.namespace;
  const { spec } =
    (part === 'trial' ? toTrialPolicy(source, namespace) : undefined) ?? toManagedPolicy(source, namespace);
  const all = part === 'trial' ? (source.spec.trial?.exceptions ?? []) : source.spec.exceptions;
  return {
    policy: { metadata: policy.metadata, spec },
    exceptions: all.filter((each) => (each.namespace ?? namespace) === namespace),
  };
}
