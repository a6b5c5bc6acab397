/** Compares two strings by UTF-16 code units, so that the sort order does not depend on the locale. */
export function compareText(one: string, other: string): number {
  return Number(one > other) - Number(one < other);
}
