import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';

/** The value at a field path; undefined if it is missing. */
export function fieldOf(json: unknown, ...path: readonly string[]): unknown {
  let value = json;
  for (const name of path) {
    if (!isJsonObject(value) || !Object.hasOwn(value, name)) return undefined;
    value = value[name];
  }
  return value;
}

/** A string or number as a string; empty for any other value. */
export function textAt(json: unknown, ...path: readonly string[]): string {
  const value = fieldOf(json, ...path);
  return typeof value === 'string' || typeof value === 'number' ? String(value) : '';
}

export function numberAt(json: unknown, ...path: readonly string[]): number | undefined {
  const value = fieldOf(json, ...path);
  return typeof value === 'number' ? value : undefined;
}

export function listAt(json: unknown, ...path: readonly string[]): readonly unknown[] {
  const value = fieldOf(json, ...path);
  return Array.isArray(value) ? (value as unknown[]) : [];
}

export function recordAt(json: unknown, ...path: readonly string[]): Readonly<Record<string, unknown>> {
  const value = fieldOf(json, ...path);
  return isJsonObject(value) ? value : {};
}

export function findCondition(object: unknown, type: string): unknown {
  return listAt(object, 'status', 'conditions').find((each) => textAt(each, 'type') === type);
}

/** The condition of a type, if its status is True. */
export function activeCondition(object: unknown, type: string): unknown {
  const condition = findCondition(object, type);
  return textAt(condition, 'status') === 'True' ? condition : undefined;
}

/** The first owner as `Kind/name`; empty if there is none. */
export function ownerOf(object: KubeObject): string {
  const [owner] = listAt(object, 'metadata', 'ownerReferences');
  return textAt(owner, 'kind') === '' ? '' : `${textAt(owner, 'kind')}/${textAt(owner, 'name')}`;
}

export function labelsOf(object: KubeObject): ReadonlyMap<string, string> {
  return textsAt(object, 'metadata', 'labels');
}

export function textsAt(json: unknown, ...path: readonly string[]): ReadonlyMap<string, string> {
  return new Map(
    Object.entries(recordAt(json, ...path)).filter(
      (entry): entry is [string, string] => typeof entry[1] === 'string',
    ),
  );
}
