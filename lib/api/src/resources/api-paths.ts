import {
  CLUSTER_WORKLOAD_POLICY_PLURAL,
  GROUP,
  VERSION,
  WORKLOAD_POLICY_PLURAL,
  WORKLOAD_POLICY_PROPOSAL_PLURAL,
} from './api-names.ts';

/** The group, version and plural of the product's three resources, from which their API paths are built. */
export const WORKLOAD_POLICIES = { group: GROUP, version: VERSION, plural: WORKLOAD_POLICY_PLURAL } as const;
export const WORKLOAD_POLICY_PROPOSALS = {
  group: GROUP,
  version: VERSION,
  plural: WORKLOAD_POLICY_PROPOSAL_PLURAL,
} as const;
export const CLUSTER_WORKLOAD_POLICIES = {
  group: GROUP,
  version: VERSION,
  plural: CLUSTER_WORKLOAD_POLICY_PLURAL,
} as const;
