// The proposals of a sequence, and what users have deleted with them.

import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { PROPOSALS } from '../../../kubectl-plugin/src/cluster/objects.ts';
import type { MemoryCluster } from '../../harness/memory-cluster/cluster.ts';
import type { Application } from './applications.ts';

/** For `world.state`: the programs that a deleted proposal listed, and that only deleted pods have run. */
export function deletedPrograms(): Set<string> {
  return new Set();
}

export function readProposal(
  { api }: MemoryCluster,
  { namespace, name }: Application,
): WorkloadPolicyProposal | undefined {
  const object = api.get(objectPath({ resource: PROPOSALS, namespace, name: `deploy-${name}` }));
  if (object === undefined) return undefined;
  const parsed = parseWorkloadPolicyProposal(object);
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('; '));
  return parsed.value;
}
