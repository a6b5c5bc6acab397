import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { fitsShellEntry } from './shell-entry.ts';
import { ACCEPTED, countBlocks, fitsShellTable, toShellTable, toStateRows } from './shell-table.ts';
import { compileShellCommands } from './table-compiler.ts';

const tableOf = (entries: readonly string[]) => compileShellCommands(entries) ?? expect.fail('too large');

const WIDE_WORDS = ['{}{}', '{}{}?', '-?{}{}', '-?{}{}?.a', 'a{}{}.a', String.raw`{}{}?'\a'`, '{}{}-{}{}'];
const word = fc.constantFrom(
  'a',
  '1',
  '{}',
  'a{}',
  '{}.a',
  '{}-{}',
  `'{}'`,
  '"{}"',
  `"{}1"`,
  `'a {} é'`,
  ...WIDE_WORDS,
);
const entries = fc.array(
  fc.array(word, { maxLength: 3 }).map((words) => ['tool', ...words].join(' ')),
  { minLength: 1, maxLength: 4 },
);
const value = fc.string({ unit: fc.constantFrom(..."aaa11.-- ''\"\\$;é现\n".split('')), maxLength: 3 });

it('accepts exactly the texts that fit one of its entries', async () => {
  const answers = { fits: 0, denied: 0 };
  await fc.assert(
    fc.property(entries, fc.iterator(value, { minLength: Infinity }), (list, values) => {
      const table = tableOf(list);
      for (const entry of list) {
        const text = entry.replaceAll(/(?:-\?)?(?:\{\})+\??/g, () => String(values.next().value));
        const fits = list.some((each) => fitsShellEntry(each, text));
        expect(fitsShellTable(table, text), text).toBe(fits);
        answers[fits ? 'fits' : 'denied']++;
      }
    }),
    { numRuns: 300, seed: 57 },
  );
  expect(Math.min(answers.fits, answers.denied)).toBeGreaterThan(100);
});

it('has one transition for each byte of a constant text, and one for its end', () => {
  expect([...toStateRows(tableOf(['id']))]).toEqual([
    [],
    [{ first: 0x69, last: 0x69, next: 2 }],
    [{ first: 0x64, last: 0x64, next: 3 }],
    [{ first: 0, last: 0, next: ACCEPTED }],
  ]);
  expect(fitsShellTable(tableOf(['id']), 'id\0')).toBe(false);
});

it('does not depend on the order of the entries, or on one that is refused', () => {
  expect(tableOf(['b {}', 'eval {}', 'a {}'])).toEqual(tableOf(['a {}', 'b {}']));
});

it.each(['{}', `'{}'`, '{}{}'])('holds a hundred entries with two placeholders %s', (placeholder) => {
  const list = Array.from(
    { length: 100 },
    (_, at) => `tool${at} /up/${placeholder} -resize 64x64 /thumbs/${placeholder}.png`,
  );
  const table = tableOf(list);
  expect(countBlocks(table)).toBeGreaterThan(1);
  expect(list.filter((entry) => !fitsShellTable(table, entry.replaceAll(/(?:\{\})+/g, 'a')))).toEqual([]);
  expect(toShellTable([...toStateRows(table)])?.transitions).toEqual(table.transitions);
});

it('gives up where the states multiply, or the texts are too long together', () => {
  const overlapping = 'abcdefghijklmnopqrstuvwxyz'.split('').map((letter) => `tool {}${letter}{}`);
  expect(compileShellCommands(overlapping)).toBeUndefined();
  const long = Array.from({ length: 33 }, (_, at) => String.fromCharCode(0x41 + at).repeat(1000));
  expect(compileShellCommands(long)).toBeUndefined();
  expect(compileShellCommands(long.slice(1))).toBeDefined();
});
