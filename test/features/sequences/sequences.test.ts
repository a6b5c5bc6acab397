import { expect, it } from 'vitest';
import { listSeeds } from '../seeds.ts';
import { describeFailure, drawSteps, play, shorten } from './sequence.ts';

/** Enough to shorten a failure on a busy machine. */
const TIMEOUT_MS = 900_000;

/** Shortening takes many runs, so it is done once for each kind of finding. */
const shortened = new Set<string>();

it.each(listSeeds(10))('plays sequence %i', { timeout: TIMEOUT_MS }, async (seed) => {
  let failure = await play(seed, drawSteps(seed));
  if (failure === undefined) return;
  if (!shortened.has(failure.finding.kind)) failure = await shorten(seed, failure);
  shortened.add(failure.finding.kind);
  expect.fail(describeFailure(seed, failure));
});
