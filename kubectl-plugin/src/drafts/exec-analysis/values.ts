/** A marker for text that is known only at run time. All markers in this file are Unicode private-use characters. */
export const UNKNOWN = '\ue000';
/** A marker that separates the words of a command, of an array or of `$@` within one string. */
export const WORD_BREAK = '\ue001';
/** A marker for an empty quoted word (`""`), which would otherwise be lost when a string is split into words. */
export const QUOTED = '\ue002';

const MAX_ALTERNATIVES = 128;
const MAX_CHARACTERS = 128 * 1024;

/**
 * The possible strings of a variable or expression, over the branches of a script. {@link UNKNOWN} stands for text that
 * the analysis cannot predict. The list is never empty.
 */
export type Value = readonly string[];

/** The possible values of each variable. It includes `PWD`, and inside a shell also `0` for `$0` and `@` for `$@`. */
export type Variables = ReadonlyMap<string, Value>;

/** A special key in a map of {@link Variables}. Its value is used for every variable that the map does not contain. */
export const OTHER_VARIABLES = '*';

export function valueOf(variables: Variables, name: string): Value {
  return variables.get(name) ?? variables.get(OTHER_VARIABLES) ?? [''];
}

/**
 * Collects the possible strings of a shell expression into a {@link Value}, without duplicates. If there are too many
 * strings, or they are too long, the remaining strings are replaced by one {@link UNKNOWN}.
 */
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

/**
 * Concatenates shell values, each of which is a list of possible strings. The result has every combination, so
 * `['a', 'b']` and `['x']` give `['ax', 'bx']`. If there would be too many combinations, the later values are replaced
 * by {@link UNKNOWN}. The first values matter most, because a command begins with the name of its program.
 */
export function concatenate(values: readonly Value[], separator = ''): Value {
  // First join neighbouring values that have only one possible string. That keeps the running time linear for a command
  // with many words.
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

/**
 * Merges the variables of several branches, so that each variable has the values that it has in any branch, up to the
 * limits of {@link toValue}.
 */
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
