// Whole numbers in the packed fields of a status: seven bits in each byte, the lowest first. The top bit means that more follow.

const BASE = 128;

export function toVarint(value: number): number[] {
  return value < BASE ? [value] : [BASE + (value % BASE), ...toVarint(Math.floor(value / BASE))];
}

/** `end` is the offset after the number. Undefined if the number is truncated, or is not a safe integer. */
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
