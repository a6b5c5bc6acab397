// Decides whether the violations of a workload may lack one of its shell commands. An injection such as `ping a; id` is
// recognised beside the record of `ping a`, so without that record it would pass for a command of the application.
import { recordsOf } from '../policy/links.ts';
import type { NarrowScope } from '../policy/exceptions/narrow-scope.ts';
import { isPerRunKind, repositoryOfRecord, workloadOfRecord } from '../resources/pod-workload.ts';
import { fromExceptedWorkload, isCustomKind, type PodWorkload } from '../resources/workload.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { LostEvidence } from '../resources/workload-policy-status.ts';
import { isOfImage } from '../schema/image-reference.ts';
import { EvidenceGaps, mayBeSameWorkload } from '../status/violations/evidence-gaps.ts';
import { isOfNamespace, mayHideShellCommands } from '../status/violations/lost-evidence.ts';
import type { AdvisedExec, Case } from './case.ts';

type Subject = Pick<Case, 'policy' | 'policies' | 'workloads' | 'exec' | 'scope'>;

/** Finding the losses takes time in proportion to the whole policy, and every shell command needs them. */
const knownGaps = new WeakMap<WorkloadPolicy, EvidenceGaps>();

/**
 * Whether the status, or a node, may have lost a shell command of the containers that an exception covers. A loss does not
 * expire, because a rare command need not have run again. A loss of the whole namespace spares a workload that is newer.
 *
 * @param covered the known execs of these containers
 */
export function hasLostCommands(subject: Subject, covered: readonly AdvisedExec[]): boolean {
  const { policy, scope } = subject;
  const gaps = knownGaps.get(policy) ?? new EvidenceGaps(policy.status, policy.spec);
  knownGaps.set(policy, gaps);
  if (gaps.isUntracked || covered.some(isOnlyCounted)) return true;
  return gaps
    .listLosses()
    .filter(mayHideShellCommands)
    .filter((loss) => !(isOfNamespace(loss) && isNewerThan(subject, loss)))
    .some((loss) => covered.some((exec) => mayConcern(loss, exec, scope)));
}

/**
 * Whether the exception names one workload, and all that is known of that workload is newer than the loss. The age of a Job
 * or of a generated Deployment proves nothing, because its predecessor ran the same commands under another name.
 */
function isNewerThan({ policies, workloads, exec, scope }: Subject, { lostAt }: LostEvidence): boolean {
  if (scope?.workload === undefined || exec.imageReason === 'revision') return false;
  const workload = fromExceptedWorkload(scope.workload);
  if (mayBeRun(workload.kind)) return false;
  const creationTimes = workloads?.listCreationTimes(workload);
  if (creationTimes === undefined) return false;
  const records = policies
    .flatMap(recordsOf)
    .filter((record) => mayBeSameWorkload(workload, workloadOf(record)));
  const times = [...creationTimes, ...records.map((record) => record.firstObservedTimestamp)];
  return times.every((time) => time !== undefined && Date.parse(time) > Date.parse(lostAt));
}

/** The node had no room for the path, or for the arguments. */
function isOnlyCounted(exec: AdvisedExec): boolean {
  if (exec.isLearned === true) return false;
  return exec.executablePath === '' || (exec.arguments === undefined && exec.argumentsTruncated === true);
}

/**
 * This errs towards yes, and so accepts more than {@link EvidenceGaps.of}. The readiness check knows the pods and the
 * relatives of a workload, but a violation may lack its image, and an exception by image also covers future workloads.
 */
function mayConcern(loss: LostEvidence, exec: AdvisedExec, scope: NarrowScope | undefined): boolean {
  if (loss.workload === undefined) return loss.image === undefined || mayHaveImage(exec, loss.image);
  const workload = workloadOf(exec);
  if (scope?.workload === undefined) {
    // An earlier run or revision had another name, and its loss does not show its image. Runs can also differ in kind.
    const { kind } = fromExceptedWorkload(loss.workload);
    if (kind === workload.kind || (mayBeRun(kind) && mayBeRun(workload.kind))) return true;
  }
  return mayBeSameWorkload(loss.workload, workload);
}

function workloadOf(exec: AdvisedExec): PodWorkload {
  return workloadOfRecord(exec) ?? { kind: 'Pod', name: exec.podName ?? '' };
}

/** A node can report an image only by its ID. */
function mayHaveImage(exec: AdvisedExec, image: string): boolean {
  if (repositoryOfRecord(exec) === undefined) return exec.isLearned !== true;
  return isOfImage(image, exec.image ?? '');
}

function mayBeRun(kind: string): boolean {
  return isPerRunKind(kind) || isCustomKind(kind);
}
