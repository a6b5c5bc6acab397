// An injection shows only beside the command to which it adds. These questions find the shell commands that may be one
// although the violations of their caller lack that command.
import type { NarrowScope } from '../policy/exceptions/narrow-scope.ts';
import type { RecordedExec } from '../policy/recorded-exec.ts';
import {
  type CommandStructure,
  findAddition,
  type Piece,
  programsOf,
  structureOf,
  toShellCommand,
} from '../policy/shell-offer/text-structure.ts';
import { workloadOfRecord } from '../resources/pod-workload.ts';
import { isSameWorkload } from '../resources/workload.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { LostEvidence, WorkloadPolicyStatus } from '../resources/workload-policy-status.ts';
import { isOfImage } from '../schema/image-reference.ts';
import { hasShellName, isShell } from '../shell/known-programs.ts';
import { hasUntrackedLosses } from '../status/violations/lost-evidence.ts';
import type { AdvisedExec } from './case.ts';

const OPERATOR_KINDS: ReadonlySet<Piece['kind']> = new Set([
  'separator',
  'redirection',
  'comment',
  'expansion',
]);
/** Such as the `$` of the program `"$(id)"`, or the `;` of `env sh -c 'date; id'`. */
const OPERATOR_CHARACTER = /[;&|<>`$\n]/;

/** The answer takes the size of the whole status, and each entry asks for it. */
const untracked = new WeakMap<WorkloadPolicyStatus, boolean>();

/** Whether a shell command has an operator or a substitution. Quoted ones count if it starts another shell. */
export function hasOperator(exec: RecordedExec): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const isReadAgain = structure.textIndex === undefined || programsOf(structure).some(isShell);
  return structure.pieces.some(
    ({ kind, raw }) =>
      OPERATOR_KINDS.has(kind) || ((isReadAgain || kind === 'program') && OPERATOR_CHARACTER.test(raw)),
  );
}

export function addsToAny(exec: RecordedExec, others: readonly RecordedExec[]): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const bases = others.flatMap((other) => findStructure(other) ?? []);
  return bases.some((base) => findAddition(structure, base) !== undefined);
}

/**
 * Whether the status, or a node, may have lost a shell command of the containers that an exception covers. The age of
 * the loss does not matter: a rare command need not have run again.
 *
 * @param covered the known execs of these containers
 */
export function hasLostCommands(
  { status }: WorkloadPolicy,
  scope: NarrowScope | undefined,
  covered: readonly AdvisedExec[],
): boolean {
  if (status === undefined) return false;
  const isUntracked = untracked.get(status) ?? hasUntrackedLosses(status);
  untracked.set(status, isUntracked);
  if (isUntracked || covered.some(isOnlyCounted)) return true;
  return (status.lostEvidence ?? []).some((loss) => covered.some((exec) => mayConcern(loss, exec, scope)));
}

/** The node had no room for the path, or for the arguments. */
function isOnlyCounted(exec: AdvisedExec): boolean {
  if (exec.isLearned === true) return false;
  return exec.executablePath === '' || (exec.arguments === undefined && exec.argumentsTruncated === true);
}

function mayConcern(loss: LostEvidence, exec: AdvisedExec, scope: NarrowScope | undefined): boolean {
  if (loss.workload === undefined) return loss.image === undefined || isOfImage(loss.image, exec.image ?? '');
  const workload = workloadOfRecord(exec) ?? { kind: 'Pod', name: exec.podName ?? '' };
  // An earlier run or revision had another name, and its loss does not show its image.
  if (scope?.workload === undefined) return loss.workload.kind === workload.kind;
  // Either name can be cut short.
  return isSameWorkload(loss.workload, workload) || isSameWorkload(workload, loss.workload);
}

function findStructure(exec: RecordedExec): CommandStructure | undefined {
  const command = hasShellName(exec.executablePath, 'restricted') ? toShellCommand(exec) : undefined;
  return command && structureOf(command);
}
