// Finds the recorded shell commands and entrypoints that a change of a policy starts to deny.
import { AFTER_ALL_ENDS, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { recordsOf } from '../evidence/links.ts';
import { isAllowedBy, isHiddenByRedaction } from '@runtime-enforcer/api/policy/recorded-exec';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy, WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';

/**
 * Returns the violations of a policy, including acknowledged ones, whose shell command the present spec does not deny
 * but the spec `next` would, either at once or when a temporary exception ends. A command is skipped if it contains a
 * redacted credential, and the decision depends on that hidden value.
 */
export function findNewlyDeniedCommands(
  policy: WorkloadPolicy,
  next: WorkloadPolicySpec,
  nowMs: number,
): ViolationRecord[] {
  const { spec } = policy;
  // `allowPodMonitorUntil` keeps pods with a certain label in monitor mode. If the edit removes that field, those pods
  // begin to deny. A violation does not record its pod's labels, so assume that every violation with the action
  // `monitor` is from such a pod.
  const endsCanary =
    Date.parse(spec.allowPodMonitorUntil ?? '') > nowMs && next.allowPodMonitorUntil === undefined;
  return recordsOf(policy).filter((record) => {
    if (record.arguments === undefined || !hasShellName(record.executablePath, 'restricted')) return false;
    if (endsCanary && record.action === 'monitor') return isDenied(next, record, nowMs);
    return [nowMs, AFTER_ALL_ENDS].some(
      (atMs) => isDenied(next, record, atMs) && !isDenied(spec, record, atMs),
    );
  });
}

/**
 * Returns the violations of a policy, including acknowledged ones, that are the first program of a container, and that
 * the spec `next` would deny although the present spec does not. Temporary exceptions do not count.
 */
export function findNewlyDeniedEntrypoints(
  policy: WorkloadPolicy,
  next: WorkloadPolicySpec,
): ViolationRecord[] {
  return recordsOf(policy).filter(
    (record) =>
      record.caller === FIRST_PROGRAM &&
      isDenied(next, record, AFTER_ALL_ENDS) &&
      !isDenied(policy.spec, record, AFTER_ALL_ENDS),
  );
}

function isDenied(spec: WorkloadPolicySpec, record: ViolationRecord, atMs: number): boolean {
  const rules = rulesForRecord(spec, record, atMs);
  return (
    rules.mode === 'protect' && !isAllowedBy(rules, record) && !isHiddenByRedaction(rules.executables, record)
  );
}
