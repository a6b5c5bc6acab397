/** Sets an entry, and evicts the least recently set one if the map exceeds `maxSize`. */
export function setNewest<Value>(map: Map<string, Value>, key: string, value: Value, maxSize: number): void {
  map.delete(key);
  map.set(key, value);
  if (map.size <= maxSize) return;
  const [oldest] = map.keys();
  if (oldest !== undefined) map.delete(oldest);
}

/** Deletes the least recently set entries, up to the first one that has not expired. */
export function deleteExpired<Value>(map: Map<string, Value>, hasExpired: (value: Value) => boolean): void {
  for (const [key, value] of map) {
    if (!hasExpired(value)) return;
    map.delete(key);
  }
}
