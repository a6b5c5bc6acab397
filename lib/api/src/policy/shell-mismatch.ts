import { redactShellEntry } from '../credentials/redaction.ts';
import { truncate } from '../base/truncate.ts';
import type { Settings } from '../resources/rule-settings.ts';
import { formatShellCommand } from '../resources/shell-commands.ts';
import { hasMark, showMarks } from '../shell/redaction-mark.ts';
import { findMismatch } from '../shell/shell-entry.ts';
import { findShellText } from './matcher.ts';
import { isHiddenByRedaction, toCallFacts, UNKNOWN_ARGUMENT, type RecordedExec } from './recorded-exec.ts';

/** So many characters are shown on each side of the place where a text leaves its entry. */
const SHOWN_CHARACTERS = 40;

/**
 * Why the arguments of an exec fit no entry of `allowedShellCommands`, as a clause that quotes them. Undefined if they
 * fit, if they are not known, or if the rules have no entry.
 */
export function describeShellMismatch(rules: Settings | undefined, exec: RecordedExec): string | undefined {
  const entries = rules?.allowedShellCommands ?? [];
  const { command } = toCallFacts(exec);
  if (entries.length === 0 || command === undefined) return undefined;
  if (command.includes(UNKNOWN_ARGUMENT))
    return 'the arguments of the shell are too long or are not valid text, so they cannot be compared';
  const text = findShellText(exec.executablePath, command);
  if (text === undefined)
    return 'allowedShellCommands applies only to a POSIX shell that is started with -c COMMAND or -c -- COMMAND, with at most 1,018 bytes of arguments';
  const mismatch = findMismatch(entries, text);
  if (mismatch === undefined) return undefined;
  if (isHiddenByRedaction(rules, exec))
    return 'a value in the command was redacted, so the command cannot be compared with the allowed shell commands';
  const { entry, fitting, rest } = mismatch;
  // A text that shares only a few letters with the entry is not described as a variant of it.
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
