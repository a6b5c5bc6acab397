// The violations that show an intruder in a workload. No command for many workloads grants such a workload anything.
import { AFTER_ALL_ENDS, rulesForRecord } from '../policy/effective-rules.ts';
import { recordsOf } from '../policy/links.ts';
import { mayBeDropped } from '../policy/recorded-exec.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { causeOf, workloadKey } from '../status/violations/violation-alerts.ts';
import { isAllowedBy } from './start-offer.ts';
import { findAdditionsAmong, textOf } from './suspicion.ts';

export interface Intrusion {
  /** `addition`: a shell command adds to another one of its caller, as an injection does. */
  readonly kind: 'droppedProgram' | 'addition';
  readonly record: ViolationRecord;
}

const known = new WeakMap<WorkloadPolicy, readonly Intrusion[]>();

/**
 * The dropped programs and the additions among the violations of a policy. An acknowledged one counts until the rules
 * allow it for good. A library does not count, because many applications unpack their own.
 */
export function findIntrusions(policy: WorkloadPolicy): readonly Intrusion[] {
  let intrusions = known.get(policy);
  if (intrusions === undefined) {
    intrusions = [...findDroppedPrograms(policy), ...findAdditions(policy)].filter(
      ({ record }) => !isAllowedBy(rulesForRecord(policy.spec, record, AFTER_ALL_ENDS), record),
    );
    known.set(policy, intrusions);
  }
  return intrusions;
}

function findDroppedPrograms(policy: WorkloadPolicy): Intrusion[] {
  return recordsOf(policy)
    .filter((record) => record.loadedAs !== 'Library' && mayBeDropped(record))
    .map((record) => ({ kind: 'droppedProgram', record }));
}

function findAdditions(policy: WorkloadPolicy): Intrusion[] {
  const byCaller = Map.groupBy(recordsOf(policy).filter(isCommandOfApplication), (record) =>
    JSON.stringify([workloadKey(record), record.containerName, record.caller]),
  );
  const intrusions: Intrusion[] = [];
  for (const starts of byCaller.values()) {
    const rules = starts[0] && rulesForRecord(policy.spec, starts[0], AFTER_ALL_ENDS);
    const additions = findAdditionsAmong(starts, rules?.executables);
    for (const record of starts)
      if (additions.has(textOf(record) ?? '')) intrusions.push({ kind: 'addition', record });
  }
  return intrusions;
}

function isCommandOfApplication(record: ViolationRecord): boolean {
  if (record.arguments === undefined || !hasShellName(record.executablePath, 'restricted')) return false;
  const cause = causeOf(record);
  return cause === 'applicationShell' || (cause === 'other' && record.reason === 'Caller');
}
