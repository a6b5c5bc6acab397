import { afterAll, expect, it, vi } from 'vitest';
import { Sequence } from '../testing/sequences/sequence.ts';

/** `SEEDS=1000` runs more sequences, and `SEED=7` repeats one. */
const { SEED, SEEDS = '30' } = process.env;
const seeds =
  SEED === undefined ? Array.from({ length: Number(SEEDS) }, (_, index) => index + 1) : [Number(SEED)];

afterAll(() => vi.useRealTimers());

it(
  `keeps the promises of the everyday commands in ${seeds.length} random sequences`,
  { timeout: 180_000 + seeds.length * 2_000 },
  async () => {
    const firstOfKind = new Map<string, string>();
    for (const seed of seeds) {
      const sequence = new Sequence(seed);
      await sequence.run();
      for (const { kind, report } of sequence.findings)
        if (!firstOfKind.has(kind)) firstOfKind.set(kind, report);
    }
    expect([...firstOfKind.keys()], [...firstOfKind.values()].join('\n')).toEqual([]);
  },
);
