/** The metadata of an object. Only a few common fields are declared; the others are kept unchanged. */
export interface ObjectMeta {
  readonly name: string;
  readonly namespace?: string;
  readonly uid?: string;
  readonly resourceVersion?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly annotations?: Readonly<Record<string, string>>;
  readonly [field: string]: unknown;
}

/** A Kubernetes object as parsed JSON. */
export interface KubeObject {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata: ObjectMeta;
  readonly [field: string]: unknown;
}

/** Returns `namespace/name`, or only the name if the object is cluster-scoped. */
export function objectKey(object: KubeObject): string {
  const { namespace, name } = object.metadata;
  return namespace === undefined ? name : `${namespace}/${name}`;
}

/** Returns whether parsed JSON is an object that has `metadata.name`. Other fields are not checked. */
export function isKubeObject(json: unknown): json is KubeObject {
  return isJsonObject(json) && isJsonObject(json['metadata']) && typeof json['metadata']['name'] === 'string';
}

export function isJsonObject(json: unknown): json is Record<string, unknown> {
  return typeof json === 'object' && json !== null && !Array.isArray(json);
}

/** Returns the strings in a JSON array, or an empty list if the value is not an array. */
export function stringsOf(json: unknown): string[] {
  return Array.isArray(json) ? json.filter((each) => typeof each === 'string') : [];
}

/** Removes `metadata.managedFields`, which is often more than half of an object. */
export function withoutManagedFields(object: KubeObject): KubeObject {
  if (object.metadata['managedFields'] === undefined) return object;
  const metadata = { ...object.metadata, managedFields: undefined };
  Reflect.deleteProperty(metadata, 'managedFields');
  return { ...object, metadata };
}

/**
 * Matches `managedFields` in JSON. The pattern cannot match inside a string, where the quotes would be escaped. If
 * `managedFields` contains a nested list, the pattern does not match.
 */
const MANAGED_FIELDS = /,"managedFields":\[[^"[\]]*(?:"[^"\\]*(?:\\.[^"\\]*)*"[^"[\]]*)*\]/g;

/**
 * Cuts `managedFields` out of the JSON of objects, as far as that is possible without parsing. The field has a key for
 * each item of a set, and parsing so many keys takes several times as long as parsing the rest of a policy.
 */
export function cutManagedFields(json: string): string {
  return json.replace(MANAGED_FIELDS, '');
}
