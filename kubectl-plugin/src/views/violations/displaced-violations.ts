import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { recentlyDisplaced } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { isFull } from '@runtime-enforcer/api/status/violations/violation-status';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { counted } from '../../output/named.ts';

/**
 * Lists of violations warn if a policy's status is full. They stop warning once the policy has had no violation for
 * this long, which is a week.
 */
const QUIET_MS = 7 * 24 * 3_600_000;

interface ReportingPolicy {
  readonly metadata: { readonly namespace?: string | undefined; readonly name: string };
  readonly status?: WorkloadPolicyStatus | undefined;
}

/** Returns a warning for each policy whose status is full, or recently had no room for some violations. */
export function describeDisplaced(policies: readonly ReportingPolicy[], nowMs = clusterNowMs()): string[] {
  const warnings: string[] = [];
  for (const { metadata, status } of policies) {
    if (status === undefined) continue;
    const displaced = recentlyDisplaced(status, nowMs);
    if (displaced.length === 0 && !isFull(status)) continue;
    const total = displaced.reduce((sum, { count }) => sum + count, 0);
    const critical = displaced.find(({ severity }) => severity === 'critical')?.count ?? 0;
    const missing =
      total === 0
        ? 'is full, so violations may be missing'
        : `had no room for ${counted(total, 'recent violation')} (${critical} critical)`;
    warnings.push(
      `the status of policy ${metadata.namespace ?? ''}/${metadata.name} ${missing}. To make room, allow or acknowledge the violations that you expect.`,
    );
  }
  return warnings;
}

/**
 * Returns the warnings of {@link describeDisplaced}, which say that a policy's status had no room for more violations.
 * Policies without a violation in the last week are skipped. A command that changes rules must not skip them, because
 * the status may have dropped the violation of a rare exec long ago. Such a command calls `describeDisplaced` itself.
 */
export function describeRecentlyDisplaced(
  policies: readonly ReportingPolicy[],
  nowMs = clusterNowMs(),
): string[] {
  const isActive = ({ status }: ReportingPolicy): boolean =>
    status !== undefined &&
    [...status.violations, ...(status.displacedViolations ?? [])].some(
      ({ lastObservedTimestamp }) => nowMs - Date.parse(lastObservedTimestamp) < QUIET_MS,
    );
  return describeDisplaced(policies.filter(isActive), nowMs);
}
