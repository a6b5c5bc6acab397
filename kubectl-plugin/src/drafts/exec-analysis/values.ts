/** Stands for text that is known only at run time. The marks are private-use characters. */
export const UNKNOWN = '\ue000';
/** Separates the words of a command, an array or the positional parameters. */
export const WORD_BREAK = '\ue001';
/** Keeps an empty word from vanishing. */
export const QUOTED = '\ue002';

const MAX_ALTERNATIVES = 128;
const MAX_CHARACTERS = 128 * 1024;

/** Every text that something can be, over all branches of a script. Never empty. */
export type Value = readonly string[];

/** Includes `PWD`, and in a shell `0` and `@`. */
export type Variables = ReadonlyMap<string, Value>;

/** A pseudo-variable: the value of all variables that are not in the map. */
export const OTHER_VARIABLES = '*';

export function valueOf(variables: Variables, name: string): Value {
  return variables.get(name) ?? variables.get(OTHER_VARIABLES) ?? [''];
}

/** Removes duplicates. What exceeds the limits becomes unknown. */
export function toValue(texts: Iterable<string>): Value {
  const kept = new Set<string>();
  let characters = 0;
  for (const text of texts) {
    if (kept.has(text)) continue;
    characters += text.length;
    if (kept.size === MAX_ALTERNATIVES || characters > MAX_CHARACTERS) return [...kept.add(UNKNOWN)];
    kept.add(text);
  }
  return kept.size === 0 ? [''] : [...kept];
}

/** All combinations. If there are too many, later values become unknown, because a command starts with its program. */
export function concatenate(values: readonly Value[], separator = ''): Value {
  // Joining the certain values first keeps a command with many words linear.
  const runs: (readonly string[])[] = [];
  for (const value of values) {
    const last = runs.at(-1);
    const joined = value.length === 1 && last?.length === 1 ? `${last[0]}${separator}${value[0]}` : undefined;
    if (joined === undefined || joined.length > MAX_CHARACTERS / 2) runs.push(value);
    else runs[runs.length - 1] = [joined];
  }
  const [first = [''], ...rest] = runs;
  return rest.reduce((heads, value) => {
    const tails = heads.length * value.length > MAX_ALTERNATIVES ? [UNKNOWN] : value;
    return toValue(heads.flatMap((head) => tails.map((tail) => head + separator + tail)));
  }, first);
}

export function toWords(text: string): string[] {
  return text
    .split(WORD_BREAK)
    .filter((word) => word !== '')
    .map((word) => word.replaceAll(QUOTED, ''));
}

export function fromWords(words: readonly string[]): string {
  return words.map((word) => word || QUOTED).join(WORD_BREAK);
}

/** The variables after any one of several branches. */
export function mergeVariables(branches: readonly Variables[]): Map<string, Value> {
  const merged = new Map<string, Value>();
  for (const branch of branches) {
    for (const [name, value] of branch) {
      if (merged.has(name)) continue;
      const isSame = branches.every((other) => other.get(name) === value);
      merged.set(name, isSame ? value : toValue(branches.flatMap((other) => valueOf(other, name))));
    }
  }
  return merged;
}
