import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';

export { UsageError } from '@runtime-enforcer/api/base/errors';

/** An error that the user can act on. The message names the affected object. */
export class PluginError extends Error {
  /** What to do, unless the message implies it. */
  readonly remedy: string | undefined;
  /** The commands that the remedy introduces. Each is printed whole, on a line of its own. */
  readonly commands: readonly string[];

  constructor(
    message: string,
    remedy?: string,
    options?: ErrorOptions & { readonly commands?: readonly string[] },
  ) {
    super(message, options);
    this.name = 'PluginError';
    this.remedy = remedy;
    this.commands = options?.commands ?? [];
  }
}

/** The parsed value. Otherwise it throws the error that `toError` makes of all problems. */
export function validValue<T>(parsed: Parsed<T>, toError: (problems: string) => Error): T {
  if (parsed.ok) return parsed.value;
  throw toError(parsed.errors.map(formatFieldError).join('; '));
}
