// Finds out which violations concern a file on a writable volume, which the container may have written. The kernel
// reports where a file comes from only if the policy checks that, and a plain allow-list does not. So the pod's spec
// has to tell.
import { recordsOf } from '../evidence/links.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mountOf } from './pod-volumes.ts';
import { oncePerObject } from '../base/memoize.ts';
import { Namespace } from './namespace.ts';
import { listPodsByName, PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';

interface SelectedViolations {
  readonly records: readonly ViolationRecord[];
  /** The policies of the namespace, whose violations show which files have started the programs in `records`. */
  readonly policies: readonly WorkloadPolicy[];
}

/** Marks the violations whose file is on a writable volume. It reads the pods only if a violation lacks that fact. */
export async function withVolumeStates(
  client: ApiClient,
  name: string,
  violations: SelectedViolations,
): Promise<SelectedViolations> {
  const { records, policies } = violations;
  const unmarked = [...records, ...policies.flatMap(recordsOf)].filter(
    ({ fileState }) => fileState === undefined,
  );
  if (unmarked.length === 0) return violations;
  const pods = await listPodsByName(client, name);
  // The workloads are needed only for a violation whose pod no longer exists.
  const namespace = unmarked.every(({ podName }) => pods?.has(podName))
    ? new Namespace({ name, pods: pods && [...pods.values()] })
    : await readNamespace(client, name, PODS_AND_OBJECTS);
  if (!hasFileOnVolume(namespace, unmarked)) return violations;
  return {
    records: records.map((record) => markRecord(namespace, record)),
    policies: policies.map((policy) => markVolumes(namespace, policy)),
  };
}

/**
 * Returns the policy with `fileState: Volume` in those of its violations whose file is on a writable volume. If there
 * are none, it returns the same object, for which the slow analysis of the shell commands is remembered.
 */
export function markVolumes(namespace: Namespace, policy: WorkloadPolicy): WorkloadPolicy {
  const { status } = policy;
  if (status === undefined || !hasFileOnVolume(namespace, recordsOf(policy))) return policy;
  const violations = status.violations.map((record) => markRecord(namespace, record));
  const acknowledgedViolations = status.acknowledgedViolations.map((each) => ({
    ...each,
    violation: markRecord(namespace, each.violation),
  }));
  return { ...policy, status: { ...status, violations, acknowledgedViolations } };
}

function hasFileOnVolume(namespace: Namespace, records: readonly ViolationRecord[]): boolean {
  return records.some((record) => markRecord(namespace, record) !== record);
}

const podsByName = oncePerObject(
  ({ pods }: Namespace) => new Map(pods?.map((pod) => [pod.metadata.name, pod])),
);

function markRecord(namespace: Namespace, record: ViolationRecord): ViolationRecord {
  if (record.fileState !== undefined) return record;
  const pod =
    podsByName(namespace).get(record.podName) ?? namespace.workloadOfRecord(record).podsOrTemplate[0];
  const mount = mountOf(pod?.spec, record.containerName, record.executablePath);
  return mount?.isReadOnly === false ? { ...record, fileState: 'Volume' } : record;
}
