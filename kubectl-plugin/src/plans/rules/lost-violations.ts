// Finds the violations that a change will delete. An active violation is deleted when the rules begin to allow it, and
// any violation is deleted with its policy. It can be the only evidence of an attack, so a command can warn first.
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { recordsOf } from '../../evidence/links.ts';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { ViolationItem } from '@runtime-enforcer/api/status/violations/violation-rows';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { causeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { isAllowedNow } from '@runtime-enforcer/api/status/violations/violation-status';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import type { Note } from '../../base/terminal.ts';
import { counted } from '../../output/named.ts';
import { formatArguments } from '../../base/shell-word.ts';

/**
 * Returns the violations of a policy that a change will delete.
 * @param next the policy's spec after the change, or undefined if the policy itself is deleted
 */
export function findLost(policy: WorkloadPolicy, next: WorkloadPolicySpec | undefined): ViolationItem[] {
  const { metadata, status } = policy;
  const isAllowed = (record: ViolationRecord) => next && isAllowedNow(record, next, clusterNowMs());
  const records = next === undefined ? recordsOf(policy) : (status?.violations.filter(isAllowed) ?? []);
  return records.map((record) => ({ namespace: metadata.namespace, record }));
}

/**
 * Returns the violations that a change will delete from the namespace copies of the cluster policy `name`.
 * @param next returns the cluster policy that applies in a namespace after the change, if any
 */
export function findLostCopies(
  policies: readonly WorkloadPolicy[],
  name: string,
  next: (namespace: string) => ClusterWorkloadPolicy | undefined,
): ViolationItem[] {
  return policies
    .filter((policy) => managerOf(policy) === name)
    .flatMap((policy) => {
      const { namespace } = policy.metadata;
      const source = next(namespace);
      const copy = source && (isTrial(policy) ? toTrialPolicy : toPolicyCopy)(source, namespace);
      return findLost(policy, copy?.spec);
    });
}

/**
 * Returns those of the violations about to be deleted (`lost`) that may be evidence of an attack. If the new spec
 * `next` allows a shell only because it lists that shell's recorded command, the violation is not returned.
 */
export function findEvidence(lost: readonly ViolationItem[], next: WorkloadPolicySpec): ViolationItem[] {
  const isListedText = ({ record: { arguments: text, ...withoutText } }: ViolationItem) =>
    text !== undefined && !isAllowedNow(withoutText, next, clusterNowMs());
  return lost.filter((each) => isSuspect(each) && !isListedText(each));
}

/**
 * Returns whether the violation is about a program that the container may have written, such as a file on a writable
 * volume, or about a shell that the application started.
 */
function isSuspect({ record }: ViolationItem): boolean {
  const cause = causeOf(record);
  return cause === 'droppedProgram' || cause === 'applicationShell';
}

/** Returns a warning that lists the violations to be deleted, if there are any. Possible attacks are listed first. */
export function describeLost(lost: readonly ViolationItem[]): Note[] {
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

function describeViolation({ namespace, record }: ViolationItem): string {
  const { executablePath, podName, occurrences, lastObservedTimestamp } = record;
  const words = record.arguments === undefined ? '' : ` (${formatArguments(record)})`;
  const times = `${counted(occurrences, 'time')} until ${lastObservedTimestamp}`;
  return `${executablePath || 'further programs'}${words} in pod ${namespace}/${podName}, ${times}`;
}
