// Builds one rule with placeholders for shell commands that differ only in their values, or explains why none is safe.
import { type AllowedCommand } from '../../resources/allowed-command.ts';
import { MAX_PREFIX_ARGUMENTS } from '../../resources/limits.ts';
import { escapeUnprintable } from '../../schema/printable-text.ts';
import { PLACEHOLDER, WIDE_PLACEHOLDER } from '../../shell/placeholders.ts';
import { hasMark, replaceMarks } from '../../shell/redaction-mark.ts';
import {
  describeUnknownPrograms,
  findEntryProblem,
  MAX_SIGNED_VALUES,
  reviewEntry,
} from '../../shell/shell-entry.ts';
import { kindOfCommand } from '../shell-command.ts';
import { describeCredential } from './redacted-values.ts';
import { listSignedEntries, ONE_SIGN_FITS, SIGN_FITS, SIGN_IS_DENIED } from './signed-entries.ts';
import { type CommandStructure, type Piece, PLAIN_WORD, quoteWord } from './command-structure.ts';
import { holdsGeneratedName, type ValuePattern } from './value-patterns.ts';

/**
 * A suggested rule, or the reason why there is none. `why` and `caveats` hold parts of sentences for use in messages.
 */
export type VaryingEntry<Entry> =
  | {
      readonly ok: true;
      readonly entry: Entry;
      readonly caveats: readonly string[];
      /** A riskier alternative to the suggested rule. It uses `{}{}` even where a program may run the value. */
      readonly widerEntry?: WideEntry;
      /**
       * Variants of the rule that let a credential in a variable assignment begin with `-`, `+`, `@` or `=`. A
       * placeholder alone does not match such a value.
       */
      readonly signedVariables?: readonly string[];
      /**
       * Variants of the rule that let any credential begin with `-`, `+`, `@` or `=`, also one in an argument. They are
       * riskier than `signedVariables`, because a program could mistake such an argument for an option.
       */
      readonly signedWords?: readonly string[];
    }
  | { readonly ok: false; readonly why: string; readonly widerEntry?: WideEntry };

export interface WideEntry {
  readonly entry: string;
  /** The extra rules that let a credential begin with `-`, `+`, `@` or `=`. */
  readonly signed: readonly string[];
}

const PLAIN_ONLY =
  'the placeholder {} matches only letters, digits and _./:,=+@%-, so a value with quotes or any other character will be denied';
const UNCONFINED =
  'a value can contain ../, so a placeholder after a directory or a redirection can name any file';
/** Matches a path that begins with a variable, such as `"$PGDATA/log/a.log"`. */
const BELOW_VARIABLE = /^("?\$\{?\w+\}?"?\/)[\w./:,=+@%-]+("?)$/;
/** Matches a value that looks like a program with arguments. Such a value is probably meant for a second shell. */
const COMMAND_LINE = /^(?:'[\w./-]+' '|\/\S*bin\/\S+ \S)/;
const POSITIONAL_PARAMETER = /\$(?:[\d@*]|\{\d\})/g;

/**
 * Builds an entry of `allowedShellCommands` for commands that differ only in their values. Each varying value becomes
 * `{}{}`, or the stricter `{}` if the program could run the value or the word contains a shell variable.
 */
export function toShellEntry(
  similar: readonly CommandStructure[],
  patterns: readonly (ValuePattern | undefined)[],
): VaryingEntry<string> {
  const pieces = similar[0]?.pieces ?? [];
  const constant = pieces
    .map(({ raw }, index) =>
      patterns[index] === undefined ? raw : (patterns[index].aroundCredentials?.join(' ') ?? ''),
    )
    .join('');
  if (constant.includes(PLACEHOLDER))
    return refuse(`the commands contain a literal ${PLACEHOLDER}, which a rule would treat as a placeholder`);
  const oneLine = constant.replaceAll(/[\n\t]/g, ' ');
  if (escapeUnprintable(oneLine) !== oneLine) return refuse('the commands contain an unprintable character');

  const neutral = pieces.map(({ raw }, index) => (patterns[index] === undefined ? raw : 'x'));
  const words = pieces.map(({ raw }) => raw);
  const widerWords = [...words];
  let hasPlainPlaceholder = false;
  let namesFile = false;
  const ofCredentials = new Set<string>();
  for (const [index, piece] of pieces.entries()) {
    const pattern = patterns[index];
    if (pattern === undefined) continue;
    if (piece.kind === 'program') return refuse('the program or its script has a generated name');
    if (similar.every((each) => COMMAND_LINE.test(each.pieces[index]?.value ?? '')))
      return refuse('a value is itself a command line, which a second shell may run');
    const wide = piece.kind === 'expansion' ? undefined : toQuotable(pattern);
    const isWide = wide !== undefined && keepsShellClosed(neutral.with(index, wide).join(''));
    const word = isWide ? wide : toPlainWord(piece, pattern);
    if (word === undefined)
      return refuse('a varying value is in the same word as a shell variable or a wildcard');
    words[index] = word;
    widerWords[index] = wide ?? word;
    hasPlainPlaceholder ||= !isWide;
    for (const caveat of describeCredential(piece, word)) ofCredentials.add(caveat);
    if (pattern.aroundCredentials !== undefined) continue;
    const previous = pieces.slice(0, index).findLast(({ kind }) => kind !== 'blank');
    namesFile ||= word.includes('/') || previous?.kind === 'redirection';
  }

  const entry = words.join('');
  const review = reviewEntry(entry);
  if (!review.ok) return refuse(review.reason);
  const problem = findEntryProblem(entry);
  if (problem !== undefined) return refuse(problem.message);
  const widerEntry = { entry: widerWords.join(''), signed: provideForSigns(pieces, widerWords).signedWords };
  const wider = reviewEntry(widerEntry.entry).ok ? { widerEntry } : {};
  if (review.opensShell) return { ok: false, why: review.risks.join('; '), ...wider };
  const caveats = [...review.risks, describeUnknownPrograms(entry) ?? [], namesFile ? UNCONFINED : []].flat();
  const { ofSigns, ...signed } = provideForSigns(pieces, words);
  caveats.push(...ofCredentials, ...ofSigns);
  if (hasPlainPlaceholder) caveats.push(PLAIN_ONLY);
  return { ok: true, entry, caveats, ...signed, ...wider };
}

/**
 * Returns extra variants of a suggested rule for credentials that begin with `-`, `+`, `@` or `=`, which a placeholder
 * does not match. `ofSigns` holds the warnings to show about such credentials.
 * @param words the parts of the suggested rule, one for each item of `pieces`
 */
function provideForSigns(
  pieces: readonly Piece[],
  words: readonly string[],
): Record<'signedVariables' | 'signedWords' | 'ofSigns', string[]> {
  const entry = words.join('');
  const offsets: number[] = [];
  const ofVariables: number[] = [];
  let credentials = 0;
  for (const [index, { kind, value = '', setBy }] of pieces.entries()) {
    const start = setBy === 'shell' ? value.indexOf('=') + 1 : 0;
    if (kind === 'option' || value[start] !== '\0') continue;
    credentials++;
    const offset = words.slice(0, index).join('').length + start;
    if (!entry.startsWith(WIDE_PLACEHOLDER, offset)) continue;
    offsets.push(offset);
    if (setBy === 'shell') ofVariables.push(offset);
  }
  const signedVariables = listSignedEntries(entry, ofVariables);
  const served = signedVariables.length > 0 ? ofVariables.length : 0;
  const ofSigns: string[] = [];
  if (served > 0) ofSigns.push(served > MAX_SIGNED_VALUES ? ONE_SIGN_FITS : SIGN_FITS);
  if (served < credentials)
    ofSigns.push(served > 0 ? `outside of a variable, ${SIGN_IS_DENIED}` : SIGN_IS_DENIED);
  return { signedVariables, signedWords: listSignedEntries(entry, offsets), ofSigns };
}

function toQuotable({ prefix, aroundCredentials, mayBeEmpty, mayBeNegative }: ValuePattern): string {
  if (aroundCredentials !== undefined) {
    const word = aroundCredentials.join(WIDE_PLACEHOLDER);
    // Keep `NAME=` outside the quotes, because the shell does not treat a word with a quoted name as an assignment.
    const [name = ''] = /^[\w-]+=/.exec(word) ?? [];
    return PLAIN_WORD.test(aroundCredentials.join('x')) ? word : name + quoteWord(word.slice(name.length));
  }
  const start = prefix.replaceAll('\0', WIDE_PLACEHOLDER).replace('?', "'?'");
  return `${start}${mayBeNegative ? '-?' : ''}${WIDE_PLACEHOLDER}${mayBeEmpty ? '?' : ''}`;
}

function toPlainWord({ kind, raw }: Piece, { prefix, aroundCredentials }: ValuePattern): string | undefined {
  if (aroundCredentials !== undefined && hasMark(raw)) return replaceMarks(raw, PLACEHOLDER);
  if (kind !== 'expansion') return prefix.replaceAll('\0', PLACEHOLDER) + PLACEHOLDER;
  return BELOW_VARIABLE.test(raw) ? raw.replace(BELOW_VARIABLE, `$1${PLACEHOLDER}$2`) : undefined;
}

function keepsShellClosed(entry: string): boolean {
  const review = reviewEntry(entry);
  return review.ok && !review.opensShell;
}

/**
 * Suggests an item of `allowedCommands` for varying commands that do not have the form `sh -c COMMAND`. The item lists
 * the first arguments that all commands share, and allows any further ones with `moreArguments`. If a further argument
 * could choose what runs, the result holds that reason instead of an item.
 */
export function toPrefixEntry(
  commands: readonly (readonly string[])[],
  textIndex: number | undefined,
): VaryingEntry<AllowedCommand> {
  const [first = []] = commands;
  const varying = first.findIndex(
    (argument, index) =>
      hasMark(argument) || holdsGeneratedName(argument) || commands.some((each) => each[index] !== argument),
  );
  const command = first.slice(0, Math.min(varying < 0 ? first.length : varying, MAX_PREFIX_ARGUMENTS));
  const text = command[textIndex ?? -1];
  if (textIndex !== undefined && text === undefined)
    return refuse(
      'placeholders work only in the form `sh -c COMMAND`, but this shell is started with other options or further arguments',
    );
  const withPlaceholders =
    text === undefined
      ? `${command.map(quoteWord).join(' ')} ${PLACEHOLDER}`
      : `${text.replaceAll(POSITIONAL_PARAMETER, PLACEHOLDER)}\necho ${PLACEHOLDER}`;
  const review = reviewEntry(withPlaceholders);
  if (!review.ok || review.risks.length > 0 || kindOfCommand({ command }) !== 'fixed')
    return refuse(`any arguments could follow \`${command.join(' ')}\`, and they could choose what runs`);
  const caveats = [
    'the rule allows any further arguments, including options',
    describeUnknownPrograms(withPlaceholders) ?? [],
  ].flat();
  return { ok: true, entry: { command, startedBy: 'Anyone', moreArguments: true }, caveats };
}

function refuse(why: string): VaryingEntry<never> {
  return { ok: false, why };
}
