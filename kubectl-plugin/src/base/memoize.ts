/** Returns a function that caches the result of `compute` for each key, unless that result is undefined or null. */
export function memoize<Key, Result>(
  compute: (key: Key) => Result,
  known: { get(key: Key): Result | undefined; set(key: Key, result: Result): unknown } = new Map(),
): (key: Key) => Result {
  return (key) => {
    const result = known.get(key) ?? compute(key);
    known.set(key, result);
    return result;
  };
}

/** Like {@link memoize}, but forgets each result together with its object. The object must not be changed afterwards. */
export function oncePerObject<Key extends object, Result>(
  compute: (key: Key) => Result,
): (key: Key) => Result {
  return memoize(compute, new WeakMap());
}
