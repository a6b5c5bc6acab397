import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import type { Message } from './line.ts';
import { type Prose, toKey } from './prose.ts';

export { UsageError } from '@runtime-enforcer/api/base/errors';

/** An error that the user can act on. The message names the affected object. */
export class PluginError extends Error {
  /** The message, with the commands that it contains as values. */
  readonly problem: Prose;
  /** What the user should do about the error. Not every error has such advice. */
  readonly remedy: Prose | Message | undefined;

  constructor(problem: Prose, remedy?: Prose | Message, options?: ErrorOptions) {
    super(toKey(problem), options);
    this.name = 'PluginError';
    this.problem = problem;
    this.remedy = remedy;
  }
}

/** A mistake in the command line. It has the exit code of a UsageError, but its remedy can contain commands. */
export class CommandLineError extends PluginError {}

/** Returns the value of a successful parse. Otherwise it joins all errors into one text, and throws `toError(text)`. */
export function validValue<T>(parsed: Parsed<T>, toError: (problems: string) => Error): T {
  if (parsed.ok) return parsed.value;
  throw toError(parsed.errors.map(formatFieldError).join('; '));
}
