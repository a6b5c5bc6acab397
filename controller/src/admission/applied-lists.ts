// Makes a server-side apply of a policy file replace the lists of that file, such as `allowed`.
//
// The API server merges these lists item by item, and keeps an item for as long as any field manager owns it. A path that
// a promotion wrote would therefore stay allowed after it was removed in git. Declaring the lists atomic in the CRD
// would not help, because an apply that adds a path would then conflict with the manager that created the list.
import { tryParseJson } from '@runtime-enforcer/api/schema/validators';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { AdmissionRequest, JsonPatchOperation } from './admission-review.ts';

type Json = Record<string, unknown>;

/**
 * Removes the items that the applied file lacks from the lists of `request.object`, and returns the same change as a
 * patch. The patch is empty unless the request is a server-side apply of a whole policy.
 */
export function replaceAppliedLists({
  object,
  oldObject,
  fieldManager,
}: AdmissionRequest): JsonPatchOperation[] {
  const applied = findAppliedFields(object, fieldManager);
  // Every whole policy has a mode. A file without one is meant to add to the policy, so it must remove nothing.
  if (object === undefined || applied?.['f:mode'] === undefined) return [];
  const owners = listEntries(object).map(specFieldsOf);
  if (!removeItems(object['spec'], applied, findAppliedFields(oldObject, fieldManager), owners)) return [];
  return [
    { op: 'replace', path: '/spec', value: object['spec'] },
    { op: 'replace', path: '/metadata/managedFields', value: object.metadata['managedFields'] },
  ];
}

/**
 * Removes the items that are not applied from the lists below `value`, and returns whether there were any. The other
 * parameters are the parts of `managedFields` for `value`, with the keys `f:NAME` for a field and `v:JSON` for an item.
 * @param previous what the same manager applied last time. It reveals a list whose last item has left the file.
 */
function removeItems(
  value: unknown,
  applied: Json,
  previous: Json | undefined,
  owners: readonly Json[],
): boolean {
  if (!isJsonObject(value)) return false;
  let isChanged = false;
  for (const [name, member] of Object.entries(value)) {
    const key = `f:${name}`;
    const [now, before] = [fieldsAt(applied, key), fieldsAt(previous, key)];
    const ownersOfMember = owners.map((owner) => fieldsAt(owner, key) ?? {});
    if (!Array.isArray(member)) {
      if (now !== undefined && removeItems(member, now, before, ownersOfMember)) isChanged = true;
      continue;
    }
    const kept = new Set(listItems(now).values());
    // An atomic list, such as `exceptions`, has no keys for its items, and the API server has replaced it already.
    const isAppliedSet = kept.size > 0 || listItems(before).size > 0;
    if (!isAppliedSet || member.length === kept.size) continue;
    Object.assign(value, { [name]: member.filter((item) => kept.has(item)) });
    // If a removed item kept its owner, a later file that has the item again would conflict with that owner.
    for (const owner of ownersOfMember) {
      for (const [itemKey, item] of listItems(owner))
        if (!kept.has(item)) Reflect.deleteProperty(owner, itemKey);
    }
    isChanged = true;
  }
  return isChanged;
}

/** Returns the items of a list that a manager owns, by their keys in `managedFields`. */
function listItems(fields: Json = {}): Map<string, unknown> {
  const keys = Object.keys(fields).filter((key) => key.startsWith('v:'));
  return new Map(keys.map((key) => [key, tryParseJson(key.slice(2))]));
}

/**
 * Returns the spec fields that a manager has applied. An admission request does not say whether it is an apply, so the
 * result is undefined if the manager has since written the policy in another way, as Argo CD does once its server-side
 * apply is turned off.
 */
function findAppliedFields(policy: KubeObject | undefined, manager: string | undefined): Json | undefined {
  const entries = listEntries(policy).filter(
    (entry) => entry['manager'] === manager && !entry['subresource'],
  );
  const apply = entries.find((entry) => entry['operation'] === 'Apply');
  const timeOf = (entry: Json): string => (typeof entry['time'] === 'string' ? entry['time'] : '');
  if (apply === undefined || entries.some((entry) => entry !== apply && timeOf(entry) >= timeOf(apply)))
    return undefined;
  return specFieldsOf(apply);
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
