// Removes an item from a list of a policy, such as a path in `allowed`, when the item leaves a file that is applied
// server-side.
//
// The API server merges these lists item by item, and keeps an item for as long as any field manager owns it. A path that
// a promotion wrote would therefore stay allowed after it was removed in git. Declaring the lists atomic in the CRD
// would not help, because an apply that adds a path would then conflict with the manager that created the list.
//
// An admission request contains neither the file, nor whether it is an apply. But a manager's entry in `managedFields`
// with the operation `Apply` lists what its file has. So an item has left the file if that entry had the item before the
// request, and no longer has it. An item that the entry merely lacks must stay. For example, Flux and Helm 4 take a
// policy over with a patch that creates the entry, and the entry then has only a part of the file.
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { AdmissionRequest, JsonPatchOperation } from './admission-review.ts';

type Json = Record<string, unknown>;

/** The parts of `managedFields` for one value of the spec. They have the keys `f:NAME` for a field and `v:JSON` for an item. */
interface Owners {
  /** What the request's manager had applied before the request. */
  readonly before: Json;
  /** What that manager has applied now. It is undefined if the value has left the file. */
  readonly after: Json | undefined;
  /** What all managers have applied now. */
  readonly appliers: readonly Json[];
  /** What managers have written in another way, such as a promotion or `kubectl edit`. */
  readonly writers: readonly Json[];
}

/**
 * Removes the items that the request's manager has dropped from its file from the lists of `request.object`, unless
 * another manager applies them. Returns the same change as a patch.
 */
export function removeDroppedItems({
  object,
  oldObject,
  fieldManager,
}: AdmissionRequest): JsonPatchOperation[] {
  const before = findAppliedFields(oldObject, fieldManager);
  const after = findAppliedFields(object, fieldManager);
  // Every whole policy has a mode. A file without one is meant to add to the policy, so it must remove nothing.
  if (object === undefined || before === undefined || after?.['f:mode'] === undefined) return [];
  const entries = listEntries(object);
  const appliers = entries.filter(isApply).map(specFieldsOf);
  const writers = entries.filter((entry) => !isApply(entry)).map(specFieldsOf);
  if (!removeBelow(object['spec'], { before, after, appliers, writers })) return [];
  const owning = entries.filter((entry) => {
    const fields = fieldsAt(entry, 'fieldsV1') ?? {};
    deleteIfEmpty(fields, 'f:spec');
    return Object.keys(fields).length > 0;
  });
  return [
    { op: 'replace', path: '/spec', value: object['spec'] },
    { op: 'replace', path: '/metadata/managedFields', value: owning },
  ];
}

/** Removes the dropped items from all lists below `value`, and returns whether there were any. */
function removeBelow(value: unknown, owners: Owners): boolean {
  // If a whole container has left the file, its rules stay as they are. With empty lists, it could no longer start.
  if (!isJsonObject(value) || owners.after === undefined) return false;
  let isChanged = false;
  for (const [name, member] of Object.entries(value)) {
    const key = `f:${name}`;
    const before = fieldsAt(owners.before, key);
    if (before === undefined) continue;
    const owningWriters = owners.writers.filter((each) => Object.keys(fieldsAt(each, key) ?? {}).length > 0);
    const ownersOfMember = {
      before,
      after: fieldsAt(owners.after, key),
      appliers: owners.appliers.map((each) => fieldsAt(each, key) ?? {}),
      writers: owningWriters.map((each) => fieldsAt(each, key) ?? {}),
    };
    if (member === null && ownersOfMember.after === undefined && listItems(before).size > 0) {
      // If the API server removes the last item of a list that a writer has created, it leaves null behind, and would then
      // refuse the apply as invalid.
      Object.assign(value, { [name]: [] });
    } else if (Array.isArray(member)) {
      const dropped = disownDroppedItems(ownersOfMember);
      if (dropped.size === 0) continue;
      Object.assign(value, { [name]: member.filter((item) => !dropped.has(item)) });
    } else if (!removeBelow(member, ownersOfMember)) {
      continue;
    }
    // In `managedFields`, a key with nothing below it would make the writer an owner of the whole list or map.
    for (const writer of owningWriters) deleteIfEmpty(writer, key);
    isChanged = true;
  }
  return isChanged;
}

/**
 * Returns the items of one list that have left the file, and that only a writer keeps in the list. It deletes them from
 * the writers' fields, because a later file that has such an item again would otherwise conflict with the writer.
 * A dropped item that no writer owns is not returned. The API server has removed that item already, so if it is in the
 * list, another mutating webhook has added it.
 */
function disownDroppedItems({ before, appliers, writers }: Owners): Set<unknown> {
  const appliedBefore = new Set(listItems(before).values());
  const applied = new Set(appliers.flatMap((fields) => [...listItems(fields).values()]));
  const dropped = new Set<unknown>();
  for (const writer of writers) {
    for (const [key, item] of listItems(writer)) {
      if (!appliedBefore.has(item) || applied.has(item)) continue;
      dropped.add(item);
      Reflect.deleteProperty(writer, key);
    }
  }
  return dropped;
}

/** Returns the items of a list that a manager owns, by their keys. An atomic list, such as `exceptions`, has none. */
function listItems(fields: Json): Map<string, unknown> {
  const keys = Object.keys(fields).filter((key) => key.startsWith('v:'));
  return new Map(keys.map((key) => [key, tryParseJson(key.slice(2))]));
}

function deleteIfEmpty(fields: Json, key: string): void {
  if (Object.keys(fieldsAt(fields, key) ?? {}).length === 0) Reflect.deleteProperty(fields, key);
}

function findAppliedFields(policy: KubeObject | undefined, manager: string | undefined): Json | undefined {
  if (manager === undefined) return undefined;
  const entry = listEntries(policy).find((each) => each['manager'] === manager && isApply(each));
  return entry && specFieldsOf(entry);
}

function isApply(entry: Json): boolean {
  return entry['operation'] === 'Apply' && !entry['subresource'];
}

function listEntries(policy: KubeObject | undefined): Json[] {
  const entries = policy?.metadata['managedFields'];
  return Array.isArray(entries) ? entries.filter(isJsonObject) : [];
}

function specFieldsOf(entry: Json): Json {
  return fieldsAt(fieldsAt(entry, 'fieldsV1'), 'f:spec') ?? {};
}

function fieldsAt(fields: Json | undefined, key: string): Json | undefined {
  const member = fields?.[key];
  return isJsonObject(member) ? member : undefined;
}
