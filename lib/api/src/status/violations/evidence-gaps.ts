// What a status does not show of a workload: violations that it lost, execs that wider rules have allowed, and records
// that lack what the rules decide by. The observation of the workload begins again after each such gap.
import { finishSteps } from '../../base/steps.ts';
import { findHidingGrants } from '../../policy/changes/narrowing.ts';
import { AFTER_ALL_ENDS, rulesForRecord, type WrittenRules } from '../../policy/effective-rules.ts';
import { isHiddenByRedaction, mayBeDropped } from '../../policy/recorded-exec.ts';
import { listedTexts } from '../../policy/shell-offer/command-offer.ts';
import { isPerRunKind } from '../../resources/pod-workload.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { isSameWorkload, type PodWorkload } from '../../resources/workload.ts';
import type { LostEvidence, WorkloadPolicyStatus } from '../../resources/workload-policy-status.ts';
import { repositoryOf } from '../../schema/image-reference.ts';
import { hasUntrackedLosses, isKnownSession, isOfNamespace, toLoss } from './lost-evidence.ts';
import { toLosses } from './narrowed-rules.ts';
import { isAllowedNow } from './violation-status.ts';

const GAP_DESCRIPTIONS = {
  record: 'the rules for the workload became stricter, or one of its violations was lost,',
  namespace: 'the rules for the namespace became stricter, or violations in the namespace were lost,',
  grant:
    'a temporary exception keeps violations of the workload from being reported until the exception ends',
  overflow: 'a node could only count violations of the workload, without recording the programs,',
  shellCommand: 'the workload started a shell whose command was not recorded in full',
} as const;

type GapCause = keyof typeof GAP_DESCRIPTIONS;

export interface EvidenceSubject {
  readonly workload: PodWorkload;
  /** The other runs or revisions that stand for it. Their losses are its own. */
  readonly relatives?: readonly PodWorkload[];
  readonly images: readonly (readonly [container: string, image: string])[];
}

export interface EvidenceGap {
  readonly cause: GapCause;
  /** Milliseconds since 1970. The end of a grant can lie in the future. */
  readonly lostMs: number;
  /** The record that lacks its path or its shell command. */
  readonly record?: ViolationRecord | undefined;
}

export interface LostScope extends LostEvidence {
  /** The rules of its image have narrowed, and nothing shows that a run has used them. */
  readonly isOfAnyKind: boolean;
}

/** The gaps in the status of one policy. */
export class EvidenceGaps {
  readonly #spec: WrittenRules;
  readonly #losses: (Omit<EvidenceGap, 'lostMs'> & { readonly loss: LostEvidence })[] = [];
  /** The controller does not note losses, so no time is known to have had none. */
  readonly isUntracked: boolean;

  /**
   * @param spec the rules by which the workloads are judged
   * @param reporting the rules under which the status was written
   */
  constructor(status: WorkloadPolicyStatus | undefined, spec: WrittenRules, reporting = spec) {
    this.#spec = spec;
    this.isUntracked = status !== undefined && hasUntrackedLosses(status);
    for (const grant of finishSteps(findHidingGrants(reporting.exceptions ?? [], spec)))
      for (const loss of toLosses(grant, grant.until)) this.#losses.push({ cause: 'grant', loss });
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
      this.#losses.push({ cause, record, loss: toLoss(record, record.lastObservedTimestamp) });
    }
  }

  /** The latest comes first. */
  of(subject: EvidenceSubject): EvidenceGap[] {
    return this.#losses
      .filter(({ loss }) => concerns(loss, subject))
      .map(({ loss, ...gap }) => ({ ...gap, lostMs: Date.parse(loss.lostAt) }))
      .sort((one, other) => other.lostMs - one.lostMs);
  }

  /** The entries of `lostEvidence`, and one for each exception with an end that hides violations. */
  listLosses(): LostEvidence[] {
    return this.#losses.filter(({ record }) => record === undefined).map(({ loss }) => loss);
  }

  /** The workloads and runs that a loss names. They may have left neither a pod nor a record. */
  listLostScopes(): LostScope[] {
    const losses = this.listLosses();
    const wholeImages = new Set(
      losses.flatMap(({ image, container }) => (container === undefined ? (image ?? []) : [])),
    );
    return losses
      .filter(
        ({ workload, image, container }) =>
          workload !== undefined || (image !== undefined && container !== undefined),
      )
      .map((loss) => ({ ...loss, isOfAnyKind: wholeImages.has(loss.image ?? '') }));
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
}

/** A clause about the workload. */
export function describeGap({ cause, lostMs }: EvidenceGap): string {
  return `${GAP_DESCRIPTIONS[cause]} at ${new Date(lostMs).toISOString().slice(0, 19)}Z`;
}

/** Either name can be one that was derived from a pod's name, and so cut short. */
export function mayBeSameWorkload(one: PodWorkload, other: PodWorkload): boolean {
  return isSameWorkload(one, other) || isSameWorkload(other, one);
}

function concerns(loss: LostEvidence, { workload, relatives = [], images }: EvidenceSubject): boolean {
  const { workload: named, image, container } = loss;
  if (named !== undefined) return [workload, ...relatives].some((each) => mayBeSameWorkload(named, each));
  if (image !== undefined && container !== undefined && !isPerRunKind(workload.kind)) return false;
  return images.some(
    ([name, own]) => (container ?? name) === name && (image === undefined || repositoryOf(own) === image),
  );
}
