import { parseDuration as parseWithUnits, UNIT_MS } from '@runtime-enforcer/api/base/duration';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { UsageError } from './plugin-error.ts';

const SHOWN_UNITS = ['d', 'h', 'm', 's'] as const;

const BARE_NUMBER = /^\d+$/;

/**
 * Parses `90s`, `1h30m`, `2d` or `0` to milliseconds. Any other number needs a unit, because a user who writes `14` may
 * mean days. Throws a UsageError that names `flag`.
 */
export function parseDuration(text: string, flag: string): number {
  if (BARE_NUMBER.test(text) && Number(text) > 0)
    throw new UsageError(`${flag}: ${text} has no unit; write ${text}s, ${text}m, ${text}h or ${text}d`);
  return parseTimeout(text, flag);
}

/** Like {@link parseDuration}, but takes a number without a unit as seconds, as kubectl's `--request-timeout` does. */
export function parseTimeout(text: string, flag: string): number {
  const ms = parseWithUnits(BARE_NUMBER.test(text) ? `${text}s` : text);
  if (ms !== undefined) return ms;
  throw new UsageError(`${flag}: invalid duration ${quote(text)}; expected a value such as 90s, 1h30m or 7d`);
}

/**
 * Returns the RFC 3339 time at which the duration of `--for` ends, or undefined for `--for 0`. Throws a UsageError if
 * the duration is invalid or too long.
 */
export function parseEnd(text: string, now: Date): string | undefined {
  const ms = parseDuration(text, '--for');
  const end = new Date(now.getTime() + ms);
  if (!(end.getUTCFullYear() <= 9999))
    throw new UsageError(`--for: ${quote(text)} is too long, because it would end after the year 9999`);
  return ms === 0 ? undefined : toTimestamp(end);
}

/** Formats a time as RFC 3339, rounded up to whole seconds. */
export function toTimestamp(time: Date): string {
  return new Date(Math.ceil(time.getTime() / 1_000) * 1_000).toISOString().replace('.000', '');
}

const SPOKEN_UNITS = [
  { name: 'day', ms: UNIT_MS.d, from: 2 * UNIT_MS.d },
  { name: 'hour', ms: UNIT_MS.h, from: 2 * UNIT_MS.h },
  { name: 'minute', ms: UNIT_MS.m, from: 2 * UNIT_MS.m },
];

/**
 * Formats a time relative to now, as in `in 40 minutes` or `3 days ago`. It uses the largest unit that fits at least
 * twice, so an hour and a half is `90 minutes`.
 */
export function formatRelative(time: string, nowMs: number): string {
  const ms = Date.parse(time) - nowMs;
  const unit = SPOKEN_UNITS.find(({ from }) => Math.abs(ms) >= from) ?? { name: 'second', ms: UNIT_MS.s };
  const count = Math.round(Math.abs(ms) / unit.ms);
  const span = `${count} ${unit.name}${count === 1 ? '' : 's'}`;
  return ms > 0 ? `in ${span}` : `${span} ago`;
}

/** Formats the end of an exception, as in `2026-01-31T12:00:00Z (in 40 minutes)`. */
export function describeEnd(until: string, nowMs: number): string {
  return `${until} (${formatRelative(until, nowMs)})`;
}

/** Formats an age for a table, as in `3h20m` or `12d`. A second unit is added only if the first number is below 10. */
export function formatAge(milliseconds: number): string {
  const ms = Math.max(0, milliseconds);
  for (const [index, unit] of SHOWN_UNITS.entries()) {
    const size = UNIT_MS[unit];
    const count = Math.floor(ms / size);
    if (count === 0) continue;
    const next = SHOWN_UNITS[index + 1];
    const rest = next === undefined ? 0 : Math.floor((ms % size) / UNIT_MS[next]);
    return next !== undefined && count < 10 && rest > 0 ? `${count}${unit}${rest}${next}` : `${count}${unit}`;
  }
  return '0s';
}
