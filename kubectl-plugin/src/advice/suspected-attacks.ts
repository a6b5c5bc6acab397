// Decides which execs count as a suspected attack. The check whether a workload is ready for protect mode and `policy
// allow --from-violations -A` both use this definition.
import { isDeepStrictEqual } from 'node:util';
import { isOfSameContainer } from '@runtime-enforcer/api/advice/remedy';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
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
import { findInjections, findInjectionsAmong, findShellStarts } from './suspicion.ts';

type Evidence = Omit<Question, 'nowMs'>;

const findAdditions = oncePerObject(compareCommands);
const findAllAdditions = oncePerObject(
  (policies: readonly WorkloadPolicy[]): ReadonlySet<AdvisedExec> => new Set(policies.flatMap(findAdditions)),
);
const listHarmless = oncePerObject((policies: readonly WorkloadPolicy[]) =>
  policies.flatMap((holder) =>
    (holder.status?.acknowledgedViolations ?? []).flatMap(({ violation, harmless }) =>
      harmless ? { holder, violation } : [],
    ),
  ),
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
 * Such an exec counts even after an ordinary acknowledgement, because real attacks are acknowledged too. It counts until
 * `policy` allows it permanently, or a user declares it harmless. An exec that is attributed to `kubectl exec` does not
 * count.
 *
 * A false result proves nothing. An attacker's command need not resemble another one, and a status can lose the record
 * of the original command.
 * @param exec if this is a violation, it must be the very object that the status of one of the policies holds
 */
export function isSuspectedAttack(exec: AdvisedExec, { policy, policies, workloads }: Evidence): boolean {
  if (!showsSignOfAttack(exec, policies) || isDeclaredHarmless(exec, { policy, policies })) return false;
  const isEnteredOnlyBySessions = workloads?.isEnteredOnlyBySessions(exec) ?? false;
  if (attributeExec(exec, { isEnteredOnlyBySessions }) === 'session') return false;
  return !isAllowedBy(rulesForRecord(policy.spec, exec, AFTER_ALL_ENDS), exec);
}

/**
 * Whether a user has declared an exec harmless with `policy ack --harmless`. That also covers what learning and other
 * policies have recorded of the same exec, but not a violation that occurred later or in another pod.
 */
export function isDeclaredHarmless(exec: AdvisedExec, { policy, policies }: Evidence): boolean {
  return listHarmless(policies).some(
    ({ holder, violation }) => countsFor(policy, holder) && isRecordOf(exec, violation),
  );
}

/** Returns a violation that a user can declare harmless to end the suspicion about `exec`, and the policy that holds it. */
export function findDeclarable(
  exec: AdvisedExec,
  { policy, policies }: Evidence,
): { readonly holder: WorkloadPolicy; readonly violation: ViolationRecord } | undefined {
  for (const holder of [policy, ...policies].filter((each) => countsFor(policy, each))) {
    const violation = recordsOf(holder).find((each) => isRecordOf(exec, each));
    if (violation !== undefined) return { holder, violation };
  }
  return undefined;
}

/**
 * Whether a harmless violation of `holder` ends a suspicion for `policy`. A tenant must not be able to use a policy of
 * their own to end a suspicion that holds back exceptions of the cluster policy.
 */
function countsFor(policy: WorkloadPolicy, holder: WorkloadPolicy): boolean {
  return holder.metadata.name === policy.metadata.name || managerOf(holder) !== undefined;
}

/** Whether `violation` records the same occurrences as `exec`, or those and later ones in the same pod. */
function isRecordOf(exec: AdvisedExec, violation: ViolationRecord): boolean {
  if (!isOfSameContainer(exec, violation) || exec.executablePath !== violation.executablePath) return false;
  // Only one of the two records may have the arguments. They do not matter for a written file, but for a shell they are
  // all that tells the harmless command from the others.
  const isSameCall =
    exec.caller === violation.caller && isDeepStrictEqual(exec.arguments, violation.arguments);
  if (!isSameCall && !mayBeDropped(violation)) return false;
  const { podName, lastObservedTimestamp } = exec;
  // Learning records neither the pod nor each occurrence. If a learned exec occurs again, its new violation counts.
  if (lastObservedTimestamp === undefined) return true;
  return (
    podName === violation.podName &&
    Date.parse(lastObservedTimestamp) <= Date.parse(violation.lastObservedTimestamp)
  );
}

/**
 * Whether the caller of an exec has also run a shell command that looks like an injection, and that no user has declared
 * harmless.
 */
export function isBesideInjection(
  exec: AdvisedExec,
  evidence: Evidence,
  rules: Settings | undefined,
): boolean {
  const all = listAllRecords(evidence.policies);
  const injected = findInjections(exec, all, rules);
  if (injected.size === 0) return false;
  return findShellStarts(exec, all).some(
    (start) => injected.has(shellCommandOf(start) ?? '') && !isDeclaredHarmless(start, evidence),
  );
}

/**
 * Returns the violations and learned execs of a namespace that are suspected attacks (see {@link isSuspectedAttack}).
 */
export function findSuspectedAttacks(evidence: Evidence): AdvisedExec[] {
  return listAttackCandidates(evidence).filter((exec) => isSuspectedAttack(exec, evidence));
}

/**
 * Returns the IDs of the policy's violations that would keep the workloads of `settled` suspected, even if all of
 * `settled` were harmless.
 */
export function listRemainingSuspects(settled: readonly ViolationRecord[], evidence: Evidence): number[] {
  const workloads = new Set(settled.map(workloadKey));
  return recordsOf(evidence.policy)
    .filter((record) => workloads.has(workloadKey(record)) && isSuspectedAttack(record, evidence))
    .filter((record) => !settled.some((each) => isRecordOf(record, each)))
    .map(({ id }) => id);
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
