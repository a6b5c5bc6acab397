// Decides which execs count as a suspected attack. The check whether a workload is ready for protect mode and `policy
// allow --from-violations -A` both use this definition.
import { oncePerObject } from '../base/memoize.ts';
import { isWorldWritable } from '@runtime-enforcer/api/paths/world-writable';
import { AFTER_ALL_ENDS, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { recordsOf } from '../evidence/links.ts';
import { isAllowedBy, mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import { shellCommandOf } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { attributeExec } from '@runtime-enforcer/api/status/violations/exec-attribution';
import { causeOf, workloadKey } from '@runtime-enforcer/api/status/violations/violation-alerts';
import type { AdvisedExec, Question } from './case.ts';
import { listAllRecords } from './known-violations.ts';
import { findInjectionsAmong } from './suspicion.ts';

type Evidence = Omit<Question, 'nowMs'>;

const findAdditions = oncePerObject(compareCommands);
const findAllAdditions = oncePerObject(
  (policies: readonly WorkloadPolicy[]): ReadonlySet<AdvisedExec> => new Set(policies.flatMap(findAdditions)),
);
/** Returns the violations that can be suspected attacks, whichever policy is asked about. */
const findCandidates = oncePerObject((policies: readonly WorkloadPolicy[]) =>
  listAllRecords(policies).filter((record) => showsSignOfAttack(record, policies)),
);

/**
 * Whether an exec is a suspected attack. There are two kinds:
 * - a violation or a learned exec of a file that the container may have written, unless {@link isUsualFile} is true
 * - a violation whose shell command looks like an injection into another command of the same caller
 *
 * Such an exec counts even after an acknowledgement, until `policy` allows it permanently. An exec that is attributed
 * to `kubectl exec` does not count.
 *
 * A false result proves nothing. An attacker's command need not resemble another one, and a status can lose the record
 * of the original command.
 * @param exec if this is a violation, it must be the very object that the status of one of the policies holds
 */
export function isSuspectedAttack(exec: AdvisedExec, { policy, policies, workloads }: Evidence): boolean {
  if (!showsSignOfAttack(exec, policies)) return false;
  const isEnteredOnlyBySessions = workloads?.isEnteredOnlyBySessions(exec) ?? false;
  if (attributeExec(exec, { isEnteredOnlyBySessions }) === 'session') return false;
  return !isAllowedBy(rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), exec);
}

/**
 * Returns the violations and learned execs of a namespace that are suspected attacks (see {@link isSuspectedAttack}).
 */
export function findSuspectedAttacks(evidence: Evidence): AdvisedExec[] {
  return listAttackCandidates(evidence).filter((exec) => isSuspectedAttack(exec, evidence));
}

/** Returns the known execs for which {@link isSuspectedAttack} can be true. They are usually few. */
export function listAttackCandidates({ policies, workloads }: Evidence): readonly AdvisedExec[] {
  const candidates = findCandidates(policies);
  return workloads === undefined ? candidates : [...candidates, ...workloads.learned];
}

/** Returns all violations of `policies`, including the acknowledged ones, and the execs in `workloads.learned`. */
export function listKnownExecs({ policies, workloads }: Evidence): AdvisedExec[] {
  return [...listAllRecords(policies), ...(workloads?.learned ?? [])];
}

/**
 * Whether a file that the container may have written is of a kind that applications commonly use: an unpacked library,
 * or a learned plugin on a volume. No record can distinguish such a file from an attacker's.
 */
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

function showsSignOfAttack(exec: AdvisedExec, policies: readonly WorkloadPolicy[]): boolean {
  return (mayBeDropped(exec) && !isUsualFile(exec)) || findAllAdditions(policies).has(exec);
}

/** Returns the violations of a policy whose shell commands look like injections. */
function compareCommands(policy: WorkloadPolicy): readonly ViolationRecord[] {
  const byCaller = Map.groupBy(recordsOf(policy).filter(isCommandOfApplication), (record) =>
    JSON.stringify([workloadKey(record), record.containerName, record.caller]),
  );
  const additions: ViolationRecord[] = [];
  for (const starts of byCaller.values()) {
    const rules = starts[0] && rulesForRecord(policy.spec, starts[0], AFTER_ALL_ENDS);
    const texts = findInjectionsAmong(starts, rules?.executables);
    for (const record of starts) if (texts.has(shellCommandOf(record) ?? '')) additions.push(record);
  }
  return additions;
}

function isCommandOfApplication(record: ViolationRecord): boolean {
  if (record.arguments === undefined || !hasShellName(record.executablePath, 'restricted')) return false;
  const cause = causeOf(record);
  return cause === 'applicationShell' || (cause === 'other' && record.reason === 'Caller');
}
