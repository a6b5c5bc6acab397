// Decides whether the violations of a workload may be missing one of its shell commands. An injection such as
// `ping a; id` is recognized by comparing it with the record of `ping a`. Without that record, the injection would pass
// for a command of the application.
import { recordsOf } from '../evidence/links.ts';
import type { NarrowScope } from '../evidence/narrow-scope.ts';
import {
  isPerRunKind,
  repositoryOfRecord,
  workloadOrPodOf,
} from '@runtime-enforcer/api/resources/pod-workload';
import { isCustomKind } from '@runtime-enforcer/api/resources/workload';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { LostEvidence } from '@runtime-enforcer/api/resources/workload-policy-status';
import { isOfImage } from '@runtime-enforcer/api/schema/image-reference';
import { EvidenceGaps, mayBeSameWorkload } from '../evidence/evidence-gaps.ts';
import { isOfNamespace, mayHideShellCommands } from '@runtime-enforcer/api/status/violations/lost-evidence';
import type { AdvisedExec, Case } from './case.ts';

type Subject = Pick<Case, 'policy' | 'policies' | 'workloads' | 'exec' | 'scope'>;

/**
 * A workload counts as newer than a loss only if it was created this much later. If the loss comes from an edit of the
 * policy, a node that is slow to get the edit still allows the removed shell command, and so does not report it.
 */
const NEWER_BY_MS = 600_000;

/** Caches each policy's lost violations. Finding them reads the whole policy, and they are needed many times. */
const knownGaps = new WeakMap<WorkloadPolicy, EvidenceGaps>();

/**
 * Whether the record of a shell command may have been lost, on a node or from the policy's status. Only the containers
 * to which a new exception would apply are considered. An old loss still counts, because a rare command may not have
 * run again since. But a loss that is recorded for the whole namespace can be ignored for a workload that was created
 * later (see {@link isNewerThan}).
 * @param covered the known execs of those containers
 */
export function hasLostCommands(subject: Subject, covered: readonly AdvisedExec[]): boolean {
  const { policy, scope } = subject;
  const gaps = knownGaps.getOrInsertComputed(policy, () => new EvidenceGaps(policy.status, policy.spec));
  if (gaps.isUntracked || covered.some(isOnlyCounted)) return true;
  return gaps
    .listLosses()
    .filter(mayHideShellCommands)
    .filter((loss) => !(isOfNamespace(loss) && isNewerThan(subject, loss)))
    .some((loss) => covered.some((exec) => mayConcern(loss, exec, scope)));
}

/**
 * Whether a workload was created after violations were lost, so that the loss cannot concern it. Its object, pods,
 * proposals and violations must all be more than {@link NEWER_BY_MS} newer than `lostAt`. A Job, or a Deployment that
 * an operator generates for each version, never qualifies, because its predecessor ran the same commands under another
 * name. Nor does a custom resource, because its pods may be one-off too.
 */
function isNewerThan({ policies, workloads, exec, scope }: Subject, { lostAt }: LostEvidence): boolean {
  if (scope?.workload === undefined || exec.imageReason === 'revision') return false;
  const { workload } = scope;
  if (mayBeRun(workload.kind)) return false;
  const creationTimes = workloads?.listCreationTimes(workload);
  if (creationTimes === undefined) return false;
  const records = policies
    .flatMap(recordsOf)
    .filter((record) => mayBeSameWorkload(workload, workloadOrPodOf(record)));
  const times = [...creationTimes, ...records.map((record) => record.firstObservedTimestamp)];
  return times.every((time) => time !== undefined && Date.parse(time) > Date.parse(lostAt) + NEWER_BY_MS);
}

/** Whether a node could only count a violation, for example because it had no room for the path or the arguments. */
function isOnlyCounted(exec: AdvisedExec): boolean {
  if (exec.isLearned === true) return false;
  return exec.executablePath === '' || (exec.arguments === undefined && exec.argumentsTruncated === true);
}

/**
 * Whether an entry of `lostEvidence`, which records that violations were lost, may be about the workload of an exec.
 * When in doubt, this function returns true. It returns true more often than {@link EvidenceGaps.of} for two reasons: a
 * violation may not name its image, and an exception for an image also covers workloads that do not exist yet.
 */
function mayConcern(loss: LostEvidence, exec: AdvisedExec, scope: NarrowScope | undefined): boolean {
  if (loss.workload === undefined) return loss.image === undefined || mayHaveImage(exec, loss.image);
  const workload = workloadOrPodOf(exec);
  if (scope?.workload === undefined) {
    // The new exception would name an image, so it would also cover earlier Jobs or versions that had other names.
    // `loss` names a workload, but not that workload's image. To be safe, assume that it had the same image if both
    // workloads are of the same kind, or if both may create one-off pods, as a Job or a custom resource does.
    const { kind } = loss.workload;
    if (kind === workload.kind || (mayBeRun(kind) && mayBeRun(workload.kind))) return true;
  }
  return mayBeSameWorkload(loss.workload, workload);
}

/** Whether an exec may be from the given image. A violation whose image is known only by its ID may be from any. */
function mayHaveImage(exec: AdvisedExec, image: string): boolean {
  if (repositoryOfRecord(exec) === undefined) return exec.isLearned !== true;
  return isOfImage(image, exec.image ?? '');
}

function mayBeRun(kind: string): boolean {
  return isPerRunKind(kind) || isCustomKind(kind);
}
