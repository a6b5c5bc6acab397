/** Maximum size of the tag, length and number of one field. */
const FIELD_BYTES = 16;

/**
 * Upper limit for the encoded size of a value, from its texts and the number of its fields. It is much faster than encoding.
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
 * Size limit of a page with more than one entry. It is far below the limit of gRPC, and encoding a page blocks the event loop
 * for a few milliseconds only.
 */
const PAGE_BYTES = 64 * 1024;

export interface PageSize<E> {
  readonly maxBytes: number;
  /** Upper limit for the size of an entry. */
  readonly bytesOf: (entry: E) => number;
}

/** Converts items to entries until the page is full, at least one. `full` is true if items are left. */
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
