// Finds the reasons against suggesting a change of a policy, such as an attack on the workload. They are called
// "doubts". outlets.ts says which commands then hold the change back.
import { oncePerObject } from '../base/memoize.ts';
import { isImplicit, isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesForRecord, withSettings } from '@runtime-enforcer/api/policy/effective-rules';
import { isInScope } from '../evidence/narrow-scope.ts';
import { recordsOf } from '../evidence/links.ts';
import {
  asViolation,
  decideRecorded,
  isAllowedBy,
  mayBeDropped,
} from '@runtime-enforcer/api/policy/recorded-exec';
import { isChanged } from '@runtime-enforcer/api/resources/file-state';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { outcomeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { type AdvisedExec, type Case, isSameExec, type Question } from './case.ts';
import { isSuspectedAttack, isUsualFile, listAttackCandidates, listKnownExecs } from './suspected-attacks.ts';
import { listRecordsOfContainer, listRecordsOfPod } from './known-violations.ts';
import type { Doubt } from './outlets.ts';
import type { Suspicion } from './suspicion.ts';

type CoveredPlace = Pick<Case, 'policy' | 'exec' | 'scope'>;

const listDenied = oncePerObject((all: Case['all']) =>
  all.filter((record) => outcomeOf(record) === 'denied'),
);
const listIntendedDenials = oncePerObject((policies: Case['policies']) =>
  policies.flatMap(({ status }) => status?.violations.filter(isIntendedDenial) ?? []),
);
/** The answers of {@link listCoveredWorkloads}, for each list of violations. */
const coveredWorkloadsIn = oncePerObject((_all: Case['all']) => new Map<string, ReadonlySet<string>>());
const listReportingWorkloads = oncePerObject(
  (policy: WorkloadPolicy): ReadonlySet<string> => new Set(recordsOf(policy).map(workloadOf)),
);
const listImplicit = oncePerObject((policies: Case['policies']) =>
  policies.filter((policy) => isImplicit(policy) && !isTrial(policy)),
);

/** Returns the reasons against a policy change (`settings`) that would allow the shell command of an exec. */
export function findDoubtsOnCommand(each: Case, settings: Settings): Doubt[] {
  const doubts: Doubt[] = [];
  if (findCoveredAttack(each) !== undefined) doubts.push('intrusion');
  if (isDeniedToday(each) || allowsDenied(each, settings)) doubts.push('denied');
  return doubts;
}

/** Returns the reasons against a policy change (`settings`) that would allow the file of an exec. */
export function findDoubtsOnFile(each: Case, settings: Settings, suspicion: Suspicion | undefined): Doubt[] {
  const { exec, policies } = each;
  if (exec.isInSpec === true) return [];
  const doubts: Doubt[] = [];
  const denials = listRecordsOfPod(listIntendedDenials(policies), exec);
  if (denials.some(({ executablePath }) => executablePath === exec.executablePath))
    doubts.push('intendedDenial');
  if (mayBeDropped(exec) && allowsDenied(each, settings)) doubts.push('denied');
  const isUsual = suspicion === undefined || (suspicion.kind === 'droppedProgram' && isUsualFile(exec));
  if (!isUsual) doubts.push('suspectFile');
  return doubts;
}

/**
 * Whether protect mode has denied the exec, or a policy for the whole namespace or cluster would deny it now. The
 * workload then already runs without the exec.
 */
export function isDeniedToday({ exec, policies, all, nowMs }: Case): boolean {
  const denies = ({ spec }: WorkloadPolicy): boolean => {
    const rules = rulesForRecord(spec, exec, nowMs);
    if (rules.mode !== 'protect') return false;
    const decision = decideRecorded(rules, asViolation(exec));
    return decision.outcome === 'violation' && decision.action === 'protect';
  };
  return (
    listRecordsOfContainer(all, exec).some((each) => each.action === 'protect' && isSameExec(each, exec)) ||
    listImplicit(policies).some(denies)
  );
}

/**
 * Whether a denial is probably wanted: the program was created or changed in the container, is on the denied list, or
 * has the wrong caller.
 */
export function isIntendedDenial({
  action,
  reason,
  fileState,
  loadedAs = 'Program',
}: ViolationRecord): boolean {
  const isDropped = loadedAs === 'Program' && (isChanged(fileState) || reason === 'Changed');
  return action === 'protect' && (isDropped || reason === 'Caller' || reason === 'Denied');
}

/**
 * Whether a policy change (`settings`) would allow an exec that protect mode has denied. The denied exec can be the one
 * for which the change is suggested. It can also be another exec that the new pattern or placeholder matches.
 */
function allowsDenied(each: Case, settings: Settings): boolean {
  const { exec, rules } = each;
  const denied = listDenied(each.all).filter((record) => isCovered(each, record));
  if (denied.some((record) => isSameExec(record, exec))) return true;
  const changed = withSettings(rules, settings);
  return denied.some((record) => !isAllowedBy(rules, record) && isAllowedBy(changed, record));
}

/**
 * Looks at the exception that would allow an exec, and returns a suspected attack in any workload to which that
 * exception would apply. An exception for an image applies to several workloads. Its rules come from the violations of
 * all of them, so an attack on one workload could get a command allowed for all.
 */
export function findCoveredAttack(
  each: Question & CoveredPlace & Pick<Case, 'all'>,
): AdvisedExec | undefined {
  const isReached = (exec: AdvisedExec): boolean => {
    if (!isImplicit(each.policy)) return isBound(each, exec) && isInScope(exec, each.scope);
    return (
      (each.scope !== undefined && isInScope(exec, each.scope)) ||
      listCoveredWorkloads(each, each.all).has(workloadOf(exec))
    );
  };
  return listAttackCandidates(each).find((exec) => isReached(exec) && isSuspectedAttack(exec, each));
}

/** Returns the known execs of all containers to which the rule that allows an exec would apply. */
export function listCoveredExecs(each: Question & CoveredPlace): AdvisedExec[] {
  return listKnownExecs(each).filter((exec) => isCovered(each, exec));
}

function listCoveredWorkloads(place: CoveredPlace, all: Case['all']): ReadonlySet<string> {
  const list = () => new Set(all.filter((record) => isCovered(place, record)).map(workloadOf));
  const key = JSON.stringify([place.exec.containerName, place.scope]);
  return coveredWorkloadsIn(all).getOrInsertComputed(key, list);
}

function workloadOf({ workloadKind, workloadName, podName }: AdvisedExec): string {
  return workloadKind && workloadName ? `${workloadKind}/${workloadName}` : `Pod/${podName}`;
}

function isCovered(place: CoveredPlace, other: AdvisedExec): boolean {
  const { policy, exec, scope } = place;
  if (other.containerName !== exec.containerName || !isInScope(other, scope)) return false;
  return isImplicit(policy) || isBound(place, other);
}

/**
 * Whether `other` happened in a workload that names the policy in its label. If such a workload has run something that
 * the policy forbids, the policy has a violation for it. So the policy's violations show the workloads that matter.
 */
function isBound({ policy, exec }: CoveredPlace, other: AdvisedExec): boolean {
  return workloadOf(other) === workloadOf(exec) || listReportingWorkloads(policy).has(workloadOf(other));
}
