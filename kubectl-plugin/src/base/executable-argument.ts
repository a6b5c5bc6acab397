import { type ExecutablePath, parseExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { parsePathPattern, type PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { UsageError, validValue } from './plugin-error.ts';

/** The character with which Node replaces invalid UTF-8 in command-line arguments. */
const REPLACEMENT = '\uFFFD';

/** Parses an executable path from the command line. Throws a UsageError. */
export function parseExecutableArgument(text: string): ExecutablePath {
  if (text.includes(REPLACEMENT)) {
    throw new UsageError(
      `${quote(text)} is not valid UTF-8`,
      String.raw`write each invalid byte as \xHH, in quotes: '/opt/\xff'`,
    );
  }
  return validValue(parseExecutablePath(text), (problems) => new UsageError(problems));
}

/** Parses a pattern from the command line. Throws a UsageError. */
export function parsePatternArgument(text: string): PathPattern {
  const remedy = 'quote patterns, so that the shell does not expand them';
  const pattern = parsePathPattern(parseExecutableArgument(text));
  return validValue(pattern, (problems) => new UsageError(problems, remedy));
}

/** Parses the values of `--ignore`, which are files or directories. Throws a UsageError. */
export function parseIgnored(texts: readonly string[]): readonly string[] {
  return texts.map((text) => parseExecutableArgument(text.replace(/(?<=.)\/\*{0,2}$/, '')));
}
