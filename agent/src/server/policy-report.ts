// Converts the states of this node's policies into the form that the agent reports to the controller.
//
// Each state has a "digest", a hash of the policy's rules. That hash does not show the policy's "roles": whether it
// applies to pods through `binding.namespaceDefault` or `binding.allPods`. A client that sets `with_roles` gets a
// digest that covers the roles too (`digestWithRoles`). Other clients, and `ListPoliciesStatus`, get the digest of the
// rules alone.
//
// The agent reports two features that show the controller how far it can trust these states:
// - `roles`: the agent supports `with_roles`, and reports a change of a policy only after it has tried to bind the
//   running containers again (cluster/confirmed-policies.ts).
// - `owners`: the agent finds a pod's workload through owner references. If a policy has an exception for a custom
//   workload kind, the controller counts only such agents as ready.
//
// While an agent cannot read a pod from the API server, it cannot be sure which rules apply to that pod. It then
// reports a digest of zeros for those policies of the pod's namespace that depend on a pod's workload, images or init
// containers.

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
