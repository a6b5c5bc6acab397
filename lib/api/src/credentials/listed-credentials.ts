// Finds the entries of a policy that hold a credential, as the offers of earlier releases wrote them.
import { isObject } from '../schema/validators.ts';
import { WIDE_PLACEHOLDER } from '../shell/placeholders.ts';
import { hasMark } from '../shell/redaction-mark.ts';
import { redactCommand, redactShellEntry } from './redaction.ts';

const ROTATE = 'holds a credential, which everybody who can read the policy sees; rotate the credential';

/**
 * A clause for each such entry. It names the entry by its field, because the rest of the entry can hold a second
 * credential that is not recognized.
 * @param value a spec, as it is stored or parsed
 */
export function* describeListedCredentials(value: unknown, field = 'spec'): Generator<string> {
  if (Array.isArray(value)) {
    for (const [index, item] of (value as unknown[]).entries()) {
      const itemField = `${field}[${index}]`;
      if (
        field.endsWith('.allowedShellCommands') &&
        typeof item === 'string' &&
        hasMark(redactShellEntry(item))
      )
        yield `${itemField} ${ROTATE}, and write ${WIDE_PLACEHOLDER} in its place`;
      else if (field.endsWith('.allowedCommands') && isObject(item) && holdsCredential(item['command']))
        yield `${itemField} ${ROTATE}, and pass it by the environment or a file`;
      else if (isObject(item)) yield* describeListedCredentials(item, itemField);
    }
  } else if (typeof value === 'object' && value !== null) {
    const fields = value instanceof Map ? (value as ReadonlyMap<string, unknown>) : Object.entries(value);
    for (const [name, inner] of fields) yield* describeListedCredentials(inner, `${field}.${name}`);
  }
}

function holdsCredential(command: unknown): boolean {
  if (!Array.isArray(command) || !command.every((each) => typeof each === 'string')) return false;
  return redactCommand(command, { executablePath: command[0] ?? '', isCut: false }).some(hasMark);
}
