// An injection shows only beside the command to which it adds. These questions find the shell commands that may be one
// although the violations of their caller lack that command, or show only a similar one.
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
import type { Settings } from '../resources/rule-settings.ts';
import { hasShellName } from '../shell/known-programs.ts';
import { operandUseOf } from '../shell/operand-use.ts';

const OPERATOR_KINDS: ReadonlySet<Piece['kind']> = new Set([
  'separator',
  'redirection',
  'comment',
  'expansion',
]);
/** Such as the `$` of the program `"$(id)"`, or the `;` of `env sh -c 'date; id'`. */
const OPERATOR_CHARACTER = /[;&|<>`$\n]/;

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

function findStructure(exec: RecordedExec): CommandStructure | undefined {
  const command = hasShellName(exec.executablePath, 'restricted') ? toShellCommand(exec) : undefined;
  return command && structureOf(command);
}
