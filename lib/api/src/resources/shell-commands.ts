// The field allowedShellCommands, and the limits of the tables that its lists compile to.
import { setNewest } from '../base/bounded-map.ts';
import type { Steps } from '../base/steps.ts';
import type { PathSegment } from '../schema/field-error.ts';
import { escapeInQuotes, escapeUnprintable } from '../schema/printable-text.ts';
import { list, postpone, postponedList, report, type Check, type Findings } from '../schema/validators.ts';
import { findEntryProblem, MAX_SHELL_ENTRY_BYTES } from '../shell/shell-entry.ts';
import { MAX_TRANSITIONS } from '../shell/shell-table.ts';
import { compileInSteps, MAX_SHELL_TABLE_COST } from '../shell/table-compiler.ts';
import { MAX_COMMANDS_PER_CONTAINER } from './limits.ts';

/** All different tables of a policy together, so that one policy cannot keep an agent or the webhook busy. */
const MAX_POLICY_COST = 6 * MAX_SHELL_TABLE_COST;
/** What it costs to find the table of a list that is compiled already, for each of its entries. */
const LOOKUP_COST = 20;
/** A list counts as compiled until this many others have followed it. All releases must agree on what is valid. */
const REMEMBERED_LISTS = 128;

/** The different entries of one object, which are counted before the parser reads them. */
export const MAX_OBJECT_CHARACTERS = 128 * 1024;

const JSON_STRING = /^"(?:[^"\\\p{Cc}]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"$/u;

const entriesSeen = new WeakMap<Findings, { readonly texts: Set<string>; characters: number }>();

/** Counts an entry for the object whose findings these are. */
function isWithinObjectLimit(text: string, findings: Findings): boolean {
  const seen = entriesSeen.get(findings) ?? { texts: new Set<string>(), characters: 0 };
  entriesSeen.set(findings, seen);
  if (!seen.texts.has(text)) seen.characters += Math.min(text.length, MAX_SHELL_ENTRY_BYTES);
  seen.texts.add(text);
  return seen.characters <= MAX_OBJECT_CHARACTERS;
}

const entry: Check<string> = (input, at, findings) => {
  if (typeof input !== 'string') {
    return report(findings, at, {
      message: 'the command is not text',
      expected: Array.isArray(input)
        ? 'only the command after sh -c, such as "locale -a"'
        : 'a shell command in quotation marks, such as "ping -c1 {}"',
    });
  }
  // A newer version may accept more. Such an entry fits no text here.
  if (findings.isTolerant) return input;
  if (!isWithinObjectLimit(input, findings)) {
    return report(findings, at, {
      message: 'the total length of the shell commands in the policy exceeds the limit',
      expected: `at most ${MAX_OBJECT_CHARACTERS} characters`,
    });
  }
  const errorsBefore = findings.errors.length;
  postpone(findings, at, (place) => {
    const problem = findEntryProblem(input);
    if (problem !== undefined) report(findings, place, problem);
  });
  return findings.errors.length === errorsBefore ? input : null;
};

export const shellCommands = postponedList(
  entry,
  (item) => list(item, { max: MAX_COMMANDS_PER_CONTAINER, key: (text) => text }),
  MAX_COMMANDS_PER_CONTAINER,
);

/** An entry or a text on one line, as JSON and YAML read it. */
export function formatShellCommand(text: string): string {
  return escapeInQuotes(JSON.stringify(text));
}

/** An entry as `policy set` reads it: as it is, or as a string of JSON if it has a line break or an invisible character. */
export function toOperand(text: string): string {
  return escapeUnprintable(text) === text && parseOperand(text) === text ? text : formatShellCommand(text);
}

/** The inverse of {@link toOperand}. Any other text in quotation marks keeps them, as `"/opt/my app/run"` must. */
export function parseOperand(operand: string): string {
  if (!JSON_STRING.test(operand)) return operand;
  const text = JSON.parse(operand) as string;
  return toOperand(text) === text ? operand : text;
}

/** The entries that one container can get, and the field of the spec to report if they are too many. */
export interface JoinedShellCommands {
  /** Indexes into the different entries of the policy, so that the work does not follow the length of the texts. */
  readonly entries: ReadonlySet<number>;
  readonly at: readonly PathSegment[];
}

export interface ExcessiveList {
  readonly at: readonly PathSegment[];
  readonly problem: Parameters<typeof report>[2];
}

/** The first list of a policy that exceeds a limit, and which. */
export function* findExcessiveList(
  lists: Iterable<JoinedShellCommands>,
  texts: readonly string[],
): Steps<ExcessiveList | undefined> {
  const compiled = new Map<string, true>();
  let cost = 0;
  for (const { entries, at } of lists) {
    yield;
    const { size } = entries;
    if (size === 0) continue;
    if (size > MAX_COMMANDS_PER_CONTAINER) {
      const message = `with defaultRules and the exceptions of one container, allowedShellCommands has ${size} entries`;
      return { at, problem: { message, expected: `at most ${MAX_COMMANDS_PER_CONTAINER}` } };
    }
    const key = Uint32Array.from(entries).sort().join();
    const ownCost = compiled.has(key)
      ? size * LOOKUP_COST
      : (yield* compileInSteps(Array.from(entries, (index) => texts[index] ?? '')))?.cost;
    if (ownCost === undefined) {
      const problem = {
        message: 'the allowedShellCommands of one container are too large or overlap too much',
        expected: `commands that compile to a lookup table of at most ${MAX_TRANSITIONS} transitions for the kernel`,
        remedy:
          'remove shell commands, shorten the arguments that contain {}{}, or merge commands that differ only in the text between placeholders',
      };
      return { at, problem };
    }
    cost += ownCost;
    setNewest(compiled, key, true, REMEMBERED_LISTS);
    if (cost > MAX_POLICY_COST) {
      const problem = {
        message: 'the allowedShellCommands of all containers together are too large',
        expected: 'at most about six times what one container may have',
        remedy: 'remove shell commands, or move them from defaultRules to the containers that need them',
      };
      return { at, problem };
    }
  }
  return undefined;
}
