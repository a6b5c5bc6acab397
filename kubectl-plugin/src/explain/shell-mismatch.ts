import { redactShellEntry } from '@runtime-enforcer/api/credentials/redaction';
import { truncate } from '@runtime-enforcer/api/base/truncate';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import { formatShellCommand } from '@runtime-enforcer/api/resources/shell-commands';
import { hasMark, showMarks } from '@runtime-enforcer/api/shell/redaction-mark';
import { findMismatch } from '@runtime-enforcer/api/shell/shell-entry';
import { findShellCommand } from '@runtime-enforcer/api/policy/matcher';
import {
  isHiddenByRedaction,
  toCallFacts,
  UNKNOWN_ARGUMENT,
  type RecordedExec,
} from '@runtime-enforcer/api/policy/recorded-exec';

/** The number of characters that are quoted on each side of the point where a command differs from the allowed one. */
const SHOWN_CHARACTERS = 40;

/**
 * Explains why an exec matches no entry of `allowedShellCommands`, as a clause for a message. Returns undefined if an
 * entry matches, if the arguments were not recorded, or if that list is empty.
 */
export function describeShellMismatch(rules: Settings | undefined, exec: RecordedExec): string | undefined {
  const entries = rules?.allowedShellCommands ?? [];
  const { command } = toCallFacts(exec);
  if (entries.length === 0 || command === undefined) return undefined;
  if (command.includes(UNKNOWN_ARGUMENT))
    return 'the arguments of the shell are too long or are not valid text, so they cannot be compared';
  const text = findShellCommand(exec.executablePath, command);
  if (text === undefined)
    return 'allowedShellCommands applies only to a POSIX shell that is started with -c COMMAND or -c -- COMMAND, with at most 1,018 bytes of arguments';
  const mismatch = findMismatch(entries, text);
  if (mismatch === undefined) return undefined;
  if (isHiddenByRedaction(rules, exec))
    return 'a value in the command was redacted, so the command cannot be compared with the allowed shell commands';
  const { entry, fitting, rest } = mismatch;
  // If the command already differs within its first word, no allowed command is similar enough to be worth showing.
  if (!/\s/.test(fitting) && fitting !== entry)
    return `no allowed shell command begins like ${showStart(text)}`;
  const which = `the allowed shell command ${formatShellCommand(showMarks(redactShellEntry(entry)))}`;
  if (rest.startsWith('\0') && hasMark(rest))
    return `the redacted value after ${showEnd(fitting)} does not match ${which}`;
  if (rest === '') return `the command ends after ${showEnd(fitting)}, but ${which} continues`;
  return `the command matches ${which} up to ${showEnd(fitting)}, but then continues with ${showStart(rest)}`;
}

function showStart(text: string): string {
  return formatShellCommand(truncate(showMarks(text), SHOWN_CHARACTERS + 1));
}

function showEnd(text: string): string {
  const characters = Array.from(showMarks(text));
  const end = characters.slice(-SHOWN_CHARACTERS).join('');
  return formatShellCommand(characters.length > SHOWN_CHARACTERS ? `…${end}` : end);
}
