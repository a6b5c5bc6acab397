import { recordsOf } from '../evidence/links.ts';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { mountOf } from './pod-volumes.ts';
import { groupByWorkload, listWorkloads } from './workload-pods.ts';
import { workloadOfViolation } from './workload-rows.ts';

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
  const listed = (await listWorkloads(client, namespace)).of(namespace);
  const unfinished = groupByWorkload(listed);
  // `groupByWorkload` leaves out finished pods and Jobs, whose violations are still listed.
  const pods = new Map(listed.pods?.map((pod) => [pod.metadata.name, pod]));
  const templates = new Map(listed.workloads.map(({ key, template }) => [key, template]));
  function mark(record: ViolationRecord): ViolationRecord {
    const workload = workloadOfViolation(record);
    const pod = pods.get(record.podName) ?? unfinished.get(workload)?.pods[0] ?? templates.get(workload);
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
