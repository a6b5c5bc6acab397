// Writes `status.lostEvidence`: for each workload, when the status last lost a violation that the rules do not allow.
// Protect mode would deny that exec, and no record shows it any more. An entry has no end: the observation of the
// workload begins again at its time.
import { unescapeArgument } from '../../paths/executable-path.ts';
import { AFTER_ALL_ENDS } from '../../policy/effective-rules.ts';
import { toFileFacts } from '../../resources/file-state.ts';
import { isPerRunKind, repositoryOfRecord, workloadOfRecord } from '../../resources/pod-workload.ts';
import { isConditionReason, type ViolationRecord, violationVariant } from '../../resources/violation.ts';
import type { WorkloadPolicySpec } from '../../resources/workload-policy.ts';
import {
  type LostEvidence,
  MAX_LOST_EVIDENCE,
  type WorkloadPolicyStatus,
} from '../../resources/workload-policy-status.ts';
import { judgeSession } from './session-verdict.ts';
import { causeOf, type ViolationFacts, workloadKey } from './violation-alerts.ts';
import {
  hasFullAcknowledgements,
  isAllowedNow,
  isFull,
  MAX_LOST_EVIDENCE_BYTES,
  roomForLostEvidence,
  withinBytes,
} from './violation-status.ts';

const MAX_NAMESPACE_ENTRIES = 2;

/** What one write takes from a status. */
interface Removal {
  readonly before: WorkloadPolicyStatus;
  /** The records that leave either list, or find no room in it. */
  readonly removed: readonly ViolationRecord[];
  /** The losses of violations that never reached the status. */
  readonly unrecorded: readonly LostEvidence[];
  /** Undefined if it is invalid. */
  readonly spec: WorkloadPolicySpec | undefined;
  /** RFC 3339 */
  readonly now: string;
}

/** A full status always gets the field, even empty. That distinguishes it from one that {@link hasUntrackedLosses}. */
export function withLostEvidence(status: WorkloadPolicyStatus, removal: Removal): WorkloadPolicyStatus {
  const { before, unrecorded, now } = removal;
  const losses = [...findLostRecords(status, removal).map((record) => toLoss(record, now)), ...unrecorded];
  if (hasUntrackedLosses(before)) losses.push({ lostAt: now });
  if (losses.length === 0 && !hasUntrackedLosses(status)) return status;
  return {
    ...status,
    lostEvidence: addLosses(before.lostEvidence ?? [], losses, roomForLostEvidence(status)),
  };
}

/** Whether a controller up to 0.6.0 may have dropped records. It did not note whose they were. */
export function hasUntrackedLosses(status: WorkloadPolicyStatus): boolean {
  if (status.lostEvidence !== undefined) return false;
  return status.displacedViolations !== undefined || isFull(status) || hasFullAcknowledgements(status);
}

/** The next run of a Job or a bare pod has another name, so its entry names the image and the container. */
export function toLoss(record: ViolationFacts, lostAt: string): LostEvidence {
  const { kind, name } = workloadOfRecord(record) ?? { kind: 'Pod', name: record.podName };
  const image = isPerRunKind(kind) ? repositoryOfRecord(record) : undefined;
  if (image === undefined) return { workload: { kind, name }, lostAt };
  return { image, container: record.containerName, lostAt };
}

export function isOfNamespace({ workload, image, container }: LostEvidence): boolean {
  return workload === undefined && image === undefined && container === undefined;
}

/** An entry without `shellsUnaffected` counts, because earlier controllers omit the field and earlier CRDs remove it. */
export function mayHideShellCommands(loss: LostEvidence): boolean {
  return loss.shellsUnaffected !== true;
}

export function asLossOfShellCommands({ shellsUnaffected: _removed, ...loss }: LostEvidence): LostEvidence {
  return loss;
}

/** Equal for the entries that concern the same containers. */
export function toScopeKey({ workload, image, container }: LostEvidence): string {
  return JSON.stringify([workload?.kind, workload?.name, image, container]);
}

/**
 * Merges losses into one entry for each workload, image or container, the latest first. An entry keeps `shellsUnaffected`
 * only if every loss that it stands for has the field. Entries without room become a loss of the whole namespace.
 */
export function addLosses(
  known: readonly LostEvidence[],
  added: readonly LostEvidence[],
  maxBytes = MAX_LOST_EVIDENCE_BYTES,
): LostEvidence[] {
  const all = [...added, ...known].sort((one, other) => Date.parse(other.lostAt) - Date.parse(one.lostAt));
  const byScope = new Map<string, LostEvidence>();
  for (const loss of all) {
    if (isOfNamespace(loss)) continue;
    const key = toScopeKey(loss);
    const latest = byScope.get(key) ?? loss;
    byScope.set(key, mayHideShellCommands(loss) ? asLossOfShellCommands(latest) : latest);
  }
  const named = [...byScope.values()].slice(0, MAX_LOST_EVIDENCE - MAX_NAMESPACE_ENTRIES);
  const kept = withinBytes(named, maxBytes);
  const keptScopes = new Set(kept.map(toScopeKey));
  return [...kept, ...toNamespaceEntries(all.filter((loss) => !keptScopes.has(toScopeKey(loss))))];
}

/**
 * The time at which a namespace lost shell commands decides which workloads are too new to be affected, so a later loss
 * that left shells alone gets an entry of its own. Controllers up to 0.8.0 merge the two into one without the field.
 * @param losses the latest first
 */
function toNamespaceEntries(losses: readonly LostEvidence[]): LostEvidence[] {
  const [latest] = losses;
  if (latest === undefined) return [];
  const ofLatest = { lostAt: latest.lostAt, shellsUnaffected: true };
  const lostAt = losses.find(mayHideShellCommands)?.lostAt;
  if (lostAt === undefined) return [ofLatest];
  return Date.parse(lostAt) < Date.parse(latest.lostAt) ? [ofLatest, { lostAt }] : [{ lostAt }];
}

/** A person has started a program of the image. That record is no evidence of what the workload needs. */
export function isKnownSession(record: ViolationFacts): boolean {
  return causeOf(record) === 'session' && judgeSession(record) === 'session';
}

function findLostRecords(status: WorkloadPolicyStatus, { removed, spec }: Removal): ViolationRecord[] {
  if (removed.length === 0) return [];
  const acknowledged = status.acknowledgedViolations.map(({ violation }) => violation);
  const keptByExec = Map.groupBy([...status.violations, ...acknowledged], execKey);
  return removed.filter((record) => {
    if (isKnownSession(record)) return false;
    if (keptByExec.get(execKey(record))?.some((kept) => standsFor(kept, record))) return false;
    // An exception with an end removes the record, and the exec is a violation again afterwards.
    return spec === undefined || !isAllowedNow(record, spec, AFTER_ALL_ENDS);
  });
}

/** Equal for the records of a workload's replicas that the same change of the rules would allow. */
function execKey(record: ViolationRecord): string {
  return JSON.stringify([
    workloadKey(record),
    repositoryOfRecord(record),
    record.containerName,
    record.executablePath,
    record.reason,
    causeOf(record),
    isKnownSession(record),
    toFileFacts(record),
    violationVariant(record),
  ]);
}

/** A record that lacks its path, its arguments or a credential counts only until the next start, so its time matters. */
function standsFor(kept: ViolationRecord, removed: ViolationRecord): boolean {
  const hasAllArguments = removed.arguments?.every((each) => unescapeArgument(each) !== undefined) === true;
  const lacksArguments = isConditionReason(removed.reason) && !hasAllArguments;
  if (removed.executablePath !== '' && !lacksArguments) return true;
  return Date.parse(kept.lastObservedTimestamp) >= Date.parse(removed.lastObservedTimestamp);
}
