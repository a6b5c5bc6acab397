// This file records the plugin's changes to a policy as if they came from the tool that applies the policy's file, such
// as Argo CD or `kubectl apply`. The next version of that file can then change or remove them.
// - A server-side apply does not remove a field that has another owner in `managedFields`, and changes such a field
// only if it forces conflicts. So the plugin makes the tool the owner of the fields that it changed.
// - A client-side apply restores the fields that the file has, such as the list of exceptions, and leaves other fields
// alone. Rules that the plugin added would then stay without their exceptions. So the plugin writes those rules into
// the last-applied-configuration annotation, which makes the next apply remove them too.
import { isDeepStrictEqual } from 'node:util';
import { compareText } from '@runtime-enforcer/api/base/text-order';
import { PLUGIN_MANAGER, TEMPORARY_EXCEPTIONS_MANAGER } from '@runtime-enforcer/api/resources/api-names';
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type Command, plugin } from '../base/command.ts';
import { recordOf, type Stored } from '../base/kube-types.ts';

const OWN_MANAGERS: readonly unknown[] = [PLUGIN_MANAGER, TEMPORARY_EXCEPTIONS_MANAGER];
/** The field manager of the Terraform resource `kubernetes_manifest`. OpenTofu uses the same name. */
const TERRAFORM_MANAGER = 'Terraform';
const TOOL_MANAGERS: readonly unknown[] = [
  'argocd-controller',
  'kustomize-controller',
  'helm-controller',
  'helm',
  TERRAFORM_MANAGER,
];
/** The field manager of `kubectl apply --server-side`. */
const KUBECTL_MANAGER = 'kubectl';
const CLIENT_SIDE_APPLIERS: readonly unknown[] = ['kubectl-client-side-apply', 'argocd-controller'];
const HELM_RELEASE = 'meta.helm.sh/release-name';
const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
/**
 * The size above which a spec may not fit into the annotation of a client-side apply. The API server allows 256 KiB for
 * all annotations of an object, and this limit leaves room for the rest of the file.
 */
const MAX_APPLIED_SPEC_BYTES = 254 * 1024;
const RULE_FIELDS = ['executables', 'defaultRules', 'rulesByContainer'];
const CONTAINERS = 'f:rulesByContainer';

/** The path to a field of an object, such as `['spec', 'mode']`. */
export type FieldPath = readonly string[];

type Json = Readonly<Record<string, unknown>>;

export type FieldsEntry = NonNullable<Stored['metadata']['managedFields']>[number];

/** Returns the paths of the rule fields that `after` adds or changes. Removed fields are not included. */
export function findChangedRules(before: KubeObject, after: KubeObject): readonly FieldPath[] {
  return RULE_FIELDS.flatMap((field) => findChanged(before, after, ['spec', field]));
}

function findChanged(before: Json, after: Json, path: FieldPath): FieldPath[] {
  const [previous, next] = [valueAt(before, path), valueAt(after, path)];
  if (isJsonObject(previous) && isJsonObject(next))
    return Object.keys(next).flatMap((field) => findChanged(before, after, [...path, field]));
  return next === undefined || isDeepStrictEqual(previous, next) ? [] : [path];
}

/**
 * Returns whether the policy's allow-lists or other rules were written by a client-side or server-side apply. The
 * result is false for a policy that Helm 3 installed, because Helm 3 uses neither kind of apply.
 */
export function hasApplyRecord(object: Stored): boolean {
  return readAppliedFile(object) !== undefined || findApplier(object) !== undefined;
}

/**
 * Returns whether Helm, run directly or by Flux, manages the policy without a server-side apply, as Helm 3 does. A
 * policy that has moved between Helm and another tool keeps the traces of both, so the later write decides.
 */
export function isOfHelm3(policy: Stored): boolean {
  const { annotations, managedFields = [] } = policy.metadata;
  if (annotations?.[HELM_RELEASE] === undefined) return false;
  if (!hasApplyRecord(policy)) return true;
  const applier = findApplier(policy);
  const isOfHelm = ({ operation, fieldsV1 }: FieldsEntry) =>
    operation === 'Update' &&
    valueAt(recordOf(fieldsV1), ['f:metadata', 'f:annotations', `f:${HELM_RELEASE}`]) !== undefined;
  const latest = managedFields
    .filter((entry) => entry === applier || CLIENT_SIDE_APPLIERS.includes(entry.manager) || isOfHelm(entry))
    .sort((one, other) => compareText(one.time ?? '', other.time ?? ''))
    .at(-1);
  return latest !== undefined && isOfHelm(latest);
}

/**
 * Returns the manifest that the last client-side `kubectl apply` stored in the policy's last-applied-configuration
 * annotation. Returns undefined if there is no such manifest. A manifest that has neither container rules nor
 * exceptions, such as one that sets only the mode, is ignored too.
 */
export function readAppliedFile(object: Stored): Json | undefined {
  const applied = readLastApplied(object);
  if (applied?.['kind'] === undefined) return undefined;
  const hasRules = [...RULE_FIELDS, 'exceptions'].some(
    (field) => valueAt(applied, ['spec', field]) !== undefined,
  );
  return hasRules ? applied : undefined;
}

/**
 * Returns the policy with the fields at `paths` copied into its last-applied-configuration annotation. The next
 * client-side `kubectl apply` then treats those fields as its own, and removes them if they are missing from the
 * applied file. If the policy was never applied, the annotation is created. The policy is returned unchanged if it is
 * applied server-side and has no such annotation, or if the last applied file has neither rules nor exceptions.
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
 * Returns the policy with new `managedFields`, in which the spec fields that the plugin wrote belong to the tool that
 * applies the policy server-side, such as Argo CD. Returns undefined if no tool applies the policy, or if there is no
 * field to pass. The parts from {@link findUnappliedParts} keep their owners. So does a field that the tool's file lacks
 * and the command has not changed, such as a learned path, because the tool's next apply would otherwise delete it.
 * The result must be sent in a separate request that changes no spec field. Otherwise the API server would make the
 * plugin the owner of the changed fields again.
 * @param before the policy before the command changed it
 */
export function withFieldsOfApplier(object: Stored, before: Stored): KubeObject | undefined {
  const parts = findUnappliedParts(before);
  const applied = recordOf(specFieldsOf(findApplier(before) ?? {}));
  const ownBefore = recordOf(listOwnEntries(before).map(specFieldsOf).reduce(joinFields, undefined));
  const isKept = (keys: FieldPath): boolean => {
    if (parts.some((part) => part.every((key, index) => key === keys[index]))) return true;
    // A file that describes the whole policy has a mode, even if an earlier change has taken that field from the tool.
    if (keys[0] === 'f:mode' || valueAt(ownBefore, keys) === undefined) return false;
    const ofField = keys.filter((key) => key !== '.');
    if (valueAt(applied, ofField) !== undefined) return false;
    // The key of a list's item contains its value, and the key `.` has no value. Only a field's value can have changed.
    if (!keys.every((key) => key.startsWith('f:'))) return true;
    const path = ['spec', ...keys.map((key) => key.slice(2))];
    return isDeepStrictEqual(valueAt(before, path), valueAt(object, path));
  };
  return withPassedFields(object, listOwnEntries(object), isKept);
}

function listOwnEntries(object: Stored): FieldsEntry[] {
  return listWriters(object).filter(({ manager }) => OWN_MANAGERS.includes(manager));
}

/**
 * Returns the spec fields and containers that a tool such as Argo CD must not take ownership of. They exist if another
 * client created the policy, and the tool's file holds only a part of the policy. If the tool owned the other parts
 * too, its next apply would delete them.
 */
function findUnappliedParts(object: Stored): FieldPath[] {
  const written = recordOf(listWriters(object).map(specFieldsOf).reduce(joinFields, undefined));
  // In `managedFields`, the client that created the spec has the key `.`. If `written` lacks that key, the policy was
  // created by an apply. The applied file then describes the whole policy, so no part is missing from it.
  if (written['.'] === undefined) return [];
  const applied = recordOf(specFieldsOf(findApplier(object) ?? {}));
  const containers = Object.keys(recordOf(written[CONTAINERS])).map((key) => [CONTAINERS, key]);
  const parts = [...Object.keys(written).map((key) => [key]), ...containers];
  return parts.filter((path) => valueAt(applied, path) === undefined);
}

/** Returns the `managedFields` entries of clients that wrote spec fields by an update or a patch, not by an apply. */
function listWriters(object: Stored): FieldsEntry[] {
  return listOtherOwners(object).filter(({ operation }) => operation !== 'Apply');
}

/** Returns the `managedFields` entries that own spec fields, except the entry that {@link findApplier} returns. */
export function listOtherOwners(object: Stored): FieldsEntry[] {
  const applier = findApplier(object);
  return (object.metadata.managedFields ?? []).filter(
    (entry) => entry !== applier && !entry.subresource && specFieldsOf(entry) !== undefined,
  );
}

/**
 * Changes the owner of spec fields in a copy of the object's `managedFields`. The fields that `writers` own go to the
 * tool that applies the object server-side, such as Argo CD. Returns undefined if no tool applies the object, or if
 * there is no field to pass.
 * @param isKept whether a field keeps its owner. It gets the keys that lead to the field, such as `['f:mode']`.
 */
export function withPassedFields(
  object: Stored,
  writers: readonly FieldsEntry[],
  isKept: (keys: FieldPath) => boolean = () => false,
): KubeObject | undefined {
  const applier = findApplier(object);
  if (applier === undefined) return undefined;
  let applied = specFieldsOf(applier);
  const remaining = new Map<FieldsEntry, unknown>();
  for (const writer of writers) {
    const fields = recordOf(specFieldsOf(writer));
    const passed = selectFields(fields, (keys) => !isKept(keys));
    if (passed === undefined) continue;
    applied = joinFields(applied, passed);
    remaining.set(writer, selectFields(fields, isKept));
  }
  if (remaining.size === 0) return undefined;
  remaining.set(applier, applied);
  const managedFields = (object.metadata.managedFields ?? []).map((entry) =>
    remaining.has(entry)
      ? { ...entry, fieldsV1: { ...recordOf(entry.fieldsV1), 'f:spec': remaining.get(entry) } }
      : entry,
  );
  return { ...object, metadata: { ...object.metadata, managedFields } };
}

/**
 * Finds the client that maintains the policy's container rules by server-side apply, and returns its item of
 * `managedFields`. A client that applies only other fields, such as the mode, does not count.
 * If several clients qualify, a tool such as Argo CD is preferred to `kubectl`, so that one manual apply does not
 * displace the tool. Among equals, the client with the latest apply is chosen. Returns undefined if no client
 * qualifies, or if only `kubectl` does and a client-side apply has followed.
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

/**
 * Returns whether the policy's most recent apply was a client-side apply. This is read from the field manager that owns
 * the last-applied-configuration annotation. `kubectl apply --server-side` becomes the owner of that annotation, and a
 * later client-side apply becomes its owner again. A tool such as Argo CD that has written the policy without a
 * server-side apply also counts as applying it on the client side.
 */
function isAppliedOnClient({ metadata }: Stored): boolean {
  const keys = ['f:metadata', 'f:annotations', `f:${LAST_APPLIED}`];
  return (
    (metadata.managedFields ?? []).some(({ manager, operation, fieldsV1 }) => {
      if (operation === 'Apply' || OWN_MANAGERS.includes(manager)) return false;
      return TOOL_MANAGERS.includes(manager) || valueAt(recordOf(fieldsV1), keys) !== undefined;
    }) && readAppliedFile({ metadata }) !== undefined
  );
}

/**
 * Returns whether Terraform applies the policy. Unlike other tools, Terraform never removes a field that was not in its
 * file, because its provider sends the stored value of such a field back with each apply.
 */
export function isAppliedByTerraform(object: Stored): boolean {
  return findApplier(object)?.manager === TERRAFORM_MANAGER;
}

export function specFieldsOf({ fieldsV1 }: { readonly fieldsV1?: unknown }): unknown {
  return recordOf(fieldsV1)['f:spec'];
}

/** Returns the part of a set of fields in the FieldsV1 format that `isSelected` accepts, or undefined if it is empty. */
function selectFields(
  fields: Json,
  isSelected: (keys: FieldPath) => boolean,
  parents: FieldPath = [],
): Json | undefined {
  const selected = Object.entries(fields).flatMap(([key, members]): [string, unknown][] => {
    const keys = [...parents, key];
    if (Object.keys(recordOf(members)).length === 0) return isSelected(keys) ? [[key, members]] : [];
    const inner = selectFields(recordOf(members), isSelected, keys);
    return inner === undefined ? [] : [[key, inner]];
  });
  return selected.length === 0 ? undefined : Object.fromEntries(selected);
}

/**
 * Returns the union of two sets of fields in the FieldsV1 format of `managedFields`. For example, `{"f:a": {}}` and
 * `{"f:a": {"f:b": {}}}` give `{"f:a": {".": {}, "f:b": {}}}`. The key `.` says that the set contains the field `a`
 * itself, and not only its member `b`.
 */
function joinFields(one: unknown, other: unknown): unknown {
  if (!isJsonObject(one) || !isJsonObject(other)) return one ?? other;
  const joined: Record<string, unknown> = { ...one };
  for (const [key, members] of Object.entries(other)) joined[key] = joinFields(joined[key], members);
  const isLeafInOne = [one, other].filter((fields) => Object.keys(fields).length === 0).length === 1;
  return isLeafInOne ? { ...joined, '.': {} } : joined;
}

function readLastApplied({ metadata }: KubeObject): Json | undefined {
  const applied = tryParseJson(metadata.annotations?.[LAST_APPLIED] ?? '');
  return isJsonObject(applied) ? applied : undefined;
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

/**
 * Returns whether a client-side or server-side apply has set the field. If so, the next apply removes the field when
 * the file no longer has it, unless that apply is server-side and the field has a second owner.
 */
export function isAppliedField(object: Stored, path: FieldPath): boolean {
  if (valueAt(readLastApplied(object) ?? {}, path) !== undefined) return true;
  const keys = path.map((field) => `f:${field}`);
  return (object.metadata.managedFields ?? []).some(
    ({ operation, fieldsV1 }) => operation === 'Apply' && valueAt(recordOf(fieldsV1), keys) !== undefined,
  );
}

/**
 * Returns a warning if the policy is too large for the annotation that a client-side apply writes. A policy that is
 * already applied server-side gets no warning.
 */
export function describeApplyLimit(object: Stored): string[] {
  if (findApplier(object) !== undefined) return [];
  if (Buffer.byteLength(JSON.stringify(object['spec'] ?? {})) <= MAX_APPLIED_SPEC_BYTES) return [];
  return [
    `the file of policy ${object.metadata.name} can be too large for a client-side apply; use "kubectl apply --server-side", or ServerSideApply=true in Argo CD`,
  ];
}

/** Returns the `policy handover` command line, which makes the tool that applies the policy the owner of its spec. */
export function toHandoverCommand({ metadata: { name, namespace } }: KubeObject): Command {
  const operands = namespace === undefined ? `clusterworkloadpolicy/${name}` : [name, '-n', namespace];
  return plugin`policy handover ${operands}`;
}
