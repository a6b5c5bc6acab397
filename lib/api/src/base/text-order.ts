/** Orders by code unit, independent of the locale. */
export function compareText(one: string, other: string): number {
  return Number(one > other) - Number(one < other);
}
