// Records what a command writes as applied by the tool that applies the policy, so that the next version of the file decides.
//
// A server-side apply neither changes nor removes a field that has another owner in `managedFields`. So a change of a
// spec passes to the tool. A client-side apply restores the fields of the file, such as the list of exceptions, and leaves
// all others alone. Added rules would then stay without their exceptions, so they are recorded in its annotation.
import { isDeepStrictEqual } from 'node:util';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { PLUGIN_MANAGER, TEMPORARY_EXCEPTIONS_MANAGER } from '@runtime-enforcer/api/resources/api-names';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { recordOf, type Stored } from '../base/kube-types.ts';
import { pluginPrefix } from '../base/programs.ts';

const OWN_MANAGERS: readonly unknown[] = [PLUGIN_MANAGER, TEMPORARY_EXCEPTIONS_MANAGER];
/** Of the resource `kubernetes_manifest`, also under OpenTofu. */
const TERRAFORM_MANAGER = 'Terraform';
const TOOL_MANAGERS: readonly unknown[] = [
  'argocd-controller',
  'kustomize-controller',
  'helm-controller',
  'helm',
  TERRAFORM_MANAGER,
];
/** Of `kubectl apply --server-side`. */
const KUBECTL_MANAGER = 'kubectl';
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
/** The API server allows 256 KiB for all annotations of an object. This leaves room for the rest of the file. */
const MAX_APPLIED_SPEC_BYTES = 254 * 1024;
const RULE_FIELDS = ['executables', 'defaultRules', 'rulesByContainer'];
const CONTAINERS = 'f:rulesByContainer';

/** The names that lead from an object to one of its fields. */
export type FieldPath = readonly string[];

type Json = Readonly<Record<string, unknown>>;

export type FieldsEntry = NonNullable<Stored['metadata']['managedFields']>[number];

/** The settings that a change of a policy adds or replaces. */
export function findChangedRules(before: KubeObject, after: KubeObject): readonly FieldPath[] {
  return RULE_FIELDS.flatMap((field) => findChanged(before, after, ['spec', field]));
}

function findChanged(before: Json, after: Json, path: FieldPath): FieldPath[] {
  const [previous, next] = [valueAt(before, path), valueAt(after, path)];
  if (isJsonObject(previous) && isJsonObject(next))
    return Object.keys(next).flatMap((field) => findChanged(before, after, [...path, field]));
  return next === undefined || isDeepStrictEqual(previous, next) ? [] : [path];
}

/** Whether its rules were applied in one of the two ways. Helm 3 uses neither, and compares only its own revisions. */
export function hasApplyRecord(object: Stored): boolean {
  return readAppliedFile(object) !== undefined || findApplier(object) !== undefined;
}

/** The file of the last client-side apply, unless that has only single fields, such as the mode. */
export function readAppliedFile(object: Stored): Json | undefined {
  const applied = readLastApplied(object);
  if (applied?.['kind'] === undefined) return undefined;
  const hasRules = [...RULE_FIELDS, 'exceptions'].some(
    (field) => valueAt(applied, ['spec', field]) !== undefined,
  );
  return hasRules ? applied : undefined;
}

/**
 * Records the fields in the annotation of a client-side apply. A policy that no tool has applied yet gets the
 * annotation too.
 */
export function withLastApplied(object: Stored, paths: readonly FieldPath[]): KubeObject {
  let applied = readLastApplied(object);
  if (paths.length === 0 || (applied === undefined && findApplier(object) !== undefined)) return object;
  if (applied?.['kind'] !== undefined && readAppliedFile(object) === undefined) return object;
  applied ??= {};
  for (const path of paths) applied = withValue(applied, path, valueAt(object, path));
  const annotations = { ...object.metadata.annotations, [LAST_APPLIED]: `${JSON.stringify(applied)}\n` };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

/**
 * For a server-side apply: passes the fields of the spec that the plugin owns to the applier, also those of earlier
 * commands. Undefined if there are none. The API server gives each changed field to the writer, so this takes a write of
 * its own.
 *
 * @param before the policy before the command changed it
 */
export function withFieldsOfApplier(object: Stored, before: Stored): KubeObject | undefined {
  const own = listWriters(object).filter(({ manager }) => OWN_MANAGERS.includes(manager));
  return withPassedFields(object, own, findUnappliedParts(before));
}

/**
 * A tool that did not create a policy may apply only a part of it. Returns the fields of the spec, and the containers,
 * that others have written and of which the tool applies nothing. Its next apply would remove them if it owned them.
 */
function findUnappliedParts(object: Stored): FieldPath[] {
  const written = recordOf(listWriters(object).map(specFieldsOf).reduce(joinFields, undefined));
  // The key `.` marks the writer that has created the spec.
  if (written['.'] === undefined) return [];
  const applied = recordOf(specFieldsOf(findApplier(object) ?? {}));
  const containers = Object.keys(recordOf(written[CONTAINERS])).map((key) => [CONTAINERS, key]);
  const parts = [...Object.keys(written).map((key) => [key]), ...containers];
  return parts.filter((path) => valueAt(applied, path) === undefined);
}

/** The entries of those that have written fields of the spec without applying them. */
function listWriters(object: Stored): FieldsEntry[] {
  return listOtherOwners(object).filter(({ operation }) => operation !== 'Apply');
}

/** The entries of all that own fields of the spec, except that of {@link findApplier}. */
export function listOtherOwners(object: Stored): FieldsEntry[] {
  const applier = findApplier(object);
  return (object.metadata.managedFields ?? []).filter(
    (entry) => entry !== applier && !entry.subresource && specFieldsOf(entry) !== undefined,
  );
}

/** Passes the writers' fields of the spec to the applier, except the `kept` keys. Undefined without applier or writer. */
export function withPassedFields(
  object: Stored,
  writers: readonly FieldsEntry[],
  kept: readonly FieldPath[] = [],
): KubeObject | undefined {
  const applier = findApplier(object);
  if (applier === undefined || writers.length === 0) return undefined;
  let applied = specFieldsOf(applier);
  const remaining = new Map<FieldsEntry, unknown>();
  for (const writer of writers) {
    let passed = recordOf(specFieldsOf(writer));
    let rest: Json | undefined;
    for (const path of kept) {
      const fields = valueAt(passed, path);
      if (fields === undefined) continue;
      rest = withValue(rest ?? {}, path, fields);
      passed = withValue(passed, path, undefined);
    }
    applied = joinFields(applied, passed);
    remaining.set(writer, rest);
  }
  remaining.set(applier, applied);
  const managedFields = (object.metadata.managedFields ?? []).map((entry) =>
    remaining.has(entry)
      ? { ...entry, fieldsV1: { ...recordOf(entry.fieldsV1), 'f:spec': remaining.get(entry) } }
      : entry,
  );
  return { ...object, metadata: { ...object.metadata, managedFields } };
}

/**
 * The entry of the latest server-side apply of the policy's rules. A manager that applies only single fields, such as the
 * mode, does not count: its next apply would remove all rules that it was given. One apply by hand does not take
 * the policy from the tool that applies it at each sync.
 */
export function findApplier(object: Stored): FieldsEntry | undefined {
  const appliers = (object.metadata.managedFields ?? []).filter((entry) => {
    const hasRules = RULE_FIELDS.some((field) => recordOf(specFieldsOf(entry))[`f:${field}`] !== undefined);
    return entry.operation === 'Apply' && !entry.subresource && hasRules;
  });
  appliers.sort((one, other) => compareText(one.time ?? '', other.time ?? ''));
  const ofTool =
    appliers.findLast(({ manager }) => TOOL_MANAGERS.includes(manager)) ??
    appliers.findLast(({ manager }) => manager !== KUBECTL_MANAGER);
  if (ofTool !== undefined) return ofTool;
  return isAppliedOnClient(object) ? undefined : appliers.at(-1);
}

/** `kubectl apply --server-side` takes the annotation from a client-side apply, and the next one takes it back. */
function isAppliedOnClient({ metadata }: Stored): boolean {
  const keys = ['f:metadata', 'f:annotations', `f:${LAST_APPLIED}`];
  return (
    (metadata.managedFields ?? []).some(({ manager, operation, fieldsV1 }) => {
      if (operation === 'Apply' || OWN_MANAGERS.includes(manager)) return false;
      return TOOL_MANAGERS.includes(manager) || valueAt(recordOf(fieldsV1), keys) !== undefined;
    }) && readAppliedFile({ metadata }) !== undefined
  );
}

/** Terraform's provider applies the stored value of each field that its file never had, and so removes no such field. */
export function isAppliedByTerraform(object: Stored): boolean {
  return findApplier(object)?.manager === TERRAFORM_MANAGER;
}

export function specFieldsOf({ fieldsV1 }: { readonly fieldsV1?: unknown }): unknown {
  return recordOf(fieldsV1)['f:spec'];
}

/** The union of two sets in the format FieldsV1. A field itself is `{}`, or the key `.` beside its members. */
function joinFields(one: unknown, other: unknown): unknown {
  if (!isJsonObject(one) || !isJsonObject(other)) return one ?? other;
  const joined: Record<string, unknown> = { ...one };
  for (const [key, members] of Object.entries(other)) joined[key] = joinFields(joined[key], members);
  const isLeafInOne = [one, other].filter((fields) => Object.keys(fields).length === 0).length === 1;
  return isLeafInOne ? { ...joined, '.': {} } : joined;
}

function readLastApplied({ metadata }: KubeObject): Json | undefined {
  try {
    const applied: unknown = JSON.parse(metadata.annotations?.[LAST_APPLIED] ?? '');
    return isJsonObject(applied) ? applied : undefined;
  } catch {
    return undefined;
  }
}

export function valueAt(object: Json, path: FieldPath): unknown {
  let value: unknown = object;
  for (const field of path)
    value = Object.hasOwn(recordOf(value), field) ? recordOf(value)[field] : undefined;
  return value;
}

function withValue(object: Json, [field = '', ...rest]: FieldPath, value: unknown): Json {
  return { ...object, [field]: rest.length === 0 ? value : withValue(recordOf(object[field]), rest, value) };
}

/** Whether a tool has applied the field, so that it removes the field when its file no longer has it. */
export function isAppliedField(object: Stored, path: FieldPath): boolean {
  if (valueAt(readLastApplied(object) ?? {}, path) !== undefined) return true;
  const keys = path.map((field) => `f:${field}`);
  return (object.metadata.managedFields ?? []).some(
    ({ operation, fieldsV1 }) => operation === 'Apply' && valueAt(recordOf(fieldsV1), keys) !== undefined,
  );
}

/** A warning if the policy does not fit the annotation of a client-side apply, unless a server-side apply has it. */
export function describeApplyLimit(object: Stored): string[] {
  if (findApplier(object) !== undefined) return [];
  if (Buffer.byteLength(JSON.stringify(object['spec'] ?? {})) <= MAX_APPLIED_SPEC_BYTES) return [];
  return [
    `the file of policy ${object.metadata.name} can be too large for a client-side apply; use "kubectl apply --server-side", or ServerSideApply=true in Argo CD`,
  ];
}

/** The command that passes all fields of a policy to the tool that applies it. */
export function toHandoverCommand({ metadata: { name, namespace } }: KubeObject): string {
  const operands = namespace === undefined ? `clusterworkloadpolicy/${name}` : `${name} -n ${namespace}`;
  return `${pluginPrefix()} policy handover ${operands}`;
}
