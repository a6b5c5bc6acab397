import { expect, it } from 'vitest';
import { createTokenBuckets } from './token-bucket.ts';

it('keeps a bucket until it is full again', () => {
  const bucketOf = createTokenBuckets({ burst: 2, refillMs: 10 }, 100);
  const first = bucketOf('web', 0);
  expect([first.take(0), first.take(0), first.take(0)]).toEqual([true, true, false]);
  expect(bucketOf('web', 20)).toBe(first);
  expect(bucketOf('web', 41)).not.toBe(first);
});
