// Small validators that are combined into the schema of each resource. They collect all errors, each with the path of
// its field.
import type { Steps } from '../base/steps.ts';
import { fieldError, quote, type FieldError, type Parsed, type PathSegment } from './field-error.ts';

export interface Findings {
  readonly errors: FieldError[];
  /** Set by {@link tolerant}. */
  readonly isTolerant?: true;
  /** Set by {@link preserving}. */
  readonly keepsUnknown?: true;
  /** Set by {@link parseInSteps}: the checks that {@link postpone} has put off. */
  readonly postponed?: (() => void)[];
}

/**
 * Validates an untyped value. Returns null after it reports an error; null without an error means absent. `at` is one shared
 * stack of path segments, copied only for errors.
 */
export type Check<T> = (input: unknown, at: PathSegment[], findings: Findings) => T | null;

type Fields = Readonly<Record<string, Check<unknown>>>;

/** What a check yields. */
export type ValueOf<C> = C extends Check<infer T> ? (T extends (infer E)[] ? readonly E[] : T) : never;

/** What an object check yields: required fields always, optional ones where the input has them. */
export type ObjectOf<R extends Fields, O extends Fields> = { readonly [K in keyof R]: ValueOf<R[K]> } & {
  readonly [K in keyof O]?: ValueOf<O[K]>;
};

/** A hostile object must not cost a message per entry. */
const MAX_ERRORS = 50;
const ITEMS_PER_STEP = 32;

/** Runs a check over a whole object. Reports at most about fifty errors. */
export function parseWith<T>(check: Check<T>, input: unknown): Parsed<T> {
  const findings: Findings = { errors: [] };
  return toParsed(check(input, [], findings), findings);
}

/** Like {@link parseWith}. Each postponed check is a step, and its errors follow those of the structure around it. */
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

/** Runs an expensive part of a check: under {@link parseInSteps} in a step of its own, and else at once. */
export function postpone(findings: Findings, at: PathSegment[], run: (at: PathSegment[]) => void): void {
  const place = [...at];
  if (findings.postponed === undefined) run(place);
  else findings.postponed.push(() => run(place));
}

/**
 * Under {@link parseInSteps}, the list is empty until its own steps, so the checks around it must not read it.
 * @param toList creates the check of the whole list from that of an item
 * @param max a longer list is an error of the whole list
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

/** For readers of what a newer version may have written: ignores unknown fields and the limits of lists, and passes unknown words on as they are. */
export function tolerant<T>(check: Check<T>): Check<T> {
  return (input, at, { errors }) => check(input, at, { errors, isTolerant: true });
}

/** Like {@link tolerant}, for a writer: the result also has the unknown fields, although its type does not. */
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

/** Runs a check on a child value. */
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

/** Text of at most `max` Unicode code points, as the API server counts. */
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

/** A whole number that JavaScript holds exactly. */
export function wholeNumber(options: { min: number; max?: number }): Check<number> {
  const max = options.max ?? Number.MAX_SAFE_INTEGER;
  const expected = `a whole number from ${options.min} to ${max}`;
  return (input, at, findings) => {
    if (typeof input !== 'number') return wrongType(findings, at, input, expected);
    if (Number.isSafeInteger(input) && input >= options.min && input <= max) return input;
    return report(findings, at, { message: `${input} is out of range`, expected });
  };
}

/** A list of at most `max` entries. An entry whose `key` repeats an earlier one is an error. */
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

/** A map whose keys are the user's. The result is a Map, because `constructor` is a valid container name. */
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

/** An object with known fields. Other fields are errors, so that a misspelling is never ignored. */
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

/** Fills in the optional fields that the input lacks. All results share the defaults. */
export function withDefaults<T extends object, K extends keyof T>(
  check: Check<T>,
  defaults: { readonly [F in K]-?: NoInfer<T[F]> },
): Check<T & Required<Pick<T, K>>> {
  return mapped(check, (given) => ({ ...given, ...defaults, ...given }));
}

/** Converts the result of a check. */
export function mapped<T, U>(check: Check<T>, map: (value: T) => U): Check<U> {
  return (input, at, findings) => {
    const value = check(input, at, findings);
    return value === null ? null : map(value);
  };
}

export function isObject(input: unknown): input is Record<string, unknown> {
  return typeof input === 'object' && input !== null && !Array.isArray(input);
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

/** Counts code points, and only as far as needed. */
function exceeds(input: string, max: number): boolean {
  if (input.length <= max) return false;
  return input.length > 2 * max || Array.from(input).length > max;
}
