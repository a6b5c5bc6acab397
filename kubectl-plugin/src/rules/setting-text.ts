import { executables } from '@runtime-enforcer/api/resources/container-rules';
import {
  SWITCH_NAMES,
  SWITCHES,
  type Settings,
  ALL_LIST_NAMES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { parseOperand } from '@runtime-enforcer/api/resources/shell-commands';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isObject, parseWith } from '@runtime-enforcer/api/schema/validators';
import { readYaml } from '@runtime-enforcer/api/schema/yaml-document';
import { parseExecutableArgument } from '../base/executable-argument.ts';
import { UsageError, validValue } from '../base/plugin-error.ts';
import type { RuleChange } from './rule-edits.ts';

const ALL_LISTS: readonly string[] = ALL_LIST_NAMES;

/** Parses `NAME=VALUE`, `LIST+=ENTRY` or `LIST-=ENTRY`. Throws a UsageError if the text is invalid. */
export function parseChange(container: string, text: string): RuleChange {
  const [, name = '', operator, value = ''] = /^(\w+)([+-]?=)(.*)$/s.exec(text) ?? [];
  if (name === 'extendsDefault' && operator === '=' && (value === 'true' || value === 'false'))
    return { verb: value === 'true' ? 'extend' : 'detach', container, settings: {} };
  if (Object.hasOwn(SWITCHES, name) && operator === '=')
    return { verb: 'allow', container, settings: parseSetting(name, value) };
  if (ALL_LISTS.includes(name) && operator !== '=') {
    const settings = parseSetting(name, [parseEntry(name, value)]);
    return { verb: operator === '+=' ? 'allow' : 'deny', container, settings };
  }
  throw new UsageError(
    `invalid setting ${quote(text)}`,
    `write NAME=VALUE for ${SWITCH_NAMES.join(', ')}, extendsDefault; or NAME+=ENTRY or NAME-=ENTRY for ${ALL_LISTS.join(', ')}`,
  );
}

function parseEntry(list: string, text: string): unknown {
  if (list === 'allowedShellCommands') return parseOperand(text);
  return list === 'allowedCommands' ? parseCommand(text) : parseExecutableArgument(text);
}

/**
 * Parses an item of `allowedCommands` from JSON or YAML: a whole object, or only its arguments, as in `[sh, -c, id]`.
 */
function parseCommand(text: string): unknown {
  const read = readYaml(Buffer.from(text));
  const [document, second] = read.ok ? read.documents : [];
  const entry = second === undefined ? document?.data : undefined;
  if (Array.isArray(entry)) return { command: entry };
  if (isObject(entry)) return entry;
  throw new UsageError(
    `invalid command ${quote(text)}`,
    `write a list of arguments, such as 'allowedCommands+=[sh, -c, "pg_isready -q"]', or {command: [...], startedBy: Anyone}`,
  );
}

/** Validates the value of one setting under `executables`. Throws a UsageError if it is invalid. */
export function parseSetting(name: string, value: unknown): Settings {
  return validValue(parseWith(executables, { [name]: value }), (problems) => new UsageError(problems));
}
