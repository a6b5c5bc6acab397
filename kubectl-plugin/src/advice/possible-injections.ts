// Finds shell commands that may be injections although the violations do not prove it. An injection such as
// `ping a; id` is normally recognized by comparing it with the original command, `ping a`. The checks here are for
// callers whose violations lack that command, or have only a similar one.
import type { RecordedExec } from '@runtime-enforcer/api/policy/recorded-exec';
import { listEntryExamples } from '@runtime-enforcer/api/policy/suggestions/command-suggestion';
import {
  type CommandStructure,
  findAddedPart,
  type Piece,
  programsOf,
  structureOf,
  toShellCommand,
} from '@runtime-enforcer/api/policy/suggestions/command-structure';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { hasShellName } from '@runtime-enforcer/api/shell/known-programs';
import { operandUseOf } from '@runtime-enforcer/api/shell/operand-use';

const OPERATOR_KINDS: ReadonlySet<Piece['kind']> = new Set([
  'separator',
  'redirection',
  'comment',
  'expansion',
]);
/**
 * Matches an operator inside a word, such as the `$` in the program `"$(id)"`, or the `;` in `env sh -c 'date; id'`.
 */
const OPERATOR_CHARACTER = /[;&|<>`$\n]/;

/**
 * Matches a command substitution inside quotes, such as `"$(id)"`. An unquoted one is already parsed as a separator.
 */
const SUBSTITUTION = /\$\(|`/;

/**
 * Whether a shell command contains an operator such as `;` or `>`, a comment, or an expansion such as `$(id)`, `$HOME`
 * or `*`. An operator inside quotes counts too if a program may run the quoted string as a command, as `su -c` does.
 */
export function hasOperator(exec: RecordedExec): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const isReadAgain = structure.textIndex === undefined || programsOf(structure).some(mayRunOperands);
  return structure.pieces.some(
    ({ kind, raw }) =>
      OPERATOR_KINDS.has(kind) || ((isReadAgain || kind === 'program') && OPERATOR_CHARACTER.test(raw)),
  );
}

export function hasOption(exec: RecordedExec): boolean {
  return findStructure(exec)?.pieces.some(({ kind }) => kind === 'option') ?? false;
}

/**
 * Whether a shell command has an operator, and the rules list no command with the same programs, operators and
 * expansions. If `dump a | gzip` is listed, the pipe of `dump a b | gzip` is no sign of an injection.
 */
export function hasUnfamiliarOperator(exec: RecordedExec, rules: Settings | undefined): boolean {
  const structure = findStructure(exec);
  if (structure === undefined || !hasOperator(exec)) return false;
  const outline = outlineOf(structure);
  return !listEntryExamples(rules).some((listed) => outlineOf(listed.structure) === outline);
}

/** Returns a key for the parts of a shell command that decide what runs, and where its output is written. */
function outlineOf({ pieces }: CommandStructure): string {
  const words = pieces.filter(({ kind }) => kind !== 'blank');
  const decisive = words.filter(
    ({ kind, raw }, index) =>
      (kind !== 'operand' && kind !== 'option') ||
      OPERATOR_CHARACTER.test(raw) ||
      words[index - 1]?.kind === 'redirection',
  );
  return JSON.stringify(decisive.map(({ raw }) => raw));
}

function mayRunOperands(program: string): boolean {
  const use = operandUseOf(program);
  return use !== 'data' && use !== 'unknown';
}

/**
 * Whether a shell command may be an injection into one of `others`, or into a command that the rules list. Some
 * legitimate commands look like that too, so the result is a reason for a review, and no proof of an attack.
 */
export function addsToAny(
  exec: RecordedExec,
  others: readonly RecordedExec[],
  rules: Settings | undefined,
): boolean {
  const structure = findStructure(exec);
  if (structure === undefined) return false;
  const bases = others.flatMap((other) => findStructure(other) ?? []);
  if (bases.some((base) => findAddedPart(structure, base) !== undefined)) return true;
  const listed = listEntryExamples(rules).map((each) => each.structure);
  return [...bases, ...listed].some((base) => resemblesAddition(structure, base));
}

/**
 * Whether a shell command looks like `base` with a further command injected. The injection may also replace a word or
 * come first: both `rake x; id` and `id; rake mail` resemble `rake mail`.
 */
function resemblesAddition(structure: CommandStructure, base: CommandStructure): boolean {
  if (structure.inner && base.inner && resemblesAddition(structure.inner, base.inner)) return true;
  if (countCommands(structure) <= countCommands(base)) return false;
  const names = structure.named.map(({ name }) => name);
  const missing = base.named.filter(({ name }) => !names.includes(name));
  if (names[0] !== base.named[0]?.name) return missing.length === 0;
  return missing.length <= 1 || missing.every(({ kind }) => kind === 'subcommand');
}

/** Returns the number of separators and substitutions in a shell command, which grows with each further command. */
function countCommands({ named }: CommandStructure): number {
  return named.filter(({ kind, raw }) => kind === 'separator' || SUBSTITUTION.test(raw)).length;
}

function findStructure(exec: RecordedExec): CommandStructure | undefined {
  const command = hasShellName(exec.executablePath, 'restricted') ? toShellCommand(exec) : undefined;
  return command && structureOf(command);
}
