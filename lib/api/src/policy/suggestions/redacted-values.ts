// Explains what a user must know or change before a placeholder replaces a redacted credential in a shell command. All
// strings here are clauses that are inserted into messages.
import { toUsualName } from '../../shell/operand-use.ts';
import { hasMark, marksOf } from '../../shell/redaction-mark.ts';
import type { CommandStructure, Piece } from './command-structure.ts';

export const PASS_OTHERWISE = 'pass the credential in an environment variable or a file';
export const MAY_BE_PRINTED =
  'if a command is denied, the application may print it with its credential, in a log or a response';
const MAY_BE_RUN =
  'the placeholder for the credential matches any text, which the program may run as a command';
const UNQUOTED =
  'the credential is not in quotes, so a new credential that contains a space or one of !"#$&\'()*;<>?[\\]^`{|}~ will be denied';

/**
 * Matches a URL that has a redacted credential before its host. A NUL character marks where a redacted value begins.
 */
const BEFORE_HOST = /:\/\/[^/?]*\0/;
const AFTER_HOST = /^[^\0]*:\/\/[^/?\0 ]+[/?][^ ]*$/;
const ASSIGNED = /^[\w.-]+=\0/;
/** Matches a value that is itself a command line, such as `cd /app && TOKEN=VALUE sync` or `mysqldump -pVALUE shop`. */
const COMMAND_LINE = /^(?:[\w./][\w./-]*|\w+=\S*) (?:.* )?(?:[A-Z][A-Z\d_]*=|-[\w-]+[= ]?)['"]?\0/s;
/** Matches a URL in a suggested rule whose host contains no placeholder. */
const CONSTANT_HOST = /:\/\/[^/?{]+[/?]/;
const DECLARING_BUILTIN = /^(?:declare|export|readonly|typeset)$/;

/**
 * The risk of a suggested rule in which a placeholder replaces a redacted value. `why` says why the user must approve
 * the rule explicitly, and `cost` says what an attacker could do with the rule.
 */
interface HiddenCost {
  readonly why: string;
  readonly cost: string;
}

/**
 * Yields the warnings for a word of a shell command whose credentials a suggested rule replaces with placeholders.
 * @param word that word with its placeholders, as it appears in the suggested rule
 */
export function* describeCredential({ raw, value = '' }: Piece, word: string): Generator<string> {
  if (!hasMark(raw)) return;
  if (!/['"]/.test(raw)) yield UNQUOTED;
  if (BEFORE_HOST.test(value))
    yield 'the user or password of a URL can contain @ and /, so a value in the placeholder can name another host';
  else if (AFTER_HOST.test(value) && !CONSTANT_HOST.test(word))
    yield 'the host of the URL varies, so a value in the placeholder can name another host';
  else if (AFTER_HOST.test(value))
    yield 'the host of the URL is fixed, but the placeholder also matches the credential of any other account on that host';
}

/**
 * Returns the risk of replacing a command's redacted values with placeholders, or undefined if no risk is recognised. A
 * value that contains a space could be a whole command. Redaction does not record which special characters a value had,
 * so any special character is assumed to be a space.
 */
export function findHiddenCost(structure: CommandStructure): HiddenCost | undefined {
  for (const { piece, program } of listRedacted(structure)) {
    const { raw, value = raw, setBy } = piece;
    const marks = marksOf(raw);
    // A program might run an argument such as `A=1 sync` as a command. That is ruled out if the word only sets an
    // environment variable, or if the program is curl, for which `NAME=VALUE` is a form field.
    const mayBeRun = setBy === undefined && program !== 'curl';
    if (mayBeRun && COMMAND_LINE.test(value))
      return {
        why: 'a credential in the shell command is part of an argument that looks like a whole command',
        cost: MAY_BE_RUN,
      };
    if (mayBeRun && ASSIGNED.test(value) && marks.some(({ fit }) => fit !== 'plain')) {
      return {
        why: 'a redacted value in the shell command may contain a space, so the value may be a whole command',
        cost: MAY_BE_RUN,
      };
    }
    if (marks.some(({ isByValue }) => isByValue) && !AFTER_HOST.test(value)) {
      return {
        why: 'the shell command contains a credential from the environment of the container, in an argument that is not known to be meant for credentials',
        cost: 'the placeholder for the credential matches any value, which the program may use as a host or a file',
      };
    }
  }
  return undefined;
}

/** Advises how to change a shell command whose credential cannot be replaced with a placeholder. */
export function adviseOnCredential(structure: CommandStructure): string {
  const changes = new Set<string>();
  for (const { piece, program } of listRedacted(structure)) {
    const [, name] = /^(\w+)=/.exec(piece.value ?? '') ?? [];
    if (name !== undefined && (program === '' || DECLARING_BUILTIN.test(program)))
      changes.add(
        `write ${name}=VALUE directly before each program that needs it, without ${program || 'a separator'}`,
      );
    if (marksOf(piece.raw).some(({ fit }) => fit === 'unfit')) changes.add('put the value in single quotes');
  }
  if (changes.size === 0) return PASS_OTHERWISE;
  return `${[...changes].join(', and ')}; or remove the credential from the shell command, and ${PASS_OTHERWISE}`;
}

/** Yields each word that contains a redacted value, with the program that receives it (or '' if there is none). */
function* listRedacted({ pieces }: CommandStructure): Generator<{ piece: Piece; program: string }> {
  const commands: Piece[][] = [[]];
  for (const piece of pieces) {
    if (piece.kind === 'separator') commands.push([]);
    else commands.at(-1)?.push(piece);
  }
  for (const command of commands) {
    const word = command.findLast(({ kind }) => kind === 'program')?.raw ?? '';
    const program = toUsualName(word.replaceAll(/['"]/g, ''));
    for (const piece of command) if (hasMark(piece.raw)) yield { piece, program };
  }
}
