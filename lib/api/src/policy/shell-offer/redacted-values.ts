// What a user must know or change before a placeholder stands for a redacted value. All texts are clauses.
import { toUsualName } from '../../shell/operand-use.ts';
import { hasMark, marksOf } from '../../shell/redaction-mark.ts';
import type { CommandStructure, Piece } from './text-structure.ts';

export const PASS_OTHERWISE = 'pass the credential in an environment variable or a file';
export const MAY_BE_PRINTED =
  'if a command is denied, the application may print it with its credential, in a log or a response';
const MAY_BE_RUN =
  'the placeholder for the credential matches any text, which the program may run as a command';
const UNQUOTED =
  'the credential is not in quotes, so a new credential that contains a space or one of !"#$&\'()*;<>?[\\]^`{|}~ will be denied';

/** In these patterns, NUL is the start of a redaction mark. */
const BEFORE_HOST = /:\/\/[^/?]*\0/;
const AFTER_HOST = /^[^\0]*:\/\/[^/?\0 ]+[/?][^ ]*$/;
const ASSIGNED = /^[\w.-]+=\0/;
/** As `cd /app && TOKEN=VALUE sync` and `mysqldump -pVALUE shop`. */
const COMMAND_LINE = /^(?:[\w./][\w./-]*|\w+=\S*) (?:.* )?(?:[A-Z][A-Z\d_]*=|-[\w-]+[= ]?)['"]?\0/s;
/** In the word of an entry. */
const CONSTANT_HOST = /:\/\/[^/?{]+[/?]/;
const DECLARING_BUILTIN = /^(?:declare|export|readonly|typeset)$/;

/** Why an entry needs a decision of its own, and what it permits. */
interface HiddenCost {
  readonly why: string;
  readonly cost: string;
}

/** The caveats of a placeholder for the credentials in a word. @param word as the entry has it */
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
 * Undefined if the place of each redacted value shows that it is only data. A redaction mark says that a value needs
 * quotes, and not for which character, so each such value counts as one with a blank.
 */
export function findHiddenCost(structure: CommandStructure): HiddenCost | undefined {
  for (const { piece, program } of listRedacted(structure)) {
    const { raw, value = raw, setBy } = piece;
    const marks = marksOf(raw);
    // For curl, `NAME=VALUE` is the field of a form.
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

/** How to change a shell command for whose credential no placeholder can stand. */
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

/** The words with a redacted value. `program` is the last one of their simple command, or empty. */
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
