// Finds credentials in the commands that a policy lists. A credential is recognized by its position, such as after
// `--password`, or because it looks like a random token.
import { isObject } from '@runtime-enforcer/api/schema/validators';
import { WIDE_PLACEHOLDER } from '@runtime-enforcer/api/shell/placeholders';
import { hasMark } from '@runtime-enforcer/api/shell/redaction-mark';
import { redactCommand, redactShellEntry } from '@runtime-enforcer/api/credentials/redaction';
import { findTokens } from '@runtime-enforcer/api/credentials/token-shape';

const MAY_BE_TOKEN = 'contains a value that looks like a token; if the value is a credential, rotate it';
const ROTATE =
  'contains a credential, which is visible to everybody who can read the policy; rotate the credential';

/**
 * Yields a warning for each command in a policy that contains a credential. The warning names the field instead of
 * quoting the command, which could hold a second credential that is not recognized.
 * @param value the policy's spec, either as stored or as parsed
 */
export function* describeListedCredentials(value: unknown, field = 'spec'): Generator<string> {
  if (Array.isArray(value)) {
    for (const [index, item] of (value as unknown[]).entries()) {
      const itemField = `${field}[${index}]`;
      const clause = describeEntry(field, item);
      if (clause !== undefined) yield `${itemField} ${clause}`;
      else if (isObject(item)) yield* describeListedCredentials(item, itemField);
    }
  } else if (typeof value === 'object' && value !== null) {
    const fields = value instanceof Map ? (value as ReadonlyMap<string, unknown>) : Object.entries(value);
    for (const [name, inner] of fields) yield* describeListedCredentials(inner, `${field}.${name}`);
  }
}

function describeEntry(list: string, entry: unknown): string | undefined {
  if (list.endsWith('.allowedShellCommands') && typeof entry === 'string')
    return describeTexts([redactShellEntry(entry)], `write ${WIDE_PLACEHOLDER} in its place`);
  const command = list.endsWith('.allowedCommands') && isObject(entry) ? entry['command'] : undefined;
  if (!Array.isArray(command) || !command.every((each) => typeof each === 'string')) return undefined;
  const redacted = redactCommand(command, { executablePath: command[0] ?? '', isCut: false });
  return describeTexts(redacted, 'pass it in an environment variable or a file');
}

function describeTexts(redacted: readonly string[], remedy: string): string | undefined {
  if (redacted.some(hasMark)) return `${ROTATE}, and ${remedy}`;
  return redacted.flatMap(findTokens).length > 0 ? `${MAY_BE_TOKEN}, and ${remedy}` : undefined;
}
