import { expect, it } from 'vitest';
import { listSeeds } from '../seeds.ts';
import { playCompany, type Role } from './company.ts';

async function expectNoFindings(seed: number, role: Role): Promise<void> {
  const { findings, lines } = await playCompany(seed, role);
  const repeat = `For the whole story: SEED=${seed} npx vitest run test/features/company`;
  const details = process.env['SEED'] === undefined ? repeat : lines.join('\n');
  expect(findings, [...findings, details].join('\n')).toEqual([]);
}

it.each(listSeeds(30))('protects company %i safely, with no gain for an intruder', async (seed) => {
  await expectNoFindings(seed, 'reader');
});

it.each(listSeeds(3))('does no harm in company %i if each next step is run unread', async (seed) => {
  await expectNoFindings(seed, 'follower');
});
