/** Counts how often each value occurs. The map is in the order of first occurrence. */
export function countEach<Value>(values: readonly Value[]): Map<Value, number> {
  const counts = new Map<Value, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return counts;
}

/** Counts how often each of `keys` occurs among the values. A key that never occurs gets 0. */
export function countKeys<Key extends string>(
  values: readonly string[],
  keys: readonly Key[],
): Record<Key, number> {
  const counts = countEach(values);
  return Object.fromEntries(keys.map((key) => [key, counts.get(key) ?? 0])) as Record<Key, number>;
}
