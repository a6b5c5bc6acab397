// What a status does not show of a workload: violations that it lost, and records that lack what the rules decide by.
// Such a gap keeps the workload from being judged until it has started again.
import { AFTER_ALL_ENDS, rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import { isHiddenByRedaction, mayBeDropped } from '../../policy/recorded-exec.ts';
import { listedTexts } from '../../policy/shell-offer/command-offer.ts';
import { isPerRunKind } from '../../resources/pod-workload.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { isSameWorkload, type PodWorkload } from '../../resources/workload.ts';
import type { LostEvidence, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { later } from '../../schema/timestamp.ts';
import { hasUntrackedLosses, isKnownSession, isOfNamespace, toLoss } from './lost-evidence.ts';
import { isAllowedNow } from './violation-status.ts';

const GAP_DESCRIPTIONS = {
  record: 'the status lost one of its violations',
  namespace: 'the status lost violations of unknown workloads',
  overflow: 'its node counted violations without their paths',
  shellCommand: 'it started a shell whose command was not recorded in full',
} as const;

type GapCause = keyof typeof GAP_DESCRIPTIONS;

export interface EvidenceSubject {
  readonly workload: PodWorkload;
  /** They identify a Job or a bare pod. */
  readonly images: readonly (readonly [container: string, image: string])[];
  /** The creation of its newest pod that has become ready or has succeeded, in milliseconds since 1970. */
  readonly lastStartMs: number | undefined;
}

export interface EvidenceGap {
  readonly cause: GapCause;
  /** Milliseconds since 1970. */
  readonly lostMs: number;
  /** False once the workload has started again. */
  readonly isBlocking: boolean;
}

/** The gaps in the status of one policy. */
export class EvidenceGaps {
  readonly #spec: WrittenRules;
  readonly #losses: { readonly cause: GapCause; readonly loss: LostEvidence }[] = [];
  /** The controller does not note losses, so no start is known to have had none. */
  readonly #isUntracked: boolean;

  /** @param spec the rules by which the workloads are judged */
  constructor(status: WorkloadPolicyStatus | undefined, spec: WrittenRules) {
    this.#spec = spec;
    this.#isUntracked = status !== undefined && hasUntrackedLosses(status);
    if (status === undefined) return;
    for (const loss of status.lostEvidence ?? [])
      this.#losses.push({ cause: isOfNamespace(loss) ? 'namespace' : 'record', loss });
    const records = [
      ...status.violations,
      ...status.acknowledgedViolations.map(({ violation }) => violation),
    ];
    for (const record of records) {
      if (!this.isGap(record)) continue;
      const cause = record.executablePath === '' ? 'overflow' : 'shellCommand';
      this.#losses.push({ cause, loss: toLoss(record, record.lastObservedTimestamp) });
    }
    if (this.#isUntracked && records.length > 0) {
      const lostAt = records.map(({ lastObservedTimestamp }) => lastObservedTimestamp).reduce(later);
      this.#losses.push({ cause: 'namespace', loss: { lostAt } });
    }
  }

  /** The latest gap of each cause. Those that block come first. */
  of(subject: EvidenceSubject): EvidenceGap[] {
    const latestMs = new Map<GapCause, number>();
    for (const { cause, loss } of this.#losses) {
      if (concerns(loss, subject))
        latestMs.set(cause, Math.max(latestMs.get(cause) ?? 0, Date.parse(loss.lostAt)));
    }
    const { lastStartMs = -Infinity } = subject;
    const gaps = Array.from(latestMs, ([cause, lostMs]) => ({
      cause,
      lostMs,
      isBlocking: lastStartMs <= lostMs || (cause === 'namespace' && this.#isUntracked),
    }));
    return gaps.sort(
      (one, other) => Number(other.isBlocking) - Number(one.isBlocking) || other.lostMs - one.lostMs,
    );
  }

  /** Whether the record does not show if protect mode denies its exec. */
  isGap(record: ViolationRecord): boolean {
    // A file whose path the kernel could not resolve has a reason, and is denied.
    if (record.executablePath === '') return record.reason === undefined;
    if (record.reason !== 'Caller') return false;
    if (mayBeDropped(record) || isKnownSession(record)) return false;
    const { executables } = rulesForRecord(this.#spec, record, AFTER_ALL_ENDS);
    const mayFitEntry =
      record.arguments === undefined
        ? listedTexts(executables).length > 0
        : isHiddenByRedaction(executables, record);
    return mayFitEntry && !isAllowedNow(record, this.#spec, AFTER_ALL_ENDS);
  }

  /** The Jobs and bare pods that have lost a record. They may have neither a pod nor another record. */
  lostRuns(): { readonly image: string; readonly container: string }[] {
    return this.#losses.flatMap(({ cause, loss: { image, container } }) =>
      cause === 'record' && image !== undefined && container !== undefined ? [{ image, container }] : [],
    );
  }
}

/** A clause about the workload. */
export function describeGap({ cause, lostMs }: EvidenceGap): string {
  return `${GAP_DESCRIPTIONS[cause]} at ${new Date(lostMs).toISOString().slice(0, 19)}Z`;
}

function concerns(loss: LostEvidence, { workload, images }: EvidenceSubject): boolean {
  // Either name can be one that was derived from a pod's name, and so cut short.
  if (loss.workload !== undefined)
    return isSameWorkload(loss.workload, workload) || isSameWorkload(workload, loss.workload);
  if (loss.image === undefined) return true;
  return (
    isPerRunKind(workload.kind) &&
    images.some(([container, image]) => container === loss.container && repositoryOf(image) === loss.image)
  );
}
