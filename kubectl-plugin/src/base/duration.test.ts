import { expect, it } from 'vitest';
import { formatRelative } from './duration.ts';

it.each([
  ['2026-01-31T12:40:00Z', 'in 40 minutes'],
  ['2026-01-31T12:00:01Z', 'in 1 second'],
  ['2026-01-31T13:30:00Z', 'in 90 minutes'],
  ['2026-01-31T15:00:00+01:00', 'in 2 hours'],
  ['2026-03-02T12:00:00Z', 'in 30 days'],
  ['2026-01-31T11:55:00Z', '5 minutes ago'],
])('at noon, %s is %s', (time, text) => {
  expect(formatRelative(time, Date.parse('2026-01-31T12:00:00Z'))).toBe(text);
});
