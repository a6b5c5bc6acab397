// Remembers how the workloads of one namespace were protected at earlier scrapes, and counts those that have lost a
// protection. protection-metrics.ts says what a protection is.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { isPerRunKind } from '@runtime-enforcer/api/resources/pod-workload';
import type { Protection } from '../pods/workload-protection.ts';
import { findSidecarUsers } from './sidecar-images.ts';

/**
 * The most workloads of one namespace whose past protection is remembered. The limit saves memory in a namespace where
 * many pods with new names come and go.
 */
const MAX_REMEMBERED_WORKLOADS = 10_000;
/**
 * A workload counts as having lost its protection if it was last protected more than `MISSING_FOR_MS` ago, but less
 * than `HOUR_MS` ago. The chart's Prometheus rule `runtime_enforcer:workload_lost_protection:bool` uses the same two
 * durations, and also `AFTER_RUN_MS`.
 */
const MISSING_FOR_MS = 300_000;
const HOUR_MS = 3_600_000;
/** How long a Job or a CronJob still counts after its pod has ended. The alert needs five minutes to fire. */
const AFTER_RUN_MS = 600_000;
/**
 * How long a workload without pods is remembered. Its replacement may appear an hour later, and then counts for another
 * hour.
 */
const REMEMBERED_FOR_MS = 2 * HOUR_MS;
/** How long a CronJob is remembered after a run, so that the first run of a nightly CronJob's replacement counts. */
const CRON_JOB_REMEMBERED_FOR_MS = 25 * HOUR_MS;
/** The shortest time between two requests that ask whether the same CronJob still exists. */
const CHECK_AGAIN_MS = 60_000;
/**
 * The metrics record each policy that protects a workload, and also whether the workload as a whole has the state
 * `protected`. For the latter, this value takes the place of the policy's name.
 */
export const WHOLE_WORKLOAD = '';

/** A workload that has pods. */
export interface WorkloadProtection {
  readonly kind: string;
  readonly name: string;
  /** Undefined if every pod has the state "not confirmed" or "exempt". */
  readonly protection: Protection | undefined;
  /** The images of the containers in `spec.containers` of the oldest pod, in that order and without tags. */
  readonly repositories: readonly string[];
  /** The creation time of the oldest pod. */
  readonly createdAtMs: number;
}

interface RememberedWorkload {
  /** The workload as it was when it last had pods. */
  readonly latest: WorkloadProtection;
  readonly seenAtMs: number;
  readonly appearedAtMs: number;
  /**
   * The time at which each policy was last seen to protect the workload. The key `WHOLE_WORKLOAD` has the time at which
   * the workload last had the state `protected`.
   */
  readonly protectedAtMs: Map<string, number>;
  /** For a CronJob, what the API server has answered since the last run. */
  check?: { readonly atMs: number; readonly isDeleted: boolean };
}

interface ReplacementRule {
  readonly canBeReplaced: (workload: RememberedWorkload) => boolean;
  readonly canReplace: (kind: string) => boolean;
  /** The longest time from the last pod of a workload to the first pod of its replacement. */
  readonly maxPauseMs: number;
}

/**
 * Which kinds of workloads can replace each other. The image alone does not show a replacement, because the Deployment,
 * the CronJobs and the Jobs of an application usually have the same image.
 */
const REPLACEMENT_RULES: readonly ReplacementRule[] = [
  {
    canBeReplaced: ({ latest }) => !isBatchKind(latest.kind),
    canReplace: (kind) => !isBatchKind(kind),
    maxPauseMs: HOUR_MS,
  },
  {
    canBeReplaced: ({ latest }) => latest.kind === 'Job',
    canReplace: (kind) => kind === 'Job',
    maxPauseMs: HOUR_MS,
  },
  // A CronJob without pods is usually just between two runs, so it counts only if it has been deleted.
  {
    canBeReplaced: ({ check }) => check?.isDeleted === true,
    canReplace: (kind) => kind === 'CronJob',
    maxPauseMs: CRON_JOB_REMEMBERED_FOR_MS,
  },
];

export function keyOf({ kind, name }: WorkloadProtection): string {
  return `${kind}/${name}`;
}

export class ProtectionHistory {
  readonly #workloads = new Map<string, RememberedWorkload>();
  /** The workloads that had pods at the latest call of `record`. */
  #running = new Set<RememberedWorkload>();

  /** The number of remembered workloads. */
  get size(): number {
    return this.#workloads.size;
  }

  /** @param workloads all workloads of the namespace that have pods now */
  record(workloads: readonly WorkloadProtection[], nowMs: number): void {
    this.#forget(nowMs);
    this.#running = new Set();
    for (const workload of workloads) {
      const remembered = update(this.#workloads.get(keyOf(workload)), workload, nowMs);
      setNewest(this.#workloads, keyOf(workload), remembered, MAX_REMEMBERED_WORKLOADS);
      this.#running.add(remembered);
    }
  }

  /**
   * Asks whether the protected CronJobs still exist whose image a new unprotected CronJob runs. Call it between `record`
   * and `countLost`.
   * @param exists resolves with undefined if it could not find out
   */
  async checkCronJobs(exists: (name: string) => Promise<boolean | undefined>, nowMs: number): Promise<void> {
    const cronJobs = [...this.#workloads.values()].filter(({ latest }) => latest.kind === 'CronJob');
    const suspectImages = new Set(
      cronJobs
        .filter(
          (each) => nowMs - each.appearedAtMs < 2 * HOUR_MS && this.#isActiveAndUnprotected(each, nowMs),
        )
        .flatMap(({ latest }) => latest.repositories),
    );
    for (const cronJob of cronJobs) {
      if (this.#running.has(cronJob) || !wasProtectedAtEnd(cronJob)) continue;
      if (!cronJob.latest.repositories.some((image) => suspectImages.has(image))) continue;
      if (nowMs - (cronJob.check?.atMs ?? -Infinity) < CHECK_AGAIN_MS) continue;
      const isThere = await exists(cronJob.latest.name);
      if (isThere === undefined) return;
      cronJob.check = { atMs: nowMs, isDeleted: !isThere };
    }
  }

  countLost(nowMs: number): number {
    const all = [...this.#workloads.values()];
    const lost = all.filter((workload) => this.#hasLostProtection(workload, nowMs));
    const replacements = REPLACEMENT_RULES.flatMap((rule) => this.#findReplacements(rule, all, nowMs));
    return new Set([...lost, ...replacements]).size;
  }

  /**
   * Forgets a Job or another one-off pod that had no protection as soon as it stops counting, because a cluster can start
   * hundreds of them a minute. If such Jobs had a sidecar, the last Job with each list of images stays as long as other
   * workloads do. Without that Job, two unrelated workloads with the sidecar's image could look like a replacement.
   */
  #forget(nowMs: number): void {
    const keptImageLists = new Set<string>();
    const newestFirst = [...this.#workloads].toReversed();
    for (const [key, workload] of newestFirst) {
      const keptForMs = workload.latest.kind === 'CronJob' ? CRON_JOB_REMEMBERED_FOR_MS : REMEMBERED_FOR_MS;
      if (nowMs - workload.seenAtMs >= keptForMs) this.#workloads.delete(key);
      else if (isUnprotectedRun(workload) && !hasRunRecently(workload, nowMs)) {
        const { repositories } = workload.latest;
        const imageList = repositories.join(' ');
        if (repositories.length > 1 && !keptImageLists.has(imageList)) keptImageLists.add(imageList);
        else this.#workloads.delete(key);
      }
    }
  }

  #hasLostProtection(workload: RememberedWorkload, nowMs: number): boolean {
    const { latest, protectedAtMs } = workload;
    if (latest.protection === undefined) return false;
    const hasEndedBetween = (minAgeMs: number, maxAgeMs: number): boolean =>
      protectedAtMs.values().some((atMs) => nowMs - atMs >= minAgeMs && nowMs - atMs < maxAgeMs);
    if (this.#running.has(workload) && hasEndedBetween(MISSING_FOR_MS, HOUR_MS)) return true;
    return hasRunRecently(workload, nowMs) && hasEndedBetween(AFTER_RUN_MS, HOUR_MS + AFTER_RUN_MS);
  }

  /**
   * Returns the unprotected workloads that have replaced a protected workload under another name. Two workloads belong
   * together if they share an image that no third workload runs as a sidecar.
   */
  #findReplacements(
    rule: ReplacementRule,
    all: readonly RememberedWorkload[],
    nowMs: number,
  ): RememberedWorkload[] {
    // Only the workload that ended last is kept for each image. Comparing all pairs of workloads would block the
    // controller in a namespace with thousands of Jobs.
    const endedByImage = new Map<string, RememberedWorkload>();
    for (const workload of all) {
      if (!rule.canBeReplaced(workload)) continue;
      if (this.#running.has(workload) || !wasProtectedAtEnd(workload)) continue;
      for (const image of workload.latest.repositories)
        if (workload.seenAtMs >= (endedByImage.get(image)?.seenAtMs ?? 0)) endedByImage.set(image, workload);
    }
    if (endedByImage.size === 0) return [];

    const sidecarUsers = findSidecarUsers(all.map(({ latest }) => latest));
    return all.filter((successor) => {
      if (!rule.canReplace(successor.latest.kind)) return false;
      if (!this.#isActiveAndUnprotected(successor, nowMs)) return false;
      return successor.latest.repositories.some((image) => {
        const ended = endedByImage.get(image);
        if (ended === undefined || ended === successor) return false;
        const users = sidecarUsers.get(image) ?? [];
        if (users.some((user) => user !== ended.latest && user !== successor.latest)) return false;
        const pauseMs = successor.appearedAtMs - ended.seenAtMs;
        const isClose = pauseMs >= -HOUR_MS && pauseMs <= rule.maxPauseMs;
        return isClose && nowMs - Math.max(successor.appearedAtMs, ended.seenAtMs) < HOUR_MS;
      });
    });
  }

  #isActiveAndUnprotected(workload: RememberedWorkload, nowMs: number): boolean {
    const { protection } = workload.latest;
    if (protection === undefined || protection.isProtected) return false;
    return this.#running.has(workload) || hasRunRecently(workload, nowMs);
  }
}

/** Whether the kind is a CronJob, a Job or another one-off pod. */
function isBatchKind(kind: string): boolean {
  return kind === 'CronJob' || isPerRunKind(kind);
}

/** Whether the workload has a batch kind, and still counts after its latest run. */
function hasRunRecently({ latest: { kind }, seenAtMs }: RememberedWorkload, nowMs: number): boolean {
  return isBatchKind(kind) && nowMs - seenAtMs < AFTER_RUN_MS;
}

function isUnprotectedRun({ latest, protectedAtMs }: RememberedWorkload): boolean {
  return isPerRunKind(latest.kind) && protectedAtMs.size === 0;
}

function update(
  known: RememberedWorkload | undefined,
  latest: WorkloadProtection,
  nowMs: number,
): RememberedWorkload {
  const protectedAtMs = known?.protectedAtMs ?? new Map<string, number>();
  for (const [name, atMs] of protectedAtMs)
    if (nowMs - atMs >= HOUR_MS + AFTER_RUN_MS) protectedAtMs.delete(name);
  for (const policy of latest.protection?.denyingPolicies ?? []) protectedAtMs.set(policy, nowMs);
  if (latest.protection?.isProtected === true) protectedAtMs.set(WHOLE_WORKLOAD, nowMs);
  // The age of the pods dates a workload that is seen for the first time. Otherwise every workload would seem new to a
  // controller that has just become the leader. A workload that was protected until it lost its pods is dated anew,
  // because the two Deployments of a blue-green release take turns.
  const isBack = known?.latest.protection?.isProtected === true && latest.createdAtMs > known.seenAtMs;
  const appearedAtMs = known === undefined || isBack ? latest.createdAtMs : known.appearedAtMs;
  return { latest, seenAtMs: nowMs, appearedAtMs, protectedAtMs };
}

/** The last minutes do not count, because an upgrade may delete a workload's policy shortly before its pods end. */
function wasProtectedAtEnd({ seenAtMs, protectedAtMs }: RememberedWorkload): boolean {
  return seenAtMs - (protectedAtMs.get(WHOLE_WORKLOAD) ?? -Infinity) < MISSING_FOR_MS;
}
