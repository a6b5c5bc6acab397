// An entry of `allowedShellCommands`: a shell text in which placeholders stand for values. Whether it is valid, and what fits it.
import { setNewest } from '../base/bounded-map.ts';
import { quote } from '../schema/field-error.ts';
import { findEntryMistake } from './entry-mistakes.ts';
import { advance, advanceOverAny, advanceOverMark, positionBefore, type EntryStep } from './entry-steps.ts';
import { locatePlaceholders, type PlaceholderPositions } from './placeholder-positions.ts';
import { MAY_BE_EMPTY, PLACEHOLDER, WIDE_PLACEHOLDER } from './placeholders.ts';
import { findSignedMarks, hasMark, marksOf, type RedactionMark, splitAtMarks } from './redaction-mark.ts';
import { END_OF_TEXT, NOT_AT_WORD_START, SIGNS, toBytes } from './symbols.ts';

/** With `/bin/sh -c --` before it, such a text fits the arguments that the kernel reads. */
export const MAX_SHELL_ENTRY_BYTES = 1000;

/** So many credentials of one shell command can begin with a sign at once. Each multiplies the entries by five. */
export const MAX_SIGNED_VALUES = 2;

const MAX_SEARCHED_MARKS = 8;
const CACHED_ENTRIES = 1024;
const placesByEntry = new Map<string, PlaceholderPositions>();
const encoder = new TextEncoder();

export type EntryReview =
  | { readonly ok: false; readonly reason: string }
  | {
      readonly ok: true;
      /** What a value can do, as clauses. Every write of the entry warns of them. */
      readonly risks: readonly string[];
      /** A placeholder that is wider than the plain one reaches a program that runs it. So the entry allows any command. */
      readonly opensShell: boolean;
      /** The programs and scripts that can get a value, and of which nothing is known. */
      readonly unknownPrograms: readonly string[];
      /** Release 0.4.0 refuses the entry. */
      readonly isNewer: boolean;
    };

/** Whether the placeholders of an entry may stand where they do, and with which risks. */
export function reviewEntry(entry: string): EntryReview {
  const problem = findTextProblem(entry);
  if (problem !== undefined) return { ok: false, reason: problem.message };
  const places = findPlaces(entry);
  if (!places.ok) return places;
  const { risks, opensShell, unknownPrograms, isNewer } = places.findings;
  return { ok: true, risks: [...risks], opensShell, unknownPrograms: [...unknownPrograms], isNewer };
}

interface EntryProblem {
  readonly message: string;
  readonly expected: string;
  readonly remedy?: string;
}

/** Why a text cannot be an entry, if it cannot. */
export function findEntryProblem(entry: string): EntryProblem | undefined {
  const problem = findTextProblem(entry);
  if (problem !== undefined) return problem;
  const places = findPlaces(entry);
  if (places.ok) return undefined;
  const mistake = findEntryMistake(entry);
  return {
    message: `${quote(entry)} cannot have placeholders: ${places.reason}`,
    expected: `${PLACEHOLDER} only where no value can change which programs start`,
    remedy:
      mistake === undefined
        ? `move the command into a script that takes the values as arguments; a shell command with a literal ${PLACEHOLDER} belongs in allowedCommands`
        : `the command ${mistake}`,
  };
}

function findTextProblem(entry: string): EntryProblem | undefined {
  if (!/^[^\0\p{Cs}]+$/u.test(entry) || /^[-+]/.test(entry))
    return { message: `${quote(entry)} is not a shell command`, expected: 'the command after sh -c' };
  const bytes = encoder.encode(entry).length;
  if (bytes <= MAX_SHELL_ENTRY_BYTES) return undefined;
  return {
    message: `the command has ${bytes} bytes`,
    expected: `at most ${MAX_SHELL_ENTRY_BYTES}`,
    remedy: 'move the command into a script in the image',
  };
}

/**
 * A note for an offer, as a clause, if a value of the entry can reach a program or a script of which nothing is known.
 * The shell starts only that program, but the program could run the value.
 */
export function describeUnknownPrograms(entry: string): string | undefined {
  const review = reviewEntry(entry);
  if (!review.ok || review.unknownPrograms.length === 0) return undefined;
  const programs = review.unknownPrograms.map((program) => quote(program)).join(' and ');
  const subject = review.unknownPrograms.length === 1 ? 'that program' : 'these programs';
  return `the value of a placeholder is passed to ${programs}, and Runtime Enforcer does not know ${subject}; check that no argument or input is run as a command`;
}

function findPlaces(entry: string): PlaceholderPositions {
  const places = placesByEntry.get(entry) ?? locatePlaceholders(entry);
  setNewest(placesByEntry, entry, places, CACHED_ENTRIES);
  return places;
}

/** The steps of an entry, of which the last is {@link END_OF_TEXT}. An entry with a problem has none, and fits no text. */
export function toSteps(entry: string): EntryStep[] {
  const places = findTextProblem(entry) === undefined ? findPlaces(entry) : undefined;
  if (places?.ok !== true) return [];
  const steps: EntryStep[] = [];
  let at = 0;
  for (const { pos, end, step } of places.placeholders) {
    steps.push(...toBytes(entry.slice(at, pos)), step);
    at = end;
  }
  return [...steps, ...toBytes(entry.slice(at)), END_OF_TEXT];
}

/** Where a text leaves the entry that it follows furthest. */
export interface Mismatch {
  readonly entry: string;
  /** The start of the text that fits. */
  readonly fitting: string;
  /** The rest of the text. Empty if the text ends too early. */
  readonly rest: string;
}

/** How many UTF-16 units of a text follow an entry, and whether the whole text fits. */
function follow(entry: string, text: string, passMark = advanceOverMark): { length: number; fits: boolean } {
  const steps = toSteps(entry);
  let positions = [positionBefore(0)];
  let length = 0;
  for (const part of splitAtMarks(text)) {
    if (typeof part !== 'string') {
      positions = passMark(steps, positions, part);
      if (positions.length === 0) return { length, fits: false };
      length = text.indexOf('}', length) + 1;
      continue;
    }
    for (const character of part) {
      if (character === '\0') return { length, fits: false };
      for (const byte of encoder.encode(character)) positions = advance(steps, positions, byte);
      if (positions.length === 0) return { length, fits: false };
      length += character.length;
    }
  }
  return { length, fits: advance(steps, positions, END_OF_TEXT).length > 0 };
}

/** Whether only the redacted values of a text show if it fits, as against an entry that has a constant in their place. */
export function dependsOnRedacted(entry: string, text: string): boolean {
  if (!hasMark(text) || fitsShellEntry(entry, text)) return false;
  // Each mark costs a search of the whole entry.
  if (marksOf(text).length > MAX_SEARCHED_MARKS) return follow(entry, text).length >= text.indexOf('\0');
  // If the entry has placeholders for the values, then the marks show that one of them does not fit.
  const isMisfit = follow(entry, text, advanceAsIfFitting).fits;
  return !isMisfit && follow(entry, text, advanceOverAny).fits;
}

function advanceAsIfFitting(
  steps: readonly EntryStep[],
  positions: readonly number[],
  mark: RedactionMark,
): number[] {
  const fitting = { ...mark, fit: mark.fit === 'wide' ? 'wide' : 'plain', isSigned: false } as const;
  const reached = advanceOverMark(steps, positions, fitting);
  if (reached.length > 0 || (mark.isSigned && mark.fit !== 'unfit')) return reached;
  // The placeholder may follow a sign, as in `PGPASSWORD=-{}{}?`.
  const afterSign = NOT_AT_WORD_START.flatMap((sign) => advance(steps, positions, sign));
  return advanceOverMark(steps, afterSign, fitting);
}

/** A text with redacted values fits only if it does with all values that its marks can stand for. */
export function fitsShellEntry(entry: string, text: string): boolean {
  return follow(entry, text).fits;
}

/**
 * Whether some entry fits, whatever the redacted values are. A redaction mark does not say with which sign its value
 * begins, so each sign may have an entry of its own. False does not show that the kernel denies the text.
 */
export function fitsShellEntries(entries: readonly string[], text: string): boolean {
  if (entries.some((entry) => fitsShellEntry(entry, text))) return true;
  const marks = findSignedMarks(text).slice(0, MAX_SIGNED_VALUES);
  if (marks.length === 0) return false;
  // For each choice of signs, the texts in which each sign is the whole value, or is followed by more.
  let choices = [[text]];
  for (const { start, end } of marks.toReversed()) {
    const withSign = (each: string, sign: string): string[] =>
      [start, end].map((restAt) => each.slice(0, start) + sign + each.slice(restAt));
    choices = choices.flatMap((texts) => SIGNS.map((sign) => texts.flatMap((each) => withSign(each, sign))));
  }
  const candidates = entries.filter((entry) => entry.includes(WIDE_PLACEHOLDER + MAY_BE_EMPTY));
  return choices.every((texts) =>
    candidates.some((entry) => texts.every((each) => fitsShellEntry(entry, each))),
  );
}

/** Returns undefined without entries, and for a text that fits one. */
export function findMismatch(entries: readonly string[], text: string): Mismatch | undefined {
  let furthest: Mismatch | undefined;
  for (const entry of entries) {
    const { length, fits } = follow(entry, text);
    if (fits) return undefined;
    if (furthest === undefined || length > furthest.fitting.length)
      furthest = { entry, fitting: text.slice(0, length), rest: text.slice(length) };
  }
  return hasMark(text) && fitsShellEntries(entries, text) ? undefined : furthest;
}

/** The text of a command of the form `SHELL -c TEXT` or `SHELL -c -- TEXT`. */
export function shellTextOf(command: readonly string[] | undefined): string | undefined {
  if (command?.[1] !== '-c') return undefined;
  if (command.length === 3) return command[2];
  return command.length === 4 && command[2] === '--' ? command[3] : undefined;
}
