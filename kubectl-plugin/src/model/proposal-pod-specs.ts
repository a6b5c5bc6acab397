import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { listWorkloadObjects } from './workload-pods.ts';
import { workloadKeyOf } from './workload-rows.ts';

/** Returns the pod spec of a proposal's workload, or undefined if that workload was not listed. */
export type PodSpecOf = (proposal: WorkloadPolicyProposal) => unknown;

/**
 * Lists the built-in workloads of one namespace, or of all if `namespace` is undefined. A command that handles many
 * proposals can then look up their pod specs without a request for each proposal.
 */
export async function listPodSpecs(client: ApiClient, namespace: string | undefined): Promise<PodSpecOf> {
  const podSpecs = new Map(
    (await listWorkloadObjects(client, namespace))
      .flatMap((each) => each ?? [])
      .map(({ key, template }) => [`${template.metadata.namespace ?? ''}/${key}`, template.spec]),
  );
  return (proposal) => podSpecs.get(`${proposal.metadata.namespace}/${workloadKeyOf(proposal)}`);
}
