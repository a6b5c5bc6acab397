/**
 * Maps items with at most `limit` calls running at once, and returns the results in the order of the items. After a
 * failure it starts no further call, and throws the first error once the running calls have ended.
 */
export async function mapInParallel<T, U>(
  items: readonly T[],
  limit: number,
  map: (item: T) => Promise<U>,
): Promise<U[]> {
  const results: U[] = [];
  const errors: unknown[] = [];
  const waiting = items.entries();
  const worker = async (): Promise<void> => {
    for (const [index, item] of waiting) if (errors.length === 0) results[index] = await map(item);
  };
  await Promise.all(
    Array.from({ length: limit }, async () => await worker().catch((error: unknown) => errors.push(error))),
  );
  if (errors.length > 0) throw errors[0];
  return results;
}
