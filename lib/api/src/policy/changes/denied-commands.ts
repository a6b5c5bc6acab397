// Finds the recorded shell commands that a change of a policy starts to deny.
import { AFTER_ALL_ENDS, rulesForRecord } from '../effective-rules.ts';
import { recordsOf } from '../links.ts';
import { isAllowedBy, isHiddenByRedaction } from '../recorded-exec.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import type { WorkloadPolicy, WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import { hasShellName } from '../../shell/known-programs.ts';

/**
 * Returns the violations of a policy, also the acknowledged ones, whose recorded shell command is denied only after the
 * policy gets the spec `next`. The denial begins at once, or else when a temporary exception ends. A command whose
 * redacted credential hides whether it matches an entry is not returned.
 */
export function findNewlyDeniedCommands(
  policy: WorkloadPolicy,
  next: WorkloadPolicySpec,
  nowMs: number,
): ViolationRecord[] {
  const { spec } = policy;
  // A violation does not have its pod's labels. So when `allowPodMonitorUntil` is removed, only the action `monitor`
  // shows that the violation may come from a pod that this field kept in monitor mode.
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

function isDenied(spec: WorkloadPolicySpec, record: ViolationRecord, atMs: number): boolean {
  const rules = rulesForRecord(spec, record, atMs);
  return (
    rules.mode === 'protect' && !isAllowedBy(rules, record) && !isHiddenByRedaction(rules.executables, record)
  );
}
