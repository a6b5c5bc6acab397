/**
 * Returns a function that caches the result of `compute` for each key, unless that result is undefined or null. Pass a
 * WeakMap as `known` if the function lives longer than its keys, so that they can be garbage-collected.
 */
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
