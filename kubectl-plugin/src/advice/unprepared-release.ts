// Decides whether the plugin may suggest temporary monitor mode for a workload whose shells are denied since a new
// version was deployed. In monitor mode, that version keeps running, so each shell command that it runs can be
// recorded. In protect mode, the application may crash at each denial, so every crash would reveal only one more
// command.
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { hasBulkAllow, isInScope, type NarrowScope } from '../evidence/narrow-scope.ts';
import { recordsOf } from '../evidence/links.ts';
import { mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { attributeExec } from '@runtime-enforcer/api/status/violations/exec-attribution';
import { causeOf, outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { Advice } from './adviser.ts';
import { findSuspectedAttacks } from './suspected-attacks.ts';

/**
 * How long after a new version of a workload its first denial is still attributed to that version. This allows for
 * pulling the image, and for the first requests.
 */
const RELEASE_MS = 3_600_000;

/** A workload whose shells the policy of its cluster or namespace denies, while their commands are not recorded. */
export interface BlockedWorkload {
  readonly workload: WorkloadReference;
  /** The workload's active violations for denied shells. */
  readonly active: readonly ViolationRecord[];
  readonly acknowledged: readonly ViolationRecord[];
}

/** The creation times of a workload's versions and pods, in milliseconds since 1970. */
export interface WorkloadHistory {
  /** The creation times of the workload itself, and of its stored revisions apart from those in `bindingsMs`. */
  readonly revisionsMs: readonly number[];
  /** The creation times of the revisions that changed only the policy label, as `bind` does. They are no new versions. */
  readonly bindingsMs: readonly number[];
  /** The creation times of the pods that still exist, by name. */
  readonly podsMs: ReadonlyMap<string, number>;
}

/**
 * Takes the violation of a denied shell, and returns its workload if the following repair may work. First the user
 * switches the workload to monitor mode for a while, in this policy only. Then the user runs `policy allow
 * --from-violations -A`.
 *
 * Returns undefined if any policy shows signs of an attack on the workload. An injected shell command is not noticed
 * here if its arguments were not recorded.
 */
export function findBlockedWorkload(advice: Advice<ViolationRecord>): BlockedWorkload | undefined {
  const { policy, policies, exec, scope, options, nowMs } = advice;
  if (!isDeniedShellStart(exec) || !options.some(({ kind }) => kind === 'record')) return undefined;
  // The suggested repair is temporary monitor mode, followed by `policy allow --from-violations -A`. The first needs a
  // workload that an exception can name, and the second does not work for a workload's own policy.
  if (!hasBulkAllow(policy) || isTrial(policy) || scope?.workload === undefined) return undefined;
  if (rulesForRecord(policy.spec, exec, nowMs).mode !== 'protect') return undefined;

  if (hasSignOfAttack(advice, scope)) return undefined;
  const isDenial = (record: ViolationRecord): boolean =>
    isInScope(record, scope) && isDeniedShellStart(record);
  const others = policies.filter(({ metadata }) => metadata.name !== policy.metadata.name);
  if (others.some(({ status }) => status?.violations.some(isDenial))) return undefined;

  const active = policy.status?.violations.filter(isDenial) ?? [];
  const acknowledged = recordsOf(policy).filter((each) => isDenial(each) && !active.includes(each));
  return { workload: scope.workload, active, acknowledged };
}

/**
 * Whether the denials in a workload began with a new version of that workload. Two things must hold. The first denial
 * came within an hour after the workload or one of its revisions was created, and no existing pod from before then has
 * a denial. Acknowledged denials count too, unless they ended over an hour before the first unacknowledged denial. This
 * function compares only times, so it does not prove that the new version is the cause.
 */
export function beganWithRelease(
  { active, acknowledged }: BlockedWorkload,
  history: WorkloadHistory,
): boolean {
  const activeSinceMs = findFirstMs(active);
  const continued = acknowledged.filter(
    ({ lastObservedTimestamp }) => activeSinceMs - Date.parse(lastObservedTimestamp) <= RELEASE_MS,
  );
  const denials = [...active, ...continued];
  const firstMs = findFirstMs(denials);
  const oldestPodMs = Math.min(...denials.map(({ podName }) => history.podsMs.get(podName) ?? Infinity));
  const latestOf = (timesMs: readonly number[]): number =>
    Math.max(...timesMs.filter((createdMs) => createdMs <= Math.min(firstMs, oldestPodMs)));
  const releasedMs = latestOf(history.revisionsMs);
  // If the pods were last replaced only to change their policy label, their version had already run without a denial.
  return firstMs - releasedMs <= RELEASE_MS && latestOf(history.bindingsMs) < releasedMs;
}

/** The policy, container and workload or image for which shell commands were just allowed. */
export interface AllowedScope {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  readonly scope?: NarrowScope | undefined;
}

/**
 * Returns a container's shell violations that have no recorded command. Allowing shell commands cannot resolve them, so
 * their alerts keep firing. The result is empty if protect mode denied none of these shells, or if the policy shows
 * signs of an attack on any container within `scope`.
 */
export function findLeftStarts({ policy, container, scope }: AllowedScope): ViolationRecord[] {
  const left = (policy.status?.violations ?? []).filter(
    (record) =>
      record.arguments === undefined &&
      record.containerName === container &&
      isInScope(record, scope) &&
      causeOf(record) === 'applicationShell',
  );
  if (!left.some(isDeniedShellStart)) return [];
  return findSuspectedAttacks({ policy, policies: [policy] }).some((exec) => isInScope(exec, scope))
    ? []
    : left;
}

/**
 * Whether a workload shows a sign of an attack, in which case temporary monitor mode must not be suggested. Monitor
 * mode lets every file run, so this function counts more signs than `isSuspectedAttack`. It also counts unacknowledged
 * violations for a library that the container may have written, for a file in `denied`, and for a file from outside the
 * container.
 */
function hasSignOfAttack(advice: Advice, scope: NarrowScope): boolean {
  const isSuspect = (record: ViolationRecord): boolean =>
    mayBeDropped(record) ||
    record.reason === 'ForeignMount' ||
    record.reason === 'Denied' ||
    record.reason === 'OtherMountNamespace';
  const suspects = advice.policies
    .flatMap(({ status }) => status?.violations ?? [])
    .filter((record) => isSuspect(record) && attributeExec(record) !== 'session');
  return [...findSuspectedAttacks(advice), ...suspects].some((exec) => isInScope(exec, scope));
}

function isDeniedShellStart(record: ViolationRecord): boolean {
  return outcomeOf(record) === 'denied' && causeOf(record) === 'applicationShell';
}

function findFirstMs(records: readonly ViolationRecord[]): number {
  return Math.min(...records.map(({ firstObservedTimestamp }) => Date.parse(firstObservedTimestamp)));
}
