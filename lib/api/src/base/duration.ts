export const UNIT_MS = {
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
  d: 86_400_000,
} as const;

const AMOUNT = String.raw`\d{1,12}(?:\.\d{1,9})?`;
const PART = `(${AMOUNT})(${Object.keys(UNIT_MS).join('|')})`;
const DURATION = new RegExp(`^(?:${PART})+$`);
const PARTS = new RegExp(PART, 'g');

/** Parses a duration such as `90s`, `1h30m` or `2d` to milliseconds. Undefined if the text is not a duration. */
export function parseDuration(text: string): number | undefined {
  if (!DURATION.test(text)) return undefined;
  let sum = 0;
  for (const [, amount, unit] of text.matchAll(PARTS))
    sum += Number(amount) * UNIT_MS[unit as keyof typeof UNIT_MS];
  return sum;
}
