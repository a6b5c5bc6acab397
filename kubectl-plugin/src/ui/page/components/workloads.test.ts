import { expect, it } from 'vitest';
import { describeNote } from './workloads.tsx';

const openUntil = '2026-01-01T12:00:00Z';

it.each([
  [`in monitor mode until ${openUntil}`, ''],
  [`in monitor mode until ${openUntil}; container app ran unchecked`, 'Container app ran unchecked'],
])('leaves only the end of a temporary monitor mode out of the note "%s"', (note, expected) => {
  expect(describeNote({ note, openUntil })).toBe(expected);
});
