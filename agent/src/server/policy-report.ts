// The states of the node's policies, as the agent reports them.
//
// Whether a policy is the namespace's default, or applies to all pods, is not stored in the kernel's
// allow-lists. For a client that sets `with_roles`, the digest of such a policy also covers these roles
// (`digestWithRoles`). Other clients, and `ListPoliciesStatus`, get the digest of the rules alone. An agent
// that honours the field reports the feature `roles`. It reports a change only after it has rebound the
// running containers (`agent/src/cluster/confirmed-policies.ts`).
//
// An agent with the feature `owners` names a pod's workload by its owners. The controller does not count an
// agent without it as ready for a policy with an exception for a custom kind. While an agent cannot read a
// pod, it reports a digest of zeros for the policies of that namespace that have exceptions for workloads or
// images.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ReportedPolicy } from '@runtime-enforcer/rpc/reported';
import { MAX_MESSAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { PolicyState } from '../policies/policy-state.ts';

/** Converts the state of a policy for the controller. */
export function toReportedPolicy({
  state,
  mode,
  message,
  digest,
  paths,
  revision,
}: PolicyState): ReportedPolicy {
  const policy: Writable<ReportedPolicy> = {
    state: state === 'failed' ? 'error' : state,
    mode,
    message: (message ?? '').slice(0, MAX_MESSAGE_CHARACTERS),
    digest,
    paths,
  };
  if (revision !== undefined) policy.revision = revision;
  return policy;
}

export function isSameState(one: PolicyState | undefined, other: PolicyState | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return (
    one.state === other.state &&
    one.mode === other.mode &&
    one.message === other.message &&
    one.digest === other.digest &&
    one.revision === other.revision &&
    one.paths === other.paths
  );
}
