import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { withExecutables } from '@runtime-enforcer/api/resources/container-rules';
import { dangerOf } from '@runtime-enforcer/api/learning/dangerous-executables';
import { parseExecutablePath, type ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { describeRemedy } from '@runtime-enforcer/api/policy/remedy';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import { isHostFile, mergeViolation, type ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationGroup } from './protocol.ts';

/** Merges the active violations of a policy that differ only in their pod. */
export function groupViolations(policy: WorkloadPolicy): readonly ViolationGroup[] {
  const { namespace, name } = policy.metadata;
  const groups = Map.groupBy(policy.status?.violations ?? [], (each) =>
    JSON.stringify([
      namespace,
      name,
      workloadOf(each),
      each.containerName,
      each.executablePath,
      each.action,
      each.reason,
    ]),
  );
  return Array.from(groups, ([key, records]): ViolationGroup => {
    const merged = records.reduce((known, repeat) => mergeViolation(known, repeat));
    const container = merged.containerName;
    const parsed = parseExecutablePath(merged.executablePath);
    const path = parsed.ok ? parsed.value : undefined;
    const distinct = (field: 'parentName' | 'podName' | 'image') =>
      [...new Set(records.flatMap((each) => each[field] ?? []))].sort();
    return {
      key,
      policy: { namespace, name },
      workload: workloadOf(merged),
      container,
      executable: merged.executablePath || 'further executables',
      action: merged.action,
      reason: merged.reason ?? 'Unlisted',
      advice: describeRemedy(merged, policy.spec),
      danger: dangerOf(merged.executablePath)?.why,
      ids: records.map(({ id }) => id),
      occurrences: merged.occurrences,
      firstSeen: merged.firstObservedTimestamp,
      lastSeen: merged.lastObservedTimestamp,
      parents: distinct('parentName'),
      pods: distinct('podName'),
      images: distinct('image'),
      allow: {
        kind: 'allow',
        namespace,
        name,
        container,
        executable: path ?? '',
        addContainer: rulesOf(policy.spec, container) === undefined,
      },
      notAllowable: whyNotAllowable(policy, merged, path),
    };
  });
}

function workloadOf({ workloadKind, workloadName, podName }: ViolationRecord): string {
  return workloadKind && workloadName ? `${workloadKind}/${workloadName}` : `Pod/${podName}`;
}

function whyNotAllowable(
  { spec }: WorkloadPolicy,
  record: ViolationRecord,
  path: ExecutablePath | undefined,
): string | undefined {
  if (decideRecorded(spec, record).outcome !== 'violation') return 'The policy allows it now.';
  const listed = withExecutables(rulesOf(spec, record.containerName), {
    allowed: path === undefined ? [] : [path],
  });
  const rulesByContainer = new Map([[record.containerName, listed]]);
  if (decideRecorded({ ...spec, rulesByContainer }, record).outcome !== 'violation') return undefined;
  if (isHostFile(record)) return 'It is a host file. Only policy allow --foreign-root allows it.';
  return 'Listing its path would not allow it.';
}
