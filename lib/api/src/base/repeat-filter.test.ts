import { expect, it } from 'vitest';
import { RepeatFilter } from './repeat-filter.ts';

it('admits a key once per interval, and counts the repeats in between', () => {
  const filter = new RepeatFilter({ intervalMs: 10 });
  const results = [0, 1, 9, 10, 19, 20].map((nowMs) => filter.admit('a', nowMs)?.repeats);
  expect(results).toEqual([0, undefined, undefined, 2, undefined, 1]);
  expect(filter.admit('b', 20)).toEqual({ repeats: 0 });
});

it('admits a line at once if its detail has changed', () => {
  const filter = new RepeatFilter({ intervalMs: 10 });
  const admitted = ['x', 'x', 'y', 'x'].map((detail) => filter.admit('a', 0, detail) !== undefined);
  expect(admitted).toEqual([true, false, true, true]);
});

it('suppresses further keys until a key expires or is forgotten', () => {
  const filter = new RepeatFilter({ intervalMs: 10, maxKeys: 1 });
  filter.admit('a', 0);
  expect(filter.admit('b', 9)).toBeUndefined();
  expect(filter.admit('b', 10)).toBeDefined();
  filter.admit('b', 11);
  expect(filter.forget('b')).toBe(1);
  expect(filter.admit('c', 11)).toBeDefined();
});
