// This file implements kubectl's JSONPath templates for `-o jsonpath`. A template is parsed into parts that print text,
// and each path in it into steps that select values.
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { UsageError } from '../base/plugin-error.ts';

/** One step of a JSONPath, such as `.name` or `[*]`. It returns the values that it selects inside a value. */
type PathStep = (value: unknown) => readonly unknown[];
/** One piece of a template, either literal text or an expression in braces. It returns the text to print. */
type Part = (data: unknown) => string;

const MAX_TEMPLATE_CHARACTERS = 10_000;
const FIELD = /^\.((?:\\.|[^.[\]{}()\s\\'"?@*,:=<>!])+)/;
const FILTER =
  /^\[\?\(@((?:\[[^\]]*\]|[^[\]()=<>!\s])*)\s*(?:(==|!=|<=|>=|<|>)\s*("[^"]*"|'[^']*'|[^)\s]+))?\s*\)\]/;
const SUBSCRIPT = /^\[(?:(\*)|'([^']*)'|"([^"]*)"|(-?\d+)|(-?\d*):(-?\d*))\]/;

/**
 * Evaluates a `kubectl -o jsonpath` template: `{.items[*].metadata.name}`, `{range .items[*]}…{end}`,
 * filters such as `[?(@.type=="Ready")]`, slices, `..name`, and texts in quotes. Missing fields yield nothing.
 *
 * @param show escapes an untrusted value for printing
 * @throws UsageError if the template is invalid
 */
export function fillJsonPath(template: string, data: unknown, show: (text: string) => string): string {
  return evaluate(parseTemplate(template, show), data);
}

function evaluate(parts: readonly Part[], data: unknown): string {
  return parts.map((part) => part(data)).join('');
}

function select(path: readonly PathStep[], roots: readonly unknown[]): readonly unknown[] {
  let values = roots;
  for (const step of path) values = values.flatMap(step);
  return values;
}

function fieldStep(name: string): PathStep {
  return (value) =>
    isJsonObject(value) && Object.hasOwn(value, name) ? [value[name]].filter(isPresent) : [];
}

/** Returns whether a field exists. As in JSON, a field whose value is undefined does not. */
function isPresent(value: unknown): boolean {
  return value !== undefined;
}

function items(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? (value as unknown[]) : [];
}

function children(value: unknown): readonly unknown[] {
  return isJsonObject(value) ? Object.values(value).filter(isPresent) : items(value);
}

function descendants(value: unknown): unknown[] {
  return [value, ...children(value).flatMap(descendants)];
}

/** Evaluates the comparison of a filter such as `[?(@.count>3)]`. Without an operator, the field only has to exist. */
function passes(found: unknown, operator: string | undefined, value: string | number | boolean): boolean {
  if (operator === undefined) return found !== undefined;
  if (operator === '==') return found === value;
  if (operator === '!=') return found !== undefined && found !== value;
  if (typeof found !== typeof value || (typeof found !== 'number' && typeof found !== 'string')) return false;
  return { '<': found < value, '<=': found <= value, '>': found > value }[operator] ?? found >= value;
}

function parseTemplate(template: string, show: (text: string) => string): readonly Part[] {
  if (template.length > MAX_TEMPLATE_CHARACTERS) {
    throw new UsageError(`the jsonpath template has more than ${MAX_TEMPLATE_CHARACTERS} characters`);
  }
  // Like kubectl, accept a single path without braces.
  const text =
    template.includes('{') || template === '' ? template : `{${template.replace(/^(?![.[$@])/, '.')}}`;
  const open: { readonly path: readonly PathStep[]; readonly parts: Part[] }[] = [{ path: [], parts: [] }];
  const current = () => open.at(-1)?.parts ?? [];
  const format = (value: unknown) => show(typeof value === 'string' ? value : JSON.stringify(value));
  let position = 0;
  while (position < text.length) {
    const brace = text.indexOf('{', position);
    const end = brace < 0 ? text.length : brace;
    if (end > position) current().push(textPart(text.slice(position, end)));
    if (brace < 0) break;
    const close = closingBrace(text, brace);
    const inner = text.slice(brace + 1, close).trim();
    position = close + 1;
    if (inner === 'end') {
      const range = open.pop();
      if (range === undefined || open.length === 0) throw invalid('{end} without {range}');
      const fill = (value: unknown) => evaluate(range.parts, value);
      current().push((data) => select(range.path, [data]).map(fill).join(''));
    } else if (/^range[\s[]/.test(inner)) {
      open.push({ path: parsePath(inner.slice('range'.length).trim()), parts: [] });
    } else if (/^(["']).*\1$/s.test(inner)) {
      current().push(textPart(inner.slice(1, -1)));
    } else {
      const path = parsePath(inner);
      current().push((data) => select(path, [data]).map(format).join(' '));
    }
  }
  if (open.length > 1) throw invalid('{range} without {end}');
  return current();
}

function closingBrace(text: string, from: number): number {
  let quoted: string | undefined;
  for (let at = from + 1; at < text.length; at++) {
    const character = text.charAt(at);
    if (quoted !== undefined) {
      if (character === '\\') at++;
      else if (character === quoted) quoted = undefined;
    } else if (character === '"' || character === "'") {
      quoted = character;
    } else if (character === '}') {
      return at;
    }
  }
  throw invalid(`"{" without "}" in ${quote(text.slice(from))}`);
}

function parsePath(text: string): readonly PathStep[] {
  const steps: PathStep[] = [];
  let rest = text.replace(/^[$@]/, '');
  while (rest !== '' && rest !== '.') {
    const [step, length] = parseStep(rest, text);
    steps.push(step);
    rest = rest.slice(length);
  }
  return steps;
}

function parseStep(rest: string, whole: string): readonly [PathStep, number] {
  if (rest.startsWith('.*')) return [children, 2];
  if (rest.startsWith('.[')) {
    const [step, length] = parseStep(rest.slice(1), whole);
    return [step, length + 1];
  }
  const isDeep = rest.startsWith('..');
  const field = FIELD.exec(isDeep ? rest.slice(1) : rest);
  if (field !== null) {
    const [matched, name = ''] = field;
    const step = fieldStep(name.replaceAll(/\\(.)/g, '$1'));
    return isDeep
      ? [(value) => descendants(value).flatMap(step), matched.length + 1]
      : [step, matched.length];
  }
  const filter = FILTER.exec(rest);
  if (filter !== null) {
    const [matched, path = '', operator, literal = ''] = filter;
    const steps = parsePath(path);
    const isMatch = (each: unknown) => passes(select(steps, [each])[0], operator, parseLiteral(literal));
    return [(value) => children(value).filter(isMatch), matched.length];
  }
  const subscript = SUBSCRIPT.exec(rest);
  if (subscript === null) throw invalid(`${quote(rest)} in ${quote(whole)}`);
  const [matched, all, single, double, index, from, to] = subscript;
  const bound = (number: string | undefined) =>
    number === undefined || number === '' ? undefined : Number(number);
  if (all !== undefined) return [children, matched.length];
  if (index !== undefined) return [(value) => items(value).slice(Number(index)).slice(0, 1), matched.length];
  const name = single ?? double;
  if (name !== undefined) return [fieldStep(name), matched.length];
  return [(value) => items(value).slice(bound(from), bound(to)), matched.length];
}

function parseLiteral(text: string): string | number | boolean {
  if (/^(["']).*\1$/.test(text)) return text.slice(1, -1);
  if (text === 'true' || text === 'false') return text === 'true';
  const number = Number(text);
  return text !== '' && Number.isFinite(number) ? number : text;
}

function textPart(text: string): Part {
  return () => text.replaceAll('\\n', '\n').replaceAll('\\t', '\t');
}

function invalid(what: string): UsageError {
  return new UsageError(`invalid jsonpath template: ${what}`);
}
