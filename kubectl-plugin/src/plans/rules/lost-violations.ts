// The violations that a change deletes. A status loses a violation when the rules allow it, and all of them with its
// policy. They can be the only evidence of an attack, so a plan lists them before it writes.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { toManagedPolicy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { recordsOf } from '@runtime-enforcer/api/policy/links';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { causeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { isAllowedNow } from '@runtime-enforcer/api/status/violations/violation-status';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { Note } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { formatArguments } from '../../output/shell-word.ts';

export interface LostViolation {
  readonly namespace: string;
  readonly record: ViolationRecord;
}

/** @param next the spec after the change; undefined if the policy is deleted */
export function findLost(policy: WorkloadPolicy, next: WorkloadPolicySpec | undefined): LostViolation[] {
  const { metadata, status } = policy;
  const isAllowed = (record: ViolationRecord) => next && isAllowedNow(record, next, clusterNowMs());
  const records = next === undefined ? recordsOf(policy) : (status?.violations.filter(isAllowed) ?? []);
  return records.map((record) => ({ namespace: metadata.namespace, record }));
}

/**
 * {@link findLost} for the managed policies of a cluster policy.
 * @param next the cluster policy that a namespace has after the change, if any
 */
export function findLostCopies(
  policies: readonly WorkloadPolicy[],
  name: string,
  next: (namespace: string) => ClusterWorkloadPolicy | undefined,
): LostViolation[] {
  return policies
    .filter((policy) => managerOf(policy) === name)
    .flatMap((policy) => {
      const { namespace } = policy.metadata;
      const source = next(namespace);
      const copy = source && (isTrial(policy) ? toTrialPolicy : toManagedPolicy)(source, namespace);
      return findLost(policy, copy?.spec);
    });
}

/** The deleted records that can be evidence, without the texts that the change lists. */
export function findEvidence(lost: readonly LostViolation[], next: WorkloadPolicySpec): LostViolation[] {
  const isListedText = ({ record: { arguments: text, ...withoutText } }: LostViolation) =>
    text !== undefined && !isAllowedNow(withoutText, next, clusterNowMs());
  return lost.filter((each) => isSuspect(each) && !isListedText(each));
}

/** Whether the record shows a dropped program, or a shell that the application started. */
function isSuspect({ record }: LostViolation): boolean {
  const cause = causeOf(record);
  return cause === 'droppedProgram' || cause === 'applicationShell';
}

/** One warning, or none. Dropped programs and shells of an application come first. */
export function describeLost(lost: readonly LostViolation[]): Note[] {
  if (lost.length === 0) return [];
  const suspects = lost.filter(isSuspect);
  const sorted = [...suspects, ...lost.filter((each) => !isSuspect(each))];
  const details = sorted.map(describeViolation);
  return [
    {
      warning: `this deletes the records of ${counted(lost.length, 'violation')}:`,
      details: details.map((line) => ({ verbatim: `  ${line}` })),
    },
  ];
}

function describeViolation({ namespace, record }: LostViolation): string {
  const { executablePath, podName, occurrences, lastObservedTimestamp } = record;
  const words = record.arguments === undefined ? '' : ` (${formatArguments(record)})`;
  const times = `${counted(occurrences, 'time')} until ${lastObservedTimestamp}`;
  return `${executablePath || 'further programs'}${words} in pod ${namespace}/${podName}, ${times}`;
}
