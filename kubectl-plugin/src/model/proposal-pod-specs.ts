import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { readNamespaces } from './namespace-reader.ts';
import { refOfProposal } from './namespace.ts';

/** Returns the pod spec of a proposal's workload, or undefined if that workload was not listed. */
export type PodSpecOf = (proposal: WorkloadPolicyProposal) => unknown;

/**
 * Lists the built-in workloads of one namespace, or of all if `namespace` is undefined. A command that handles many
 * proposals can then look up their pod specs without a request for each proposal.
 */
export async function listPodSpecs(client: ApiClient, namespace: string | undefined): Promise<PodSpecOf> {
  const { of } = await readNamespaces(client, namespace, { objects: 'optional' });
  return (proposal) => of(proposal.metadata.namespace).workload(refOfProposal(proposal)).template?.spec;
}
