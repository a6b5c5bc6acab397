/** Returns a function that caches the result of `compute` for each key. */
export function memoize<Key, Result>(compute: (key: Key) => Result): (key: Key) => Result {
  const known = new Map<Key, Result>();
  return (key) => known.getOrInsertComputed(key, compute);
}

/** Like {@link memoize}, but forgets each result together with its object. The object must not be changed afterwards. */
export function oncePerObject<Key extends object, Result>(
  compute: (key: Key) => Result,
): (key: Key) => Result {
  const known = new WeakMap<Key, Result>();
  return (key) => known.getOrInsertComputed(key, compute);
}
