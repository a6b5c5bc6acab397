import { expect, it } from 'vitest';
import { listSeeds } from '../seeds.ts';
import { playCompany } from './company.ts';

it.each(listSeeds(30))('protects company %i safely, with no gain for an intruder', async (seed) => {
  const { findings, lines } = await playCompany(seed);
  const repeat = `For the whole story: SEED=${seed} npx vitest run test/features/company`;
  const details = process.env['SEED'] === undefined ? repeat : lines.join('\n');
  expect(findings, [...findings, details].join('\n')).toEqual([]);
});
