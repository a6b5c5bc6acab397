// Small validators that are combined into the schema of each resource. They collect up to `MAX_ERRORS` errors, each
// with the path of its field.
import type { Steps } from '../base/steps.ts';
import { fieldError, quote, type FieldError, type Parsed, type PathSegment } from './field-error.ts';

export interface Findings {
  readonly errors: FieldError[];
  /** If set, validation accepts unknown fields, unknown enum values and overlong lists. See {@link tolerant}. */
  readonly isTolerant?: true;
  /** If set, unknown fields are copied into the result. See {@link preserving}. */
  readonly keepsUnknown?: true;
  /** The queue of checks that {@link postpone} has put off. It exists only within {@link parseInSteps}. */
  readonly postponed?: (() => void)[];
}

/**
 * A validator, which returns the typed value, or null after it has added an error to `findings`. Null without an error
 * means that the value counts as absent. `at` is the path of the current field. All validators share and change that
 * one array, so copy it to keep it.
 */
export type Check<T> = (input: unknown, at: PathSegment[], findings: Findings) => T | null;

type Fields = Readonly<Record<string, Check<unknown>>>;

/** The type of the value that a validator returns. */
export type ValueOf<C> = C extends Check<infer T> ? (T extends (infer E)[] ? readonly E[] : T) : never;

/** The type that {@link object} returns for the required fields `R` and the optional fields `O`. */
export type ObjectOf<R extends Fields, O extends Fields> = { readonly [K in keyof R]: ValueOf<R[K]> } & {
  readonly [K in keyof O]?: ValueOf<O[K]>;
};

/** The most errors that are reported for one object. A hostile object could otherwise cause thousands of errors. */
const MAX_ERRORS = 50;
const ITEMS_PER_STEP = 32;

/**
 * Validates a whole object, and returns its typed value or up to {@link MAX_ERRORS} errors.
 * @param at the path at which the errors say that the object is
 */
export function parseWith<T>(check: Check<T>, input: unknown, at: PathSegment[] = []): Parsed<T> {
  const findings: Findings = { errors: [] };
  return toParsed(check(input, at, findings), findings);
}

/**
 * Does the same as {@link parseWith}, but yields before each postponed check, so that a server can do other work in
 * between. The errors of postponed checks come after the others.
 */
export function* parseInSteps<T>(check: Check<T>, input: unknown): Steps<Parsed<T>> {
  const findings = { errors: [], postponed: [] };
  const value = check(input, [], findings);
  yield* runPostponed(findings);
  return toParsed(value, findings);
}

function* runPostponed(findings: Required<Pick<Findings, 'errors' | 'postponed'>>): Steps {
  for (const run of findings.postponed.splice(0)) {
    if (findings.errors.length >= MAX_ERRORS) return;
    yield;
    run();
    yield* runPostponed(findings);
  }
}

function toParsed<T>(value: T | null, { errors }: Findings): Parsed<T> {
  if (value !== null && errors.length === 0) return { ok: true, value };
  return { ok: false, errors: errors.slice(0, MAX_ERRORS) };
}

/**
 * Runs an expensive check of a validator. Normally the check runs at once. Under {@link parseInSteps}, it is queued and
 * runs later, so that a server can do other work between the checks.
 */
export function postpone(findings: Findings, at: PathSegment[], run: (at: PathSegment[]) => void): void {
  const place = [...at];
  if (findings.postponed === undefined) run(place);
  else findings.postponed.push(() => run(place));
}

/**
 * Creates a validator for a list whose items are expensive to check. Within {@link parseInSteps}, the items are checked
 * in later steps. The returned array is filled only then, so a validator that calls this one must not read the array.
 * @param toList creates the validator of the whole list from the validator of one item
 * @param max the most items. A longer list is passed to the list's validator at once, which rejects it.
 */
export function postponedList<T>(
  item: Check<T>,
  toList: (item: Check<T>) => Check<T[]>,
  max: number,
): Check<T[]> {
  const whole = toList(item);
  return (input, at, findings) => {
    if (findings.postponed === undefined || !Array.isArray(input) || input.length > max)
      return whole(input, at, findings);
    const items: (T | null)[] = [];
    for (let start = 0; start < input.length; start += ITEMS_PER_STEP) {
      postpone(findings, at, (place) => {
        for (const each of input.slice(start, start + ITEMS_PER_STEP) as unknown[])
          items.push(below(items.length, item, each, place, findings));
      });
    }
    const values: T[] = [];
    const checked = toList((_item, place) => items[Number(place.at(-1))] ?? null);
    postpone(findings, at, (place) => void values.push(...(checked(input, place, findings) ?? [])));
    return values;
  };
}

/**
 * Relaxes a validator for reading what a newer release may have written. Unknown fields and the size limits of lists
 * and maps are ignored, and unknown values of an enumeration are passed through.
 */
export function tolerant<T>(check: Check<T>): Check<T> {
  return (input, at, { errors }) => check(input, at, { errors, isTolerant: true });
}

/** Like {@link tolerant}, but unknown fields stay in the result, so that they are not lost when it is written back. */
export function preserving<T>(check: Check<T>): Check<T> {
  return (input, at, { errors }) => check(input, at, { errors, isTolerant: true, keepsUnknown: true });
}

export function report(
  findings: Findings,
  at: readonly PathSegment[],
  text: { message: string; expected: string; remedy?: string },
): null {
  findings.errors.push(fieldError(at, text));
  return null;
}

/** Validates a field or list item, with its name or index added to the path for error messages. */
function below<T>(
  segment: PathSegment,
  check: Check<T>,
  input: unknown,
  at: PathSegment[],
  findings: Findings,
): T | null {
  at.push(segment);
  const value = check(input, at, findings);
  at.pop();
  return value;
}

/** Creates a validator for a string of at most `max` characters. It counts code points, as the API server does. */
export function text(options: { max: number; pattern?: RegExp; expected?: string }): Check<string> {
  const expected = options.expected ?? `text of at most ${options.max} characters`;
  return (input, at, findings) => {
    if (typeof input !== 'string') return wrongType(findings, at, input, expected);
    if (exceeds(input, options.max)) {
      return report(findings, at, { message: `the text is longer than ${options.max} characters`, expected });
    }
    if (options.pattern?.test(input) === false) {
      return report(findings, at, { message: `${quote(input)} is not allowed here`, expected });
    }
    return input;
  };
}

export function oneOf<const V extends readonly string[]>(values: V): Check<V[number]> {
  const expected = values.length === 1 ? (values[0] ?? '') : `one of ${values.join(', ')}`;
  return (input, at, findings) => {
    const value = values.find((candidate) => candidate === input);
    if (value !== undefined) return value;
    if (findings.isTolerant && typeof input === 'string' && /^[A-Za-z][\w-]{0,62}$/.test(input)) return input;
    return typeof input === 'string'
      ? report(findings, at, { message: `${quote(input)} is not known`, expected })
      : wrongType(findings, at, input, expected);
  };
}

export const flag: Check<boolean> = (input, at, findings) =>
  typeof input === 'boolean' ? input : wrongType(findings, at, input, 'true or false');

/** Creates a validator for an integer in a range. By default, the maximum is `Number.MAX_SAFE_INTEGER`. */
export function wholeNumber(options: { min: number; max?: number }): Check<number> {
  const max = options.max ?? Number.MAX_SAFE_INTEGER;
  const expected = `a whole number from ${options.min} to ${max}`;
  return (input, at, findings) => {
    if (typeof input !== 'number') return wrongType(findings, at, input, expected);
    if (Number.isSafeInteger(input) && input >= options.min && input <= max) return input;
    return report(findings, at, { message: `${input} is out of range`, expected });
  };
}

/**
 * Creates a validator for a list of at most `max` entries. Under {@link tolerant}, `max` is ignored. If `key` is given,
 * two entries with the same key are an error.
 */
export function list<T>(
  item: Check<T>,
  options: { max: number; key?: (value: T, entry: unknown) => string },
): Check<T[]> {
  const expected = `a list of at most ${options.max} entries`;
  return (input, at, findings) => {
    if (!Array.isArray(input)) return wrongType(findings, at, input, expected);
    if (input.length > options.max && !findings.isTolerant) {
      return report(findings, at, { message: `the list has ${input.length} entries`, expected });
    }
    const values: T[] = [];
    const seen = new Map<string, number>();
    for (let index = 0; index < input.length; index++) {
      const entry: unknown = input[index];
      const value = below(index, item, entry, at, findings);
      if (value === null) continue;
      const key = options.key?.(value, entry);
      const first = key === undefined ? undefined : seen.get(key);
      if (first !== undefined) {
        report(findings, [...at, index], {
          message: `the entry repeats entry ${first}`,
          expected: 'no entry twice',
          remedy: 'remove one of them',
        });
        continue;
      }
      if (key !== undefined) seen.set(key, index);
      values.push(value);
    }
    return values.length === input.length ? values : null;
  };
}

/**
 * Creates a validator for an object whose keys the user chooses. It returns a Map, because a key such as the valid
 * container name `constructor` would clash with the properties of a plain object.
 */
export function mapOf<T>(
  key: Check<string>,
  value: Check<T>,
  options: { max: number },
): Check<ReadonlyMap<string, T>> {
  const expected = `a map of at most ${options.max} entries`;
  return (input, at, findings) => {
    if (!isObject(input)) return wrongType(findings, at, input, expected);
    const entries = Object.entries(input);
    if (entries.length > options.max && !findings.isTolerant) {
      return report(findings, at, { message: `the map has ${entries.length} entries`, expected });
    }
    const result = new Map<string, T>();
    for (const [name, entry] of entries) {
      const parsedName = below(name, key, name, at, findings);
      const parsed = below(name, value, entry, at, findings);
      if (parsedName !== null && parsed !== null) result.set(parsedName, parsed);
    }
    return result.size === entries.length ? result : null;
  };
}

/**
 * Creates a validator for an object with known fields. Any other field is an error, so that a misspelling is noticed,
 * unless the validator runs under {@link tolerant} or {@link preserving}.
 */
export function object<R extends Fields, O extends Fields>(required: R, optional: O): Check<ObjectOf<R, O>> {
  const known = new Map<string, Check<unknown>>([...Object.entries(required), ...Object.entries(optional)]);
  const names = [...known.keys()].join(', ');
  return (input, at, findings) => {
    if (!isObject(input)) return wrongType(findings, at, input, `an object with the fields ${names}`);
    const errorsBefore = findings.errors.length;
    for (const name of Object.keys(required)) {
      if (Object.hasOwn(input, name) && input[name] !== undefined) continue;
      report(findings, [...at, name], { message: 'the field is missing', expected: 'a value' });
    }
    const result: Record<string, unknown> = {};
    for (const [name, value] of Object.entries(input)) {
      if (value === undefined) continue;
      const check = known.get(name);
      if (check === undefined) {
        if (findings.keepsUnknown && name !== '__proto__') result[name] = value;
        if (findings.isTolerant) continue;
        report(findings, [...at, name], { message: 'the field is unknown', expected: `one of ${names}` });
        if (findings.errors.length > MAX_ERRORS) break;
        continue;
      }
      const parsed = below(name, check, value, at, findings);
      if (parsed !== null) result[name] = parsed;
    }
    return findings.errors.length === errorsBefore ? (result as ObjectOf<R, O>) : null;
  };
}

/** Wraps a validator to fill in defaults for missing fields. The default values are shared, so do not modify them. */
export function withDefaults<T extends object, K extends keyof T>(
  check: Check<T>,
  defaults: { readonly [F in K]-?: NoInfer<T[F]> },
): Check<T & Required<Pick<T, K>>> {
  return mapped(check, (given) => ({ ...given, ...defaults, ...given }));
}

/** Wraps a validator so that its result is converted with `map`. */
export function mapped<T, U>(check: Check<T>, map: (value: T) => U): Check<U> {
  return (input, at, findings) => {
    const value = check(input, at, findings);
    return value === null ? null : map(value);
  };
}

export function isObject(input: unknown): input is Record<string, unknown> {
  return typeof input === 'object' && input !== null && !Array.isArray(input);
}

/** Returns a field of a JSON object, or undefined if the value is not an object. */
export function fieldOf(json: unknown, name: string): unknown {
  return isObject(json) ? json[name] : undefined;
}

/** Returns a nested field of a JSON object, or undefined if the path leads through a value that is not an object. */
export function fieldAt(json: unknown, path: readonly string[]): unknown {
  return path.reduce((parent, name) => fieldOf(parent, name), json);
}

/** Parses JSON. Returns undefined if the text is not valid JSON. No valid text has that result. */
export function tryParseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return undefined;
  }
}

function wrongType(findings: Findings, at: readonly PathSegment[], input: unknown, expected: string): null {
  return report(findings, at, { message: `${kindOf(input)} is not valid here`, expected });
}

function kindOf(input: unknown): string {
  if (input === null) return 'null';
  if (Array.isArray(input)) return 'a list';
  switch (typeof input) {
    case 'object':
      return 'an object';
    case 'string':
      return `the text ${quote(input)}`;
    case 'number':
    case 'boolean':
      return `${input}`;
    default:
      return `a value of type ${typeof input}`;
  }
}

/**
 * Whether a string has more than `max` code points. A code point takes one or two UTF-16 units, so the slow count is
 * needed only if `length` lies between `max` and twice `max`.
 */
function exceeds(input: string, max: number): boolean {
  if (input.length <= max) return false;
  return input.length > 2 * max || Array.from(input).length > max;
}
