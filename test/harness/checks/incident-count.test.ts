import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const read = (file: string): string => readFileSync(join(REPOSITORY, file), 'utf8');

it('the README has the totals of the table of incidents', () => {
  const totals = /^\| \*\*rows with a denial.*/m.exec(read('docs/reference/incidents.md'))?.[0] ?? '';
  const [incidents, ...denials] = Array.from(totals.matchAll(/\d+/g), ([digits]) => Number(digits));
  const readme = read('README.md').replaceAll('\n', ' ');
  expect(readme).toContain(`[${String(incidents)} public incidents]`);
  expect(readme).toContain(
    `a step in ${Math.min(...denials)}, and the strongest in ${Math.max(...denials)}.`,
  );
});
