/**
 * Shortens a text to at most `limit` characters, ending with `…` if it was cut. Characters are code points, as in the
 * limits of the CRDs. The time taken does not depend on the length of the text.
 */
export function truncate(text: string, limit: number): string {
  if (text.length <= limit) return text;
  // A code point has at most two UTF-16 units, so this slice is long enough to show whether the limit is exceeded.
  const characters = Array.from(text.slice(0, 2 * limit + 1));
  if (characters.length <= limit) return text;
  return `${characters.slice(0, limit - 1).join('')}…`;
}
