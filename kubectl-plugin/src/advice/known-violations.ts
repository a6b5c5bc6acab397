// Looks up the violations that are related to an exec. A namespace can have thousands of violations, and the advice on
// each of them needs the related ones, so the violations are grouped once instead of being searched each time.
import { oncePerObject } from '../base/memoize.ts';
import { recordsOf } from '../evidence/links.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { toContainerKey, type WorkloadExec } from '@runtime-enforcer/api/advice/remedy';

type Records = readonly ViolationRecord[];

/** Returns the violations of the policies, including the acknowledged ones. */
export const listAllRecords = oncePerObject((policies: readonly WorkloadPolicy[]): Records =>
  policies.flatMap(recordsOf),
);

/** Returns the violations of the exec's container in all pods of its workload. */
export const listRecordsOfContainer = createLookup(toContainerKey);

/** Returns the violations of the exec's container in its own pod. */
export const listRecordsOfPod = createLookup(({ containerName, podName }) => `${containerName}\0${podName}`);

function createLookup(toKey: (exec: WorkloadExec) => string): (all: Records, exec: WorkloadExec) => Records {
  const groupsOf = oncePerObject((all: Records) => Map.groupBy(all, toKey));
  return (all, exec) => groupsOf(all).get(toKey(exec)) ?? [];
}
