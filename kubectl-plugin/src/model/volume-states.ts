// Finds out which violations concern a file on a writable volume, which the container may have written. The kernel
// reports where a file comes from only if the policy checks that, and a plain allow-list does not. So the pod's spec
// has to tell.
import { recordsOf } from '../evidence/links.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mountOf } from './pod-volumes.ts';
import { ClusterReader } from '../cluster/cluster-reader.ts';
import type { Namespace } from './namespace.ts';
import { PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';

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
  if ([...records, ...policies.flatMap(recordsOf)].every(({ fileState }) => fileState !== undefined))
    return violations;
  const namespace = await readNamespace(new ClusterReader(client), name, PODS_AND_OBJECTS);
  return {
    records: records.map((record) => markRecord(namespace, record)),
    policies: policies.map((policy) => markVolumes(namespace, policy)),
  };
}

/** Returns the policy with `fileState: Volume` in those of its violations whose file is on a writable volume. */
export function markVolumes(namespace: Namespace, { status, ...policy }: WorkloadPolicy): WorkloadPolicy {
  if (status === undefined) return policy;
  const violations = status.violations.map((record) => markRecord(namespace, record));
  const acknowledgedViolations = status.acknowledgedViolations.map((each) => ({
    ...each,
    violation: markRecord(namespace, each.violation),
  }));
  return { ...policy, status: { ...status, violations, acknowledgedViolations } };
}

function markRecord(namespace: Namespace, record: ViolationRecord): ViolationRecord {
  if (record.fileState !== undefined) return record;
  const pod =
    namespace.pods?.find(({ metadata }) => metadata.name === record.podName) ??
    namespace.workloadOfRecord(record).podsOrTemplate[0];
  const mount = mountOf(pod?.spec, record.containerName, record.executablePath);
  return mount?.isReadOnly === false ? { ...record, fileState: 'Volume' } : record;
}
