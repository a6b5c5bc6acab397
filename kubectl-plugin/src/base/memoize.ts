/** Computes the result for each key once. Pass a WeakMap as `known` if the function outlives its keys. */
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
