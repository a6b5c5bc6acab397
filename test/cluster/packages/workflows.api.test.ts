import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { packagedGoProgram } from '../../../tools/host/conda-package.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';

const WORKFLOWS = globSync('.github/workflows/*.yml', { cwd: REPOSITORY });
const read = (file: string): string => readFileSync(join(REPOSITORY, file), 'utf8');

it('the workflows pass actionlint', async () => {
  const actionlint = await packagedGoProgram(
    'github.com/rhysd/actionlint/cmd/actionlint',
    '1.7.12',
    printProgress,
  );
  expect(WORKFLOWS).toHaveLength(3);
  expect(await runHostCommand([actionlint, ...WORKFLOWS], { cwd: REPOSITORY })).toBe('');
});

it('the workflows name only existing suites, and all that npm test omits', () => {
  const runner = read('test/harness/runner/main.ts');
  const suites = Array.from(runner.matchAll(/name: '([\w-]+)'([^}]*)/g), ([, name = '', rest = '']) => ({
    name,
    isByNameOnly: rest.includes('isByNameOnly'),
  }));
  const lists = WORKFLOWS.map(read)
    .join('')
    .matchAll(/(?:npm test --|^ {10}-) ([a-z][\w -]*)$/gm);
  const named = Array.from(lists, ([, list = '']) => list.split(' ')).flat();
  expect(suites.map(({ name }) => name)).toEqual(expect.arrayContaining(named));
  expect(suites.filter(({ name, isByNameOnly }) => isByNameOnly && !named.includes(name))).toEqual([]);
});
