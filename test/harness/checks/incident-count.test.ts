import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const read = (file: string): string => readFileSync(join(REPOSITORY, file), 'utf8');

it('the summary of the incidents has the totals of their table', () => {
  const totals = /^\| \*\*rows with a denial.*/m.exec(read('docs/reference/incidents.md'))?.[0] ?? '';
  const [incidents, ...denials] = Array.from(totals.matchAll(/\d+/g), ([digits]) => Number(digits));
  const page = read('docs/reference/incidents.md').replaceAll('\n', ' ');
  expect(page).toContain(`the ${String(incidents)} public incidents`);
  expect(page).toContain(`a step in ${Math.min(...denials)}, and the strongest in ${Math.max(...denials)}.`);
});
