/**
 * The seeds of a random test, by default from 1 to `count`. `SEEDS=500` plays more, `SEEDS=101-200` a part of them, and
 * `SEED=7` repeats one.
 */
export function listSeeds(count: number): number[] {
  const { SEED, SEEDS = String(count) } = process.env;
  const bounds = (SEED === undefined ? SEEDS : `${SEED}-${SEED}`).split('-').map(Number);
  const [first = 1, last = 1] = bounds.length === 1 ? [1, ...bounds] : bounds;
  if (bounds.length > 2 || !bounds.every(Number.isInteger) || last < first)
    throw new RangeError('expected SEED=7, SEEDS=500 or SEEDS=101-200');
  return Array.from({ length: last - first + 1 }, (_, index) => first + index);
}
