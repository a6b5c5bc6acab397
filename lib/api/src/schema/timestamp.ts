import { quote } from './field-error.ts';
import { report, type Check } from './validators.ts';

const RFC3339 =
  /^(\d{4}-(?:0[1-9]|1[0-2])-(0[1-9]|[12]\d|3[01]))T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d{1,9})?(Z|[+-]([01]\d|2[0-3]):[0-5]\d)$/;
/** Every month has at least this many days, so dates up to this day need no further check. */
const SHORTEST_MONTH = '28';
const EXPECTED = 'a time such as 2026-01-31T12:00:00Z';

/** Whether a text is an RFC 3339 time. */
export function isTimestamp(input: string): boolean {
  const [, date, day] = RFC3339.exec(input) ?? [];
  if (date === undefined || day === undefined) return false;
  if (day <= SHORTEST_MONTH) return true;
  // JavaScript reads 30 February as a day in March instead of rejecting it, so check that the day stays the same.
  return new Date(date).getUTCDate() === Number(day);
}

/** Validates a time and keeps its original text. */
export const timestamp: Check<string> = (input, at, findings) => {
  if (typeof input === 'string' && isTimestamp(input)) return input;
  const shown = typeof input === 'string' ? quote(input) : 'the value';
  return report(findings, at, { message: `${shown} is not a time`, expected: EXPECTED });
};

/** Returns the earlier of two RFC 3339 times, or the first one if they are equal to the millisecond. */
export function earlier(one: string, other: string): string {
  return Date.parse(other) < Date.parse(one) ? other : one;
}

/** Returns the later of two RFC 3339 times, or the first one if they are equal to the millisecond. */
export function later(one: string, other: string): string {
  return Date.parse(other) > Date.parse(one) ? other : one;
}
