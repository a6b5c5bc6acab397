/** The most bytes that protobuf needs for the tag of one field, together with its length or its numeric value. */
const FIELD_BYTES = 16;

/**
 * Returns an upper bound for the size of a value as a protobuf message, computed from the lengths of its strings and
 * the number of its fields. This is much faster than encoding the value.
 */
export function encodedBytesAtMost(value: unknown): number {
  if (typeof value === 'string') return Buffer.byteLength(value) + FIELD_BYTES;
  if (typeof value !== 'object' || value === null) return FIELD_BYTES;
  let bytes = FIELD_BYTES;
  if (value instanceof Map) {
    for (const [key, entry] of value) bytes += encodedBytesAtMost(key) + encodedBytesAtMost(entry);
  } else {
    for (const entry of Object.values(value)) bytes += encodedBytesAtMost(entry);
  }
  return bytes;
}

/**
 * The default limit for the estimated size of the entries in one page of a gRPC list. A single entry may exceed it. The
 * limit is far below that of gRPC, so that encoding a page blocks the event loop only briefly.
 */
const PAGE_BYTES = 64 * 1024;

export interface PageSize<E> {
  readonly maxBytes: number;
  /** Returns an upper bound for the encoded size of an entry. */
  readonly bytesOf: (entry: E) => number;
}

/**
 * Converts items to the entries of one page, until the page reaches its size limit. The first item is always included,
 * however large it is. In the result, `full` is true if some items did not fit.
 */
export function fillPage<I, E>(
  items: Iterable<I>,
  entryOf: (item: I) => E,
  { maxBytes = PAGE_BYTES, bytesOf = encodedBytesAtMost }: Partial<PageSize<E>> = {},
): { readonly page: readonly E[]; readonly full: boolean } {
  const page: E[] = [];
  let bytes = 0;
  for (const item of items) {
    const entry = entryOf(item);
    bytes += bytesOf(entry);
    if (bytes > maxBytes && page.length > 0) return { page, full: true };
    page.push(entry);
  }
  return { page, full: false };
}
