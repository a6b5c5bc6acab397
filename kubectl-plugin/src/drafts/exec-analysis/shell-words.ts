import type { ParameterExpansionPart, SyntaxNode, Word, WordPart } from 'unbash';
import { expandGlob, isMatch, type Scope } from './file-search.ts';
import {
  concatenate,
  fromWords,
  QUOTED,
  toValue,
  toWords,
  UNKNOWN,
  type Value,
  valueOf,
  WORD_BREAK,
} from './values.ts';

const MAX_TRIMMED_CHARACTERS = 512;
/** Matches `"$@"` and `"${array[@]}"`. Unlike other quoted text, they expand to no word at all if the list is empty. */
const WORD_LIST = /^"\$(?:@|\{@[^}]*\}|\{\w+\[@\]\})"$/;

export interface ExpansionScope extends Scope {
  readonly variables: Map<string, Value>;
  /** Follows the commands inside a syntax node such as `$(...)`, and returns their possible output. */
  substitute(node: SyntaxNode): Value;
  /** Runs `follow` one nesting level deeper, and throws a PluginError if the script is nested too deeply. */
  nest<Result>(follow: () => Result): Result;
}

/**
 * Expands the words of a command as a shell does, including word splitting and globs. Each string in the result is one
 * possible argument list, which `toWords` splits into its arguments.
 */
export function expandWords(scope: ExpansionScope, words: readonly Word[]): Value {
  return concatenate(
    words.map((word) => expandWord(scope, word)),
    WORD_BREAK,
  );
}

function expandWord(scope: ExpansionScope, { parts, value }: Word): Value {
  if (parts === undefined) return [value || QUOTED];
  const expanded = concatenate(
    parts.map((part) =>
      expandPart(scope, part).map((text) => {
        if (part.type.endsWith('Expansion')) return text.replaceAll(/\s+/g, WORD_BREAK);
        return text === '' && !WORD_LIST.test(part.text) ? QUOTED : text;
      }),
    ),
  );
  if (!parts.some(({ type }) => type === 'Glob')) return expanded;
  const matches = (word: string) => {
    const paths = expandGlob(scope, word);
    return paths.length > 0 ? paths : [word];
  };
  return toValue(expanded.map((text) => fromWords(toWords(text).flatMap(matches))));
}

/** Expands a shell word without word splitting or globs, as the shell does for the value of an assignment. */
export function expandText(scope: ExpansionScope, { parts, value }: Word): Value {
  return parts === undefined ? [value] : concatenate(parts.map((part) => expandPart(scope, part)));
}

function expandPart(scope: ExpansionScope, part: WordPart): Value {
  switch (part.type) {
    case 'Literal':
    case 'Glob':
    case 'SingleQuoted':
    case 'AnsiCQuoted':
      return [part.value];
    case 'DoubleQuoted':
    case 'LocaleString':
      return concatenate(part.parts.map((inner) => expandPart(scope, inner)));
    case 'SimpleExpansion':
      return readParameter(scope, part.text.slice(1));
    case 'ParameterExpansion':
      return scope.nest(() => expandParameter(scope, part));
    case 'CommandExpansion':
      return scope.substitute(part);
    default:
      scope.substitute(part);
      return [UNKNOWN];
  }
}

function readParameter({ variables }: Scope, name: string): Value {
  if (/^[1-9]\d*$/.test(name)) return elementOf(valueOf(variables, '@'), Number(name) - 1);
  if (name === '*') return valueOf(variables, '@').map((text) => toWords(text).join(' '));
  return /^[\w@]+$/.test(name) ? valueOf(variables, name) : [UNKNOWN];
}

function elementOf(list: Value, index: number): Value {
  return toValue(list.map((text) => toWords(text)[index] ?? ''));
}

function expandParameter(scope: ExpansionScope, part: ParameterExpansionPart): Value {
  const { parameter, prefix, index, operation } = part;
  let value = prefix === undefined ? readParameter(scope, parameter) : [UNKNOWN];
  if (index !== undefined && !/^[@*]$/.test(index.text))
    value = /^\d+$/.test(index.text) ? elementOf(value, Number(index.text)) : toValue(value.flatMap(toWords));
  if (operation === undefined) return value;
  if (operation.type === 'Slice' && parameter === '@' && /^[1-9]$/.test(operation.offset.text))
    return value.map((text) => fromWords(toWords(text).slice(Number(operation.offset.text) - 1)));
  if (operation.type !== 'Default' && operation.type !== 'Remove') {
    scope.substitute(operation);
    return [UNKNOWN];
  }
  const { operator } = operation;
  const mayBeEmpty = value.includes('') || value.includes(UNKNOWN);
  if (operator.endsWith('?') || (/[-=]/.test(operator) && !mayBeEmpty)) return value;
  const operand = expandText(scope, operation.operand);
  if (operation.type === 'Remove')
    return toValue(
      value.map((text) => (operand.length > 1 ? UNKNOWN : trim(text, operator, operand[0] ?? ''))),
    );
  if (operator.endsWith('+')) return toValue(value.flatMap((text) => (text === '' ? text : operand)));
  const result = toValue([...value.filter((text) => text !== ''), ...operand]);
  if (operator.endsWith('=')) scope.variables.set(parameter, result);
  return result;
}

/** Removes a prefix or suffix as `${text#pattern}` does, for the operators `#`, `##`, `%` and `%%`. */
function trim(text: string, operator: string, pattern: string): string {
  if (text.length + pattern.length > MAX_TRIMMED_CHARACTERS || pattern.includes(UNKNOWN)) return UNKNOWN;
  const isPrefix = operator.startsWith('#');
  for (let step = 0; step <= text.length; step++) {
    const length = operator.length === 1 ? step : text.length - step;
    const cut = isPrefix ? length : text.length - length;
    const [head, tail] = [text.slice(0, cut), text.slice(cut)];
    if (isMatch(pattern, isPrefix ? head : tail)) return isPrefix ? tail : head;
  }
  return text;
}
