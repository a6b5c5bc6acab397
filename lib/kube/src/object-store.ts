// The cache that a reflector fills, like client-go's Indexer. For each Kubernetes object, the cache keeps the value
// that a `transform` function derives from the object, instead of the object itself.

import { type KubeObject, objectKey } from './kube-object.ts';

/** A change of the store. */
export type StoreChange<Value> =
  | { readonly type: 'added'; readonly key: string; readonly value: Value }
  | { readonly type: 'updated'; readonly key: string; readonly value: Value; readonly previous: Value }
  | { readonly type: 'deleted'; readonly key: string; readonly value: Value };

/**
 * The index functions of a store, by index name. Each function returns the keys under which `byIndex` finds a value.
 */
export type Indexes<Value, IndexName extends string> = Readonly<
  Record<IndexName, (value: Value) => readonly string[]>
>;

export interface ObjectStoreOptions<Value, IndexName extends string> {
  /**
   * Converts an object to the value to cache. If it returns undefined, the object is left out of the store. If it
   * throws, see `onRefused`.
   */
  readonly transform: (object: KubeObject) => Value | undefined;
  readonly indexes?: Indexes<Value, IndexName>;
  /**
   * Called if `transform` or an index function throws for an object. The store keeps the object's previous value,
   * unless the object was recreated with a new uid.
   */
  readonly onRefused?: (object: KubeObject, error: unknown) => void;
}

/** A cache of the objects of one resource. An object with the same name and a new uid is a different object. */
export interface ObjectStore<Value, IndexName extends string = never> {
  readonly size: number;
  get(key: string): Value | undefined;
  values(): IterableIterator<Value>;
  entries(): IterableIterator<[string, Value]>;
  byIndex(index: IndexName, name: string): Value[];
  /** Adds or updates an object. */
  put(object: KubeObject): StoreChange<Value>[];
  remove(object: KubeObject): StoreChange<Value>[];
  /**
   * Transforms an object for a later call of {@link replace}, so that the caller need not keep whole objects in memory
   * while it reads a list. The store must not change between the two calls.
   */
  prepare(object: KubeObject): PreparedObject<Value>;
  /** Replaces the contents of the store. */
  replace(objects: Iterable<PreparedObject<Value>>): StoreChange<Value>[];
}

/** A transformed object that is not in the store yet. */
export interface PreparedObject<Value> {
  readonly key: string;
  readonly outcome:
    | { readonly kind: 'unchanged' }
    | { readonly kind: 'transformed'; readonly entry: Entry<Value> | undefined }
    | { readonly kind: 'refused'; readonly object: KubeObject; readonly error: unknown };
}

interface Entry<Value> {
  readonly uid: string | undefined;
  readonly resourceVersion: string | undefined;
  readonly value: Value;
  /**
   * For each index of the store, the keys under which that index finds this object. Indexes without a key are left out.
   */
  readonly names: readonly (readonly [index: string, names: readonly string[]])[];
}

/** Creates an empty store. The store returns its own values and not copies, so callers must not modify them. */
export function createObjectStore<Value, IndexName extends string = never>(
  options: ObjectStoreOptions<Value, IndexName>,
): ObjectStore<Value, IndexName> {
  const { transform, onRefused } = options;
  const indexes = Object.entries(options.indexes ?? {}) as [IndexName, (value: Value) => readonly string[]][];
  const entries = new Map<string, Entry<Value>>();
  const listed = new Map<string, Map<string, Set<string>>>(indexes.map(([name]) => [name, new Map()]));

  function list(key: string, entry: Entry<Value>): void {
    for (const [index, names] of entry.names) {
      const byName = listed.get(index);
      for (const name of names) {
        const keys = byName?.get(name) ?? new Set();
        keys.add(key);
        byName?.set(name, keys);
      }
    }
  }

  function unlist(key: string, entry: Entry<Value>): void {
    for (const [index, names] of entry.names) {
      const byName = listed.get(index);
      for (const name of names) {
        const keys = byName?.get(name);
        keys?.delete(key);
        if (keys?.size === 0) byName?.delete(name);
      }
    }
  }

  function entryOf(object: KubeObject): Entry<Value> | undefined {
    const value = transform(object);
    if (value === undefined) return undefined;
    const names = indexes.flatMap(([index, of]) => {
      const keys = of(value);
      return keys.length === 0 ? [] : [[index, keys] as const];
    });
    const { uid, resourceVersion } = object.metadata;
    return { uid, resourceVersion, value, names };
  }

  function drop(key: string): StoreChange<Value>[] {
    const known = entries.get(key);
    if (known === undefined) return [];
    unlist(key, known);
    entries.delete(key);
    return [{ type: 'deleted', key, value: known.value }];
  }

  function prepare(object: KubeObject): PreparedObject<Value> {
    const key = objectKey(object);
    const { uid, resourceVersion } = object.metadata;
    const known = entries.get(key);
    const isSame = known !== undefined && known.uid === uid;
    if (isSame && resourceVersion !== undefined && known.resourceVersion === resourceVersion)
      return { key, outcome: { kind: 'unchanged' } };
    try {
      return { key, outcome: { kind: 'transformed', entry: entryOf(object) } };
    } catch (error) {
      return { key, outcome: { kind: 'refused', object, error } };
    }
  }

  function take({ key, outcome }: PreparedObject<Value>): StoreChange<Value>[] {
    if (outcome.kind === 'unchanged') return [];
    const known = entries.get(key);
    if (outcome.kind === 'refused') {
      const { object, error } = outcome;
      onRefused?.(object, error);
      // `transform` threw for this object. The store keeps the previous value, unless the uid shows that the value
      // belongs to a deleted object of the same name.
      return known?.uid === object.metadata.uid ? [] : drop(key);
    }
    const { entry: next } = outcome;
    if (next === undefined) return drop(key);
    const isSame = known !== undefined && known.uid === next.uid;
    const deleted = isSame ? [] : drop(key);
    if (isSame) unlist(key, known);
    entries.set(key, next);
    list(key, next);
    const { value } = next;
    return isSame
      ? [{ type: 'updated', key, value, previous: known.value }]
      : [...deleted, { type: 'added', key, value }];
  }

  return {
    get size() {
      return entries.size;
    },
    get: (key) => entries.get(key)?.value,
    *values() {
      for (const { value } of entries.values()) yield value;
    },
    *entries() {
      for (const [key, { value }] of entries) yield [key, value];
    },
    byIndex(index, name) {
      const keys = listed.get(index)?.get(name) ?? [];
      return [...keys].flatMap((key) => {
        const entry = entries.get(key);
        return entry === undefined ? [] : [entry.value];
      });
    },
    put: (object) => take(prepare(object)),
    prepare,
    remove: (object) => drop(objectKey(object)),
    replace(objects) {
      const present = new Set<string>();
      const changes: StoreChange<Value>[] = [];
      for (const object of objects) {
        present.add(object.key);
        changes.push(...take(object));
      }
      const absent = [...entries.keys()].filter((key) => !present.has(key));
      return [...absent.flatMap(drop), ...changes];
    },
  };
}
