import { expect, it } from 'vitest';
import { listSeeds } from '../seeds.ts';
import { playCompany } from './company.ts';
import { playOldCompany } from './old-company.ts';
import type { Story } from './story.ts';

function expectNoFindings(seed: number, { findings, lines }: Story): void {
  const repeat = `For the whole story: SEED=${seed} npx vitest run test/features/company`;
  const details = process.env['SEED'] === undefined ? repeat : lines.join('\n');
  expect(findings, [...findings, details].join('\n')).toEqual([]);
}

it.each(listSeeds(30))('protects company %i safely, with no gain for an intruder', async (seed) => {
  expectNoFindings(seed, await playCompany(seed, 'reader'));
});

it.each(listSeeds(3))('does no harm in company %i if each next step is run unread', async (seed) => {
  expectNoFindings(seed, await playCompany(seed, 'follower'));
});

it.each(listSeeds(6))(
  'leads company %i from no policy to protect mode if each next step is run unread',
  async (seed) => {
    expectNoFindings(seed, await playOldCompany(seed));
  },
);
