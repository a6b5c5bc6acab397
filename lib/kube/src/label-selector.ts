import { truncate } from '@runtime-enforcer/api/base/truncate';
import {
  meetsRequirement,
  parseWholeNumber,
  type Requirement,
} from '@runtime-enforcer/api/policy/label-requirement';
import { isJsonObject } from './kube-object.ts';

/** A parsed label selector: the requirements that an object's labels must meet. An empty list selects everything. */
export type LabelSelector = readonly Requirement[];

/** Thrown if a label selector is invalid. The message says what is wrong with the selector. */
export class LabelSelectorError extends Error {
  constructor(message: string) {
    super(`not a label selector: ${message}`);
    this.name = 'LabelSelectorError';
  }
}

const PREFIX = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;
const NAME = /^[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?$/;
const MAX_NAME_CHARACTERS = 63;
const MAX_PREFIX_CHARACTERS = 253;
const MAX_SHOWN_CHARACTERS = 80;

/** Returns whether the labels meet every requirement of the selector. */
export function matchesLabels(
  selector: LabelSelector,
  labels: Readonly<Record<string, string>> | undefined,
): boolean {
  return selector.every((requirement) => {
    const { key } = requirement;
    // A label key can be `constructor`, for example. Without `hasOwn`, the lookup would find the inherited property.
    const value = labels !== undefined && Object.hasOwn(labels, key) ? labels[key] : undefined;
    return meetsRequirement(requirement, value);
  });
}

/**
 * Parses a label selector with `matchLabels` and `matchExpressions`, such as a Deployment's `spec.selector`.
 *
 * @throws LabelSelectorError if the selector is invalid
 */
export function toLabelSelector(json: unknown): LabelSelector {
  if (!isJsonObject(json))
    throw new LabelSelectorError('expected an object with matchLabels or matchExpressions');
  const { matchLabels = {}, matchExpressions = [] } = json;
  if (!isJsonObject(matchLabels)) throw new LabelSelectorError('matchLabels must be an object');
  if (!Array.isArray(matchExpressions)) throw new LabelSelectorError('matchExpressions must be a list');
  const equal = Object.entries(matchLabels).map(([key, value]) =>
    requirement(key, 'In', typeof value === 'string' ? [value] : undefined),
  );
  return [...equal, ...(matchExpressions as unknown[]).map(expression)];
}

function expression(json: unknown): Requirement {
  if (!isJsonObject(json) || typeof json['key'] !== 'string') {
    throw new LabelSelectorError('an expression needs a key');
  }
  const { key, operator, values } = json;
  const texts =
    Array.isArray(values) && values.every((value) => typeof value === 'string') ? values : undefined;
  switch (operator) {
    case 'In':
    case 'NotIn':
      return requirement(key, operator, texts);
    case 'Exists':
    case 'DoesNotExist':
      if (values !== undefined && texts?.length !== 0)
        throw new LabelSelectorError(`${operator} takes no values`);
      return requirement(key, operator, []);
    default:
      throw new LabelSelectorError('the operator must be In, NotIn, Exists or DoesNotExist');
  }
}

/**
 * Validates and returns one requirement of a label selector, such as `env in (test,prod)`.
 *
 * @throws LabelSelectorError if the key or a value is invalid, or if `In` or `NotIn` has no values
 */
export function requirement(
  key: string,
  operator: Exclude<Requirement['operator'], 'Gt' | 'Lt'>,
  values: readonly string[] | undefined,
): Requirement {
  requireKey(key);
  if (operator === 'Exists' || operator === 'DoesNotExist') return { key, operator };
  if (values === undefined || values.length === 0) {
    throw new LabelSelectorError(`${show(key)} needs a list of values, each a text`);
  }
  for (const value of values) {
    if (value !== '' && (value.length > MAX_NAME_CHARACTERS || !NAME.test(value))) {
      throw new LabelSelectorError(`no label has the value ${show(value)}`);
    }
  }
  return { key, operator, values };
}

/**
 * Validates and returns a numeric requirement of a label selector, such as `cpus>4`.
 *
 * @throws LabelSelectorError if the key is invalid or `text` is not an integer
 */
export function comparison(key: string, operator: 'Gt' | 'Lt', text: string): Requirement {
  requireKey(key);
  const value = parseWholeNumber(text);
  if (value === undefined) throw new LabelSelectorError(`${show(text)} is not a whole number`);
  return { key, operator, value };
}

function requireKey(key: string): void {
  const slash = key.indexOf('/');
  const [prefix, name] = slash < 0 ? [undefined, key] : [key.slice(0, slash), key.slice(slash + 1)];
  const isPrefix = prefix === undefined || (prefix.length <= MAX_PREFIX_CHARACTERS && PREFIX.test(prefix));
  if (!isPrefix || name.length > MAX_NAME_CHARACTERS || !NAME.test(name)) {
    throw new LabelSelectorError(`${show(key)} is not the key of a label`);
  }
}

function show(text: string): string {
  return JSON.stringify(truncate(text, MAX_SHOWN_CHARACTERS));
}
