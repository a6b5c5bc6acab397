// Encodes whole numbers for the packed fields of a status. Each byte holds seven bits of the number, the lowest bits
// first. The top bit of a byte is set if another byte follows.

const BASE = 128;

export function toVarint(value: number): number[] {
  return value < BASE ? [value] : [BASE + (value % BASE), ...toVarint(Math.floor(value / BASE))];
}

/**
 * Reads the varint at `start`, and returns its value and the offset after it. Returns undefined if the number is
 * truncated, or is not a safe integer.
 */
export function readVarint(
  bytes: Uint8Array,
  start: number,
): { readonly value: number; readonly end: number } | undefined {
  let value = 0;
  for (let at = start, weight = 1; at < bytes.length; at++, weight *= BASE) {
    const byte = bytes[at] ?? 0;
    value += (byte % BASE) * weight;
    if (!Number.isSafeInteger(value)) return undefined;
    if (byte < BASE) return { value, end: at + 1 };
  }
  return undefined;
}
