import type { Assignment } from 'unbash';
import { predictOutput } from './command-output.ts';
import { expandText, expandWords, type ExpansionScope } from './shell-words.ts';
import {
  concatenate,
  fromWords,
  toValue,
  toWords,
  UNKNOWN,
  type Value,
  valueOf,
  WORD_BREAK,
} from './values.ts';

export const DECLARATIONS = new Set(['declare', 'export', 'local', 'readonly', 'typeset']);
/**
 * The builtins of dash, ash and bash that the analysis skips, on the assumption that they do not affect what a script
 * starts.
 */
export const PLAIN_BUILTINS = new Set(
  ': [ alias bg caller compgen disown echo false fg getopts hash jobs kill let popd printf pwd shopt test times true type ulimit umask unalias wait'.split(
    ' ',
  ),
);

export interface BuiltinCall {
  readonly name: string;
  /**
   * The argument lists that the shell builtin may receive. For example, `cd $DIR` has two lists if `DIR` can have two
   * values.
   */
  readonly operands: readonly (readonly string[])[];
  readonly input: Value;
  readonly isInLoop: boolean;
}

export function assign(scope: ExpansionScope, { name, value, append, index }: Assignment): void {
  const isList = value.type === 'ArrayValue' || index !== undefined;
  const given = value.type === 'ArrayValue' ? expandWords(scope, value.elements) : expandText(scope, value);
  const parts = append || index ? [valueOf(scope.variables, name), given] : [given];
  scope.variables.set(name, concatenate(parts, isList ? WORD_BREAK : ''));
}

/** Simulates a builtin that only changes variables, such as `cd` or `shift`. Returns false for any other command. */
export function changeVariables(
  scope: ExpansionScope,
  { name, operands, input, isInLoop }: BuiltinCall,
): boolean {
  const { variables } = scope;
  const [options = []] = operands;
  const plain = operands.map(withoutOptions);
  switch (name) {
    case 'cd':
    case 'pushd': {
      const paths = plain.flatMap(([directory = '']) => predictOutput(scope, ['realpath', directory], []));
      const directories = toValue(paths).map((path) => path || UNKNOWN);
      variables.set('PWD', directories);
      return true;
    }
    case 'set':
      if (options.includes('--') || !/^[-+]/.test(options[0] ?? '-'))
        variables.set('@', toValue(plain.map(fromWords)));
      return true;
    case 'shift': {
      const count = Number(options[0] ?? 1);
      const isAnyCount = isInLoop || Number.isNaN(count);
      const rests = valueOf(variables, '@')
        .values()
        .map(toWords)
        .flatMap((words) =>
          isAnyCount ? words.keys().map((index) => words.slice(index)) : [words.slice(count)],
        );
      variables.set('@', toValue(rests.map(fromWords)));
      return true;
    }
    case 'mapfile':
    case 'read':
    case 'readarray':
      for (const variable of plain.flat())
        variables.set(variable, toValue(input.flatMap((text) => text.split('\n'))));
      return true;
    case 'unset':
      for (const variable of plain.flat()) variables.set(variable, ['']);
      return true;
    default:
      return false;
  }
}

export function withoutOptions(words: readonly string[]): readonly string[] {
  const at = words.findIndex((word) => word === '--' || !word.startsWith('-'));
  return at < 0 ? [] : words.slice(words[at] === '--' ? at + 1 : at);
}
