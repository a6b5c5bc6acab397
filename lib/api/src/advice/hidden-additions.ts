// An injection shows only beside the command to which it adds. These questions find the shell commands that may be one
// although the violations of their caller lack that command, or show only a similar one.
import { finishSteps } from '../base/steps.ts';
import { findHidingGrants } from '../policy/changes/narrowing.ts';
import type { NarrowScope } from '../policy/exceptions/narrow-scope.ts';
import type { RecordedExec } from '../policy/recorded-exec.ts';
import { listEntryExamples } from '../policy/shell-offer/command-offer.ts';
import {
  type CommandStructure,
  findAddition,
  type Piece,
  programsOf,
  structureOf,
  toShellCommand,
} from '../policy/shell-offer/text-structure.ts';
import { isPerRunKind, repositoryOfRecord, workloadOfRecord } from '../resources/pod-workload.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { fromExceptedWorkload, isCustomKind, isSameWorkload } from '../resources/workload.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import type { LostEvidence } from '../resources/workload-policy-status.ts';
import { isOfImage } from '../schema/image-reference.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { operandUseOf } from '../shell/operand-use.ts';
import { hasUntrackedLosses } from '../status/violations/lost-evidence.ts';
import { toLosses } from '../status/violations/narrowed-rules.ts';
import type { AdvisedExec } from './case.ts';

const OPERATOR_KINDS: ReadonlySet<Piece['kind']> = new Set([
  'separator',
  'redirection',
  'comment',
  'expansion',
]);
/** Such as the `$` of the program `"$(id)"`, or the `;` of `env sh -c 'date; id'`. */
const OPERATOR_CHARACTER = /[;&|<>`$\n]/;

/** The answer takes the size of the whole policy, and each entry asks for it. */
const knownLosses = new WeakMap<WorkloadPolicy, readonly LostEvidence[] | 'untracked'>();
/** Such as `"$(id)"`. Without quotes, the parentheses and backquotes are separators. */
const SUBSTITUTION = /\$\(|`/;

/** Whether a shell command has an operator or a substitution. Quoted ones count if a program may run them, as `su -c` does. */
export function hasOperator(exec: RecordedExec): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const isReadAgain = structure.textIndex === undefined || programsOf(structure).some(mayRunOperands);
  return structure.pieces.some(
    ({ kind, raw }) =>
      OPERATOR_KINDS.has(kind) || ((isReadAgain || kind === 'program') && OPERATOR_CHARACTER.test(raw)),
  );
}

function mayRunOperands(program: string): boolean {
  const use = operandUseOf(program);
  return use !== 'data' && use !== 'unknown';
}

/** Whether it may add to another exec, or to an entry. That also holds for some honest commands, so it shows no intruder. */
export function addsToAny(
  exec: RecordedExec,
  others: readonly RecordedExec[],
  rules: Settings | undefined,
): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const bases = others.flatMap((other) => findStructure(other) ?? []);
  if (bases.some((base) => findAddition(structure, base) !== undefined)) return true;
  const listed = listEntryExamples(rules).map((each) => each.structure);
  return [...bases, ...listed].some((base) => resemblesAddition(structure, base));
}

/** An injection can replace a word of the structure, as `rake x; id` does in `rake mail`, or come first, as in `id; rake mail`. */
function resemblesAddition(structure: CommandStructure, base: CommandStructure): boolean {
  if (structure.inner && base.inner && resemblesAddition(structure.inner, base.inner)) return true;
  if (countCommands(structure) <= countCommands(base)) return false;
  const names = structure.named.map(({ name }) => name);
  const missing = base.named.filter(({ name }) => !names.includes(name));
  if (names[0] !== base.named[0]?.name) return missing.length === 0;
  return missing.length <= 1 || missing.every(({ kind }) => kind === 'subcommand');
}

/** It grows with each further command or substitution. */
function countCommands({ named }: CommandStructure): number {
  return named.filter(({ kind, raw }) => kind === 'separator' || SUBSTITUTION.test(raw)).length;
}

/**
 * Whether the status, or a node, may have lost a shell command of the containers that an exception covers. The age of
 * the loss does not matter: a rare command need not have run again.
 *
 * @param covered the known execs of these containers
 */
export function hasLostCommands(
  policy: WorkloadPolicy,
  scope: NarrowScope | undefined,
  covered: readonly AdvisedExec[],
): boolean {
  const losses = knownLosses.get(policy) ?? listLosses(policy);
  knownLosses.set(policy, losses);
  if (losses === 'untracked' || covered.some(isOnlyCounted)) return true;
  return losses.some((loss) => covered.some((exec) => mayConcern(loss, exec, scope)));
}

/** An exception with an end hides the commands that it allows, and the status notes that only once it is removed. */
function listLosses({ spec, status }: WorkloadPolicy): LostEvidence[] | 'untracked' {
  if (status !== undefined && hasUntrackedLosses(status)) return 'untracked';
  const grants = finishSteps(findHidingGrants(spec.exceptions ?? [], spec));
  return [...(status?.lostEvidence ?? []), ...grants.flatMap((grant) => toLosses(grant, grant.until))];
}

/** The node had no room for the path, or for the arguments. */
function isOnlyCounted(exec: AdvisedExec): boolean {
  if (exec.isLearned === true) return false;
  return exec.executablePath === '' || (exec.arguments === undefined && exec.argumentsTruncated === true);
}

function mayConcern(loss: LostEvidence, exec: AdvisedExec, scope: NarrowScope | undefined): boolean {
  if (loss.workload === undefined) return loss.image === undefined || mayHaveImage(exec, loss.image);
  const workload = workloadOfRecord(exec) ?? { kind: 'Pod', name: exec.podName ?? '' };
  if (scope?.workload === undefined) {
    // An earlier run or revision had another name, and its loss does not show its image. Runs can also differ in kind.
    const { kind } = fromExceptedWorkload(loss.workload);
    if (kind === workload.kind || (mayBeRun(kind) && mayBeRun(workload.kind))) return true;
  }
  // Either name can be cut short.
  return isSameWorkload(loss.workload, workload) || isSameWorkload(workload, loss.workload);
}

/** A node can report an image only by its ID. */
function mayHaveImage(exec: AdvisedExec, image: string): boolean {
  if (repositoryOfRecord(exec) === undefined) return exec.isLearned !== true;
  return isOfImage(image, exec.image ?? '');
}

function mayBeRun(kind: string): boolean {
  return isPerRunKind(kind) || isCustomKind(kind);
}

function findStructure(exec: RecordedExec): CommandStructure | undefined {
  const command = hasShellName(exec.executablePath, 'restricted') ? toShellCommand(exec) : undefined;
  return command && structureOf(command);
}
