// The one definition of an intruder, for the verdict on a workload and for the bulk grant.
import { isWorldWritable } from '../paths/world-writable.ts';
import { AFTER_ALL_ENDS, rulesForRecord } from '../policy/effective-rules.ts';
import { recordsOf } from '../policy/links.ts';
import { mayBeDropped } from '../policy/recorded-exec.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { judgeSession } from '../status/violations/session-verdict.ts';
import { causeOf, workloadKey } from '../status/violations/violation-alerts.ts';
import type { AdvisedExec, Question } from './case.ts';
import { isAllowedBy } from './start-offer.ts';
import { findAdditionsAmong, textOf } from './suspicion.ts';

type Evidence = Omit<Question, 'nowMs'>;

const knownAdditions = new WeakMap<WorkloadPolicy, ReadonlySet<AdvisedExec>>();

/**
 * Whether an exec shows an intruder in its workload. That is a program which the container may have written, or a shell
 * command that adds to another one of its caller. It counts whichever policy, or learning, has seen it, and also after
 * an acknowledgement, until `policy` allows it for good. What a session of `kubectl exec` ran does not count.
 *
 * False proves nothing: an intruder's shell command need not resemble another one, and a status can lose the other one.
 *
 * @param exec a violation must be the very object that the status of one of the policies holds
 */
export function isIntrusion(exec: AdvisedExec, { policy, policies, workloads }: Evidence): boolean {
  const isDropped = mayBeDropped(exec) && !isUsualFile(exec);
  if (!isDropped && !policies.some((each) => findAdditions(each).has(exec))) return false;
  const isEnteredOnlyBySessions = workloads?.isEnteredOnlyBySessions(exec) ?? false;
  if (judgeSession(exec, { isEnteredOnlyBySessions }) === 'session') return false;
  return !isAllowedBy(rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), exec);
}

/** The execs of a namespace for which {@link isIntrusion} holds. */
export function findIntrusions(evidence: Evidence): AdvisedExec[] {
  return listKnownExecs(evidence).filter((exec) => isIntrusion(exec, evidence));
}

/** The violations of a namespace, also the acknowledged ones, and what learning has seen there. */
export function listKnownExecs({ policies, workloads }: Evidence): AdvisedExec[] {
  return [...policies.flatMap(recordsOf), ...(workloads?.learned ?? [])];
}

/** Applications unpack libraries, and keep plugins on a volume of their own. No record distinguishes these from a payload. */
export function isUsualFile({
  isLearned,
  loadedAs,
  fileState,
  initFile,
  executablePath,
}: AdvisedExec): boolean {
  if (loadedAs === 'Library') return true;
  return (
    isLearned === true && fileState === 'Volume' && initFile !== 'Changed' && !isWorldWritable(executablePath)
  );
}

function findAdditions(policy: WorkloadPolicy): ReadonlySet<AdvisedExec> {
  const known = knownAdditions.get(policy);
  if (known !== undefined) return known;
  const byCaller = Map.groupBy(recordsOf(policy).filter(isCommandOfApplication), (record) =>
    JSON.stringify([workloadKey(record), record.containerName, record.caller]),
  );
  const additions = new Set<AdvisedExec>();
  for (const starts of byCaller.values()) {
    const rules = starts[0] && rulesForRecord(policy.spec, starts[0], AFTER_ALL_ENDS);
    const texts = findAdditionsAmong(starts, rules?.executables);
    for (const record of starts) if (texts.has(textOf(record) ?? '')) additions.add(record);
  }
  knownAdditions.set(policy, additions);
  return additions;
}

function isCommandOfApplication(record: ViolationRecord): boolean {
  if (record.arguments === undefined || !hasShellName(record.executablePath, 'restricted')) return false;
  const cause = causeOf(record);
  return cause === 'applicationShell' || (cause === 'other' && record.reason === 'Caller');
}
