import { compareText } from '@runtime-enforcer/api/base/text-order';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { type AllowedCommand, withoutCommandDefaults } from '@runtime-enforcer/api/resources/allowed-command';
import {
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  HARMLESS_ANNOTATION_PREFIX,
  API_VERSION,
  CHANGED_BY_ANNOTATION,
  EVIDENCE_ANNOTATION,
  GRANTED_AT_ANNOTATION,
  GRANTED_BY_ANNOTATION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
} from '@runtime-enforcer/api/resources/api-names';
import type { PlainObject } from '@runtime-enforcer/api/resources/plain-object';
import { withStoredExceptions } from '@runtime-enforcer/api/resources/temporary-exceptions';

type Texts = Readonly<Record<string, string>>;

/** A policy or a cluster policy as the API server returns it. */
interface StoredPolicy {
  readonly kind?: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly labels?: Texts;
    readonly annotations?: Texts;
  };
  readonly spec?: unknown;
}

/** Prefixes of annotations that only record what happened to a policy in one cluster. Exported policies omit them. */
const HISTORY = [
  'kubectl.kubernetes.io/last-applied-configuration',
  ACKNOWLEDGE_ANNOTATION_PREFIX,
  ACKNOWLEDGED_BY_ANNOTATION_PREFIX,
  HARMLESS_ANNOTATION_PREFIX,
  CHANGED_BY_ANNOTATION,
  EVIDENCE_ANNOTATION,
  GRANTED_AT_ANNOTATION,
  GRANTED_BY_ANNOTATION,
  PAUSE_REQUEST_ANNOTATION,
  PAUSED_BY_ANNOTATION,
];
/** Default values that an export leaves out, because the API server fills them in again. Exceptions keep them. */
const DEFAULTS = new Map<string, unknown>([
  ['autoBind', false],
  ['unlistedContainers', 'allow'],
  ['otherMountNamespaces', 'deny'],
  ['priority', 0],
]);

/**
 * Converts a stored policy into the form to keep in a git repository, without status, defaults, temporary exceptions
 * and server-set metadata. Fields that this release does not know are kept. Lists keep their order, because applying a
 * reordered list would count as a change.
 */
export function toExported({ kind = '', metadata, spec }: StoredPolicy): PlainObject {
  const { name, namespace, labels = {}, annotations = {} } = withStoredExceptions(metadata, undefined);
  const lasting = Object.entries(annotations).filter(
    ([key]) => !HISTORY.some((start) => key.startsWith(start)),
  );
  const exportedMetadata: Record<string, unknown> = { name };
  if (namespace !== undefined) exportedMetadata['namespace'] = namespace;
  if (Object.keys(labels).length > 0) exportedMetadata['labels'] = sorted(Object.entries(labels));
  if (lasting.length > 0) exportedMetadata['annotations'] = sorted(lasting);

  // A server-side apply compares the whole list of exceptions with the stored one before it fills in defaults. Without
  // its defaults the list would differ, and Helm 4 would refuse to adopt the policy because of a conflict.
  const { exceptions } = (spec ?? {}) as PlainObject;
  const { mode, binding, ...others } = withoutDefaults(spec ?? {}) as Record<string, unknown>;
  if (exceptions !== undefined) others['exceptions'] = withoutDefaults(exceptions, new Map());
  const hasBinding = Object.keys(binding ?? {}).length > 0;
  const exportedSpec = hasBinding ? { mode, binding, ...others } : { mode, ...others };
  return { apiVersion: API_VERSION, kind, metadata: exportedMetadata, spec: exportedSpec };
}

/** Removes the fields that have their value in `defaults`, and sorts the keys of each map. */
function withoutDefaults(value: unknown, defaults = DEFAULTS): unknown {
  if (Array.isArray(value)) return value.map((each) => withoutDefaults(each, defaults));
  if (typeof value !== 'object' || value === null) return value;
  const kept = Object.entries(value).filter(([key, each]) => defaults.get(key) !== each);
  // Do not remove defaults inside `matchLabels`. Its keys are label names, and a label that happens to have the name
  // and value of a default field must stay.
  return sorted(
    kept.map(([key, each]) => [key, key === 'matchLabels' ? each : withoutDefaults(each, defaults)]),
  );
}

function sorted<Value>(entries: readonly (readonly [string, Value])[]): Record<string, Value> {
  return Object.fromEntries(entries.toSorted(([one], [other]) => compareText(one, other)));
}

/**
 * Returns a policy's spec as YAML for comparing. Specs that differ only in {@link DEFAULTS} or in the order of a list
 * such as `allowed` yield equal text.
 */
export function toComparableText({ spec }: PlainObject): string {
  const { mode, ...others } = asSets(withoutDefaults(spec)) as PlainObject;
  return yamlText({ spec: { mode, ...others } });
}

/**
 * Sorts all lists, and drops repeated entries and empty fields. Exceptions and a command's arguments keep their order.
 */
function asSets(value: unknown, field = ''): unknown {
  if (Array.isArray(value)) {
    const items = value.map((each) =>
      asSets(field === 'allowedCommands' ? withoutCommandDefaults(each as AllowedCommand) : each),
    );
    if (field === 'exceptions' || field === 'command') return items;
    const byText = new Map(items.map((each) => [JSON.stringify(each), each]));
    return [...byText.keys()].sort(compareText).map((text) => byText.get(text));
  }
  if (typeof value !== 'object' || value === null || field === 'matchLabels') return value;
  const fields = Object.entries(value).map(([name, each]) => [name, asSets(each, name)] as const);
  // Drop empty lists and objects, except for a container's rules and `defaultRules`. Empty rules allow no program,
  // which is not the same as having no rules.
  const isAbsent = (name: string, each: unknown): boolean =>
    field !== 'rulesByContainer' && name !== 'defaultRules' && /^(?:\[\]|\{\})$/.test(JSON.stringify(each));
  return Object.fromEntries(fields.filter(([name, each]) => !isAbsent(name, each)));
}
