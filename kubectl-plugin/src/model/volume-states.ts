import { recordsOf } from '../evidence/links.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mountOf } from './pod-volumes.ts';
import { ClusterReader } from '../cluster/cluster-reader.ts';
import { PODS_AND_OBJECTS, readNamespace } from './namespace-reader.ts';

interface SelectedViolations {
  readonly records: readonly ViolationRecord[];
  /** The policies of the namespace, whose violations show which files have started the programs in `records`. */
  readonly policies: readonly WorkloadPolicy[];
}

/**
 * Marks the violations whose file is on a writable volume, according to the pod's spec. The kernel reports where a file
 * comes from only if the policy checks that, which a plain allow-list does not.
 */
export async function withVolumeStates(
  client: ApiClient,
  namespace: string,
  violations: SelectedViolations,
): Promise<SelectedViolations> {
  const { records, policies } = violations;
  if ([...records, ...policies.flatMap(recordsOf)].every(({ fileState }) => fileState !== undefined))
    return violations;
  const listed = await readNamespace(new ClusterReader(client), namespace, PODS_AND_OBJECTS);
  const pods = new Map(listed.pods?.map((pod) => [pod.metadata.name, pod]));
  function mark(record: ViolationRecord): ViolationRecord {
    const pod = pods.get(record.podName) ?? listed.workloadOfRecord(record).podsOrTemplate[0];
    const mount = mountOf(pod?.spec, record.containerName, record.executablePath);
    return mount?.isReadOnly === false ? { fileState: 'Volume', ...record } : record;
  }
  function markPolicy({ status, ...policy }: WorkloadPolicy): WorkloadPolicy {
    if (status === undefined) return policy;
    const acknowledgedViolations = status.acknowledgedViolations.map((each) => ({
      ...each,
      violation: mark(each.violation),
    }));
    return {
      ...policy,
      status: { ...status, violations: status.violations.map(mark), acknowledgedViolations },
    };
  }
  return { records: records.map(mark), policies: policies.map(markPolicy) };
}
