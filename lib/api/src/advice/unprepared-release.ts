// Decides whether the advice on a denied shell may show a time in monitor mode. That reveals all shell commands of a
// release at once, whereas a recording in protect mode reveals one for each crash.
import { isTrial, managerOf } from '../policy/applied-policies.ts';
import { rulesForRecord } from '../policy/effective-rules.ts';
import { isInScope, type NarrowScope } from '../policy/exceptions/narrow-scope.ts';
import { recordsOf } from '../policy/links.ts';
import { mayBeDropped } from '../policy/recorded-exec.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import { fromExceptedWorkload, type WorkloadReference } from '../resources/workload.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { judgeSession } from '../status/violations/session-verdict.ts';
import { causeOf, outcomeOf } from '../status/violations/violation-alerts.ts';
import type { Advice } from './adviser.ts';
import { findIntrusions } from './intrusions.ts';

/** A first denial belongs to a revision for this long. That covers the pull of an image, and the first requests. */
const RELEASE_MS = 3_600_000;

/** A workload whose unknown shell commands a cluster policy denies. */
export interface BlockedWorkload {
  readonly workload: WorkloadReference;
  /** Its denied shells. */
  readonly active: readonly ViolationRecord[];
  readonly acknowledged: readonly ViolationRecord[];
}

/** Times of creation, in milliseconds since 1970. */
export interface WorkloadHistory {
  /** Of the workload itself, and of each stored revision. */
  readonly revisionsMs: readonly number[];
  /** Of the pods that still exist, by name. */
  readonly podsMs: ReadonlyMap<string, number>;
}

/**
 * The workload of a violation, if an opening of this one policy and the bulk grant can repair it, and no policy has a
 * sign of an intruder in it. An injection whose command was not recorded leaves no such sign.
 */
export function findBlockedWorkload(advice: Advice<ViolationRecord>): BlockedWorkload | undefined {
  const { policy, policies, exec, scope, options, nowMs } = advice;
  if (!isDeniedShellStart(exec) || !options.some(({ kind }) => kind === 'record')) return undefined;
  // Only a cluster policy has the bulk grant, and only a workload can be opened.
  if (managerOf(policy) === undefined || isTrial(policy) || scope?.workload === undefined) return undefined;
  if (rulesForRecord(policy.spec, exec, nowMs).mode !== 'protect') return undefined;

  if (hasSignOfIntruder(advice, scope)) return undefined;
  const isDenial = (record: ViolationRecord): boolean =>
    isInScope(record, scope) && isDeniedShellStart(record);
  const others = policies.filter(({ metadata }) => metadata.name !== policy.metadata.name);
  if (others.some(({ status }) => status?.violations.some(isDenial))) return undefined;

  const active = policy.status?.violations.filter(isDenial) ?? [];
  const acknowledged = recordsOf(policy).filter((each) => isDenial(each) && !active.includes(each));
  return { workload: fromExceptedWorkload(scope.workload), active, acknowledged };
}

/**
 * Whether the first denial followed a new workload or revision within an hour, and no older pod has one. An acknowledged
 * denial counts unless it had ended an hour before the active ones began, as that of a repaired release has.
 * This compares only times: it does not show that the release has caused the denials.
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
  return history.revisionsMs.some(
    (createdMs) => createdMs <= Math.min(firstMs, oldestPodMs) && firstMs - createdMs <= RELEASE_MS,
  );
}

/** Where shell commands were granted. */
export interface GrantedPlace {
  readonly policy: WorkloadPolicy;
  readonly container: string;
  readonly scope?: NarrowScope | undefined;
}

/**
 * The shells without a recorded command, whose alert no entry can end. Empty unless protect mode has denied one of them,
 * and if the policy has a sign of an intruder there. It is not known that they ran the granted commands.
 */
export function findLeftStarts({ policy, container, scope }: GrantedPlace): ViolationRecord[] {
  const left = (policy.status?.violations ?? []).filter(
    (record) =>
      record.arguments === undefined &&
      record.containerName === container &&
      isInScope(record, scope) &&
      causeOf(record) === 'applicationShell',
  );
  if (!left.some(isDeniedShellStart)) return [];
  return findIntrusions({ policy, policies: [policy] }).some((exec) => isInScope(exec, scope)) ? [] : left;
}

/**
 * A grant of shell commands allows no file, but an opening lets every file run. So besides the intrusions, an active
 * violation counts if its file is a dropped library, is on the denied list, or is from outside the container.
 */
function hasSignOfIntruder(advice: Advice, scope: NarrowScope): boolean {
  const isSuspect = (record: ViolationRecord): boolean =>
    mayBeDropped(record) ||
    record.reason === 'ForeignMount' ||
    record.reason === 'Denied' ||
    record.reason === 'OtherMountNamespace';
  const suspects = advice.policies
    .flatMap(({ status }) => status?.violations ?? [])
    .filter((record) => isSuspect(record) && judgeSession(record) !== 'session');
  return [...findIntrusions(advice), ...suspects].some((exec) => isInScope(exec, scope));
}

function isDeniedShellStart(record: ViolationRecord): boolean {
  return outcomeOf(record) === 'denied' && causeOf(record) === 'applicationShell';
}

function findFirstMs(records: readonly ViolationRecord[]): number {
  return Math.min(...records.map(({ firstObservedTimestamp }) => Date.parse(firstObservedTimestamp)));
}
