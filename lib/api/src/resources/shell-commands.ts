// Validates and formats the field `allowedShellCommands`, and limits the lookup tables that it is compiled into.
import { setNewest } from '../base/bounded-map.ts';
import type { Steps } from '../base/steps.ts';
import { redactShellEntry } from '../credentials/redaction.ts';
import { type InputProblem, omitQuoted, type PathSegment } from '../schema/field-error.ts';
import { escapeInQuotes, escapeUnprintable } from '../schema/printable-text.ts';
import { list, postpone, postponedList, report, type Check, type Findings } from '../schema/validators.ts';
import { findEntryProblem, MAX_SHELL_ENTRY_BYTES } from '../shell/shell-entry.ts';
import { MAX_TRANSITIONS } from '../shell/shell-table.ts';
import { compileInSteps, MAX_SHELL_TABLE_COST } from '../shell/table-compiler.ts';
import { MAX_COMMANDS_PER_CONTAINER } from './limits.ts';

/**
 * The limit on the work of compiling all tables of a policy, so that one policy cannot keep an agent or the webhook
 * busy.
 */
const MAX_POLICY_COST = 6 * MAX_SHELL_TABLE_COST;
/**
 * The work that is counted for each shell command of a list that was compiled recently, and so only needs to be looked
 * up.
 */
const LOOKUP_COST = 20;
/**
 * The work of compiling a policy's shell commands is limited. A list of commands is cheaper if it repeats one of this
 * many preceding lists. The number therefore decides which policies are valid, and must be the same in all releases.
 */
const REMEMBERED_LISTS = 128;

/** The most characters in all distinct shell commands of one spec. It is checked before a command is parsed. */
export const MAX_OBJECT_CHARACTERS = 128 * 1024;

const JSON_STRING = /^"(?:[^"\\\p{Cc}]|\\["\\/bfnrt]|\\u[\da-fA-F]{4})*"$/u;

const entriesSeen = new WeakMap<Findings, { readonly texts: Set<string>; characters: number }>();

/**
 * Adds a shell command to the total of the object being validated, and returns whether the total is within the limit.
 */
function isWithinObjectLimit(text: string, findings: Findings): boolean {
  const seen = entriesSeen.getOrInsertComputed(findings, () => ({ texts: new Set<string>(), characters: 0 }));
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
  // A newer release may allow more syntax, so accept any string when reading what it may have written (`isTolerant`).
  // If this release finds the string invalid later, the string simply matches no shell command.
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
    if (problem !== undefined) report(findings, place, withoutCredential(problem, input));
  });
  return findings.errors.length === errorsBefore ? input : null;
};

/**
 * Removes the quoted parts of a shell command from the error about it, if the command has a recognized credential. An
 * invalid policy can be stored while the controller is down, and its errors then appear in Events and logs.
 */
function withoutCredential(problem: InputProblem, command: string): InputProblem {
  // Redacting a longer text would be slow, and an error quotes only the start of such a text.
  const start = command.slice(0, MAX_SHELL_ENTRY_BYTES);
  if (redactShellEntry(start) === start) return problem;
  return { ...problem, message: omitQuoted(problem.message) };
}

export const shellCommands = postponedList(
  entry,
  (item) => list(item, { max: MAX_COMMANDS_PER_CONTAINER, key: (text) => text }),
  MAX_COMMANDS_PER_CONTAINER,
);

/** Formats a shell command as a quoted string on one line, which is valid in both JSON and YAML. */
export function formatShellCommand(text: string): string {
  return escapeInQuotes(JSON.stringify(text));
}

/**
 * Formats a shell command for `policy set`. The command normally stays unchanged. It becomes a JSON string if it has an
 * unprintable character, or if {@link parseOperand} would mistake it for such a JSON string.
 */
export function toOperand(text: string): string {
  return escapeUnprintable(text) === text && parseOperand(text) === text ? text : formatShellCommand(text);
}

/**
 * Reverses {@link toOperand}. It removes quotes only from a JSON string whose content {@link toOperand} would quote. In
 * `"/opt/my app/run"`, for example, the quotes are part of the shell command, and stay.
 */
export function parseOperand(operand: string): string {
  if (!JSON_STRING.test(operand)) return operand;
  const text = JSON.parse(operand) as string;
  return toOperand(text) === text ? operand : text;
}

/**
 * The `allowedShellCommands` of one container, including those from `defaultRules` and from exceptions. If they exceed
 * a limit, the error names the field whose path is in `at`.
 */
export interface JoinedShellCommands {
  /**
   * The shell commands, as indexes into a list of all distinct shell commands of the policy. Numbers are used because
   * they are faster to compare and merge than long strings.
   */
  readonly entries: ReadonlySet<number>;
  readonly at: readonly PathSegment[];
}

export interface ExcessiveList {
  readonly at: readonly PathSegment[];
  readonly problem: Parameters<typeof report>[2];
}

/** Returns the first list of shell commands that exceeds a limit, with the description of that limit. */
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
