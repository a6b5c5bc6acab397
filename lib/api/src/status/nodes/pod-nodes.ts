// `status.podNodes`: the nodes on which the controller has seen pods of a policy.
//
// A status names only the nodes that have an issue or cannot have an agent. A user who may not list the agents would take
// every other node for ready, also a new one that the controller has not seen. This field separates the two cases.
// Only a cluster with such nodes gets the field.
// It is Base64 of the sorted hashes of the node names, each as a varint of the difference to the previous one.

import { MAX_POD_NODES } from '../../resources/limits.ts';
import type { WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { readVarint, toVarint } from '../violations/varint.ts';
import { hashOf } from '../violations/violation-cursors.ts';

/** Nodes above the limit are left out, so their pods are not confirmed. */
export function toPodNodes(nodeNames: Iterable<string>): string {
  const hashes = [...new Set(Array.from(nodeNames, hashOf))].sort((one, other) => one - other);
  const bytes: number[] = [];
  let previous = 0;
  for (const hash of hashes.slice(0, MAX_POD_NODES)) {
    bytes.push(...toVarint(hash - previous));
    previous = hash;
  }
  return Buffer.from(bytes).toString('base64');
}

/**
 * Whether the status was written before a pod of the policy came to the node. False without the field. With 5,000 nodes
 * in the field, it is also false for one in 3,000 others.
 */
export function predatesPodsOn(status: WorkloadPolicyStatus | undefined, nodeName: string): boolean {
  if (status?.podNodes === undefined) return false;
  const wanted = hashOf(nodeName);
  const bytes = Buffer.from(status.podNodes, 'base64');
  let hash = 0;
  for (let next = readVarint(bytes, 0); next !== undefined; next = readVarint(bytes, next.end)) {
    hash += next.value;
    if (hash === wanted) return false;
  }
  return true;
}
