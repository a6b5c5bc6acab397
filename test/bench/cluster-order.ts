import type { CertifiedKey } from '@runtime-enforcer/certs/authority';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import type { Storm } from './violation-storm.ts';

/** What the cluster benchmark and the process of its agents share. */

/** Each has a namespace, a policy, and a copy of the cluster policy. */
export const TENANTS = 1_000;
export const POLICY = 'app';
export const DAEMON_SETS: Resource = { group: 'apps', version: 'v1', plural: 'daemonsets' };
const TENANTS_PER_NODE = 20;
/** The tenants whose pods cause violations. */
export const VIOLATING_TENANTS = TENANTS / 10;

/** The process answers each with its traffic. */
export type ClusterOrder =
  | {
      readonly kind: 'create';
      readonly authority: CertifiedKey;
      readonly kubeconfig: string;
      readonly port: number;
      readonly indexes: readonly number[];
    }
  | { readonly kind: 'replace'; readonly index: number; readonly version: 'current' | 'baseline' }
  | { readonly kind: 'firstPod'; readonly index: number }
  | ({ readonly kind: 'storm' } & Storm)
  | { readonly kind: 'count' };

/** Between the agents and the API server so far. The bytes are those that the agents received, without TLS. */
export interface Traffic {
  readonly requests: number;
  readonly bytes: number;
  /** The pods that were the first of their namespace on a node, and those of them whose policies came too late. */
  readonly firstPods: number;
  readonly refusedPods: number;
}

export function namespaceOf(tenant: number): string {
  return `tenant-${tenant}`;
}

/** The tenants with pods on a node. The first one causes violations. */
export function tenantsOf(node: number): number[] {
  const others = Array.from({ length: TENANTS_PER_NODE - 1 }, (_, index) => node * TENANTS_PER_NODE + index);
  return [
    node % VIOLATING_TENANTS,
    ...others.map((each) => VIOLATING_TENANTS + (each % (TENANTS - VIOLATING_TENANTS))),
  ];
}
