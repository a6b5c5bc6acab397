// Finds the reasons why a policy's status may not show everything that a workload ran. Each is called a "gap":
// violations were lost, earlier or temporary rules allowed more, or a record lacks its path or its shell command. After
// a gap, the time for which the workload has been monitored starts again from zero.
import { finishSteps } from '@runtime-enforcer/api/base/steps';
import { findHidingRules } from '@runtime-enforcer/api/policy/changes/narrowing';
import {
  AFTER_ALL_ENDS,
  rulesForRecord,
  type WrittenRules,
} from '@runtime-enforcer/api/policy/effective-rules';
import { isHiddenByRedaction, mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import { listedCommands } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import { isPerRunKind } from '@runtime-enforcer/api/resources/pod-workload';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { isSameWorkload, type PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type {
  LostEvidence,
  WorkloadPolicyStatus,
} from '@runtime-enforcer/api/resources/workload-policy-status';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import {
  hasUntrackedLosses,
  isKnownSession,
  isOfNamespace,
  toLoss,
} from '@runtime-enforcer/api/status/violations/lost-evidence';
import { toLosses } from '@runtime-enforcer/api/status/violations/narrowed-rules';
import { isAllowedNow } from '@runtime-enforcer/api/status/violations/violation-status';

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
  /**
   * The related workloads that use the same images, such as other Jobs, or the other Deployments that an
   * operator generated for each version. If one of them has lost violations, this workload is treated as if it had lost
   * them too.
   */
  readonly relatives?: readonly PodWorkload[];
  readonly images: readonly (readonly [container: string, image: string])[];
}

export interface EvidenceGap {
  readonly cause: GapCause;
  /**
   * The time up to which violations may be missing, in milliseconds since 1970. If they are missing because a temporary
   * exception allows their execs, this is the time at which the exception ends, which can be in the future.
   */
  readonly lostMs: number;
  /** The violation that lacks its path or its shell command, if that is the cause of the gap. */
  readonly record?: ViolationRecord | undefined;
}

export interface LostScope extends LostEvidence {
  /**
   * Whether the missing violations can belong to any kind of workload. Violations that are identified by an image and a
   * container name normally belong to a Job or another one-off pod. But if the rules for the image became stricter,
   * every workload that uses the image is affected.
   */
  readonly isOfAnyKind: boolean;
}

/** The reasons why one policy's status may not show every exec that protect mode would deny, each with its time. */
export class EvidenceGaps {
  readonly #spec: WrittenRules;
  readonly #losses: (Omit<EvidenceGap, 'lostMs'> & { readonly loss: LostEvidence })[] = [];
  /**
   * Whether an old controller may have dropped violations without recording that in `status.lostEvidence`. If so, it is
   * unknown which workloads lost violations and when, so any violation may be missing from the status.
   */
  readonly isUntracked: boolean;

  /**
   * Collects the reasons why a policy's status may be missing violations. They come from the status itself, and from
   * temporary exceptions, because an exec that such an exception allows is not reported.
   * @param spec the rules that protect mode would enforce
   * @param reporting the rules that were in force while the status was written
   */
  constructor(status: WorkloadPolicyStatus | undefined, spec: WrittenRules, reporting = spec) {
    this.#spec = spec;
    this.isUntracked = status !== undefined && hasUntrackedLosses(status);
    for (const grant of finishSteps(findHidingRules(reporting.exceptions ?? [], spec)))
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

  /** Returns the reasons why the status may be missing violations of one workload, the latest first. */
  of(subject: EvidenceSubject): EvidenceGap[] {
    return this.#losses
      .filter(({ loss }) => concerns(loss, subject))
      .map(({ loss, ...gap }) => ({ ...gap, lostMs: Date.parse(loss.lostAt) }))
      .sort((one, other) => other.lostMs - one.lostMs);
  }

  /**
   * Returns the recorded times up to which violations may be missing. They come from `status.lostEvidence`, and from
   * temporary exceptions, because an exec that such an exception allows is not reported.
   */
  listLosses(): LostEvidence[] {
    return this.#losses.filter(({ record }) => record === undefined).map(({ loss }) => loss);
  }

  /**
   * Returns the workloads whose violations may be missing from the status. Each is identified by its name, or by an
   * image and a container name. This also finds a workload that has no pod and no violation left.
   */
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

  /**
   * Whether a violation is too incomplete to decide if protect mode would deny its exec. Such a violation lacks the
   * program's path or the shell command.
   */
  isGap(record: ViolationRecord): boolean {
    // A record without a path has two possible causes. If `reason` is missing too, the node could only count the
    // violations, so the program is unknown. If `reason` is set, the kernel could not resolve the file's path. No
    // allowed path can match such a file, so no information is missing.
    if (record.executablePath === '') return record.reason === undefined;
    if (record.reason !== 'Caller') return false;
    if (mayBeDropped(record) || isKnownSession(record)) return false;
    const { executables } = rulesForRecord(this.#spec, record, AFTER_ALL_ENDS);
    const mayFitEntry =
      record.arguments === undefined
        ? listedCommands(executables).length > 0
        : isHiddenByRedaction(executables, record);
    return mayFitEntry && !isAllowedNow(record, this.#spec, AFTER_ALL_ENDS);
  }
}

/** Returns a clause that says why and when violations were missed, for the message on why a workload is not ready. */
export function describeGap({ cause, lostMs }: EvidenceGap): string {
  return `${GAP_DESCRIPTIONS[cause]} at ${new Date(lostMs).toISOString().slice(0, 19)}Z`;
}

/**
 * Whether two names may refer to the same workload. They need not be equal, because a workload name that was derived
 * from a pod name can be truncated.
 */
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
