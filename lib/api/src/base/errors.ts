/** The most errors in a chain of causes that {@link describeError} includes. */
const MAX_CAUSES = 8;

/** An error in the command line that the user typed. The message says what was expected. */
export class UsageError extends Error {
  override readonly name = 'UsageError';
  /** Advice on how to fix the command line, unless the message already implies it. */
  readonly remedy: string | undefined;

  constructor(message: string, remedy?: string, options?: ErrorOptions) {
    super(message, options);
    this.remedy = remedy;
  }
}

/** Joins the messages of an error and its causes with colons, without stack traces. */
export function describeError(error: unknown): string {
  const messages: string[] = [];
  let each = error;
  for (let depth = 0; each !== undefined && depth < MAX_CAUSES; depth++) {
    const message = each instanceof Error ? each.message : describeValue(each);
    // Many errors already quote the message of their cause, or its first line, so do not repeat it.
    const [firstLine = ''] = message.trimStart().split('\n', 1);
    if (!messages.some((known) => known.includes(firstLine))) messages.push(message);
    each = each instanceof Error ? each.cause : undefined;
  }
  return messages.join(': ');
}

/**
 * Formats a thrown value that is not an Error. It avoids `util.inspect`, because this module also runs in the browser.
 */
function describeValue(value: unknown): string {
  try {
    return typeof value === 'string' ? `'${value}'` : JSON.stringify(value);
  } catch {
    return typeof value;
  }
}

export function toError(thrown: unknown): Error {
  return thrown instanceof Error ? thrown : new Error(String(thrown));
}

/** Whether an error has a class that usually indicates a bug in the program, such as `TypeError`. */
export function isProgramFault(error: unknown): boolean {
  return error instanceof TypeError || error instanceof ReferenceError || error instanceof RangeError;
}
