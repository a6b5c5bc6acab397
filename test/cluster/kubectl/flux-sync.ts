import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { readObject } from '@runtime-enforcer/kube/read-object';

const FIELD_MANAGER = 'kustomize-controller';

interface ManagedFields {
  readonly manager: string;
  readonly operation: string;
  readonly subresource?: string;
  readonly fieldsV1: object;
}

/**
 * Applies an object as Flux does. It first takes over the fields of every manager whose name begins with `kubectl`, so
 * that the apply removes those which the object lacks.
 */
export async function syncLikeFlux(client: ApiClient, path: string, wanted: object): Promise<void> {
  const stored = await readObject(client, { path });
  const entries = (stored?.metadata['managedFields'] ?? []) as readonly ManagedFields[];
  const isTakenOver = ({ manager, subresource }: ManagedFields) =>
    subresource === undefined &&
    (manager.startsWith('kubectl') || [FIELD_MANAGER, 'before-first-apply'].includes(manager));
  const taken = entries.filter(isTakenOver);
  if (taken.length > 0) {
    const fieldsV1 = taken.map((each) => each.fieldsV1).reduce(mergeFields);
    const own = { ...taken[0], manager: FIELD_MANAGER, operation: 'Apply', fieldsV1 };
    const value = [...entries.filter((each) => !isTakenOver(each)), own];
    await client.request({
      method: 'PATCH',
      path,
      query: { fieldManager: FIELD_MANAGER },
      patchType: 'application/json-patch+json',
      body: [{ op: 'replace', path: '/metadata/managedFields', value }],
    });
  }
  await client.request({
    method: 'PATCH',
    path,
    query: { fieldManager: FIELD_MANAGER, force: true },
    patchType: 'application/apply-patch+yaml',
    body: wanted,
  });
}

function mergeFields(one: object, other: object): object {
  const merged: Record<string, unknown> = { ...one };
  for (const [name, fields] of Object.entries(other)) {
    const known = merged[name];
    merged[name] = isJsonObject(known) && isJsonObject(fields) ? mergeFields(known, fields) : fields;
  }
  return merged;
}
