import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { SUITES, selectSuites } from './suites.ts';

const namesOf = (...words: string[]): string[] => selectSuites(words).map(({ name }) => name);
const read = (file: string): string => readFileSync(join(REPOSITORY, file), 'utf8');

it('npm test has a kernel with containerd, and a whole cluster', () => {
  expect(namesOf()).toEqual(expect.arrayContaining(['unit', 'runtime', 'walk-through']));
});

it('npm test and the rest together run each suite of test:all once', () => {
  expect([...namesOf(), ...namesOf('rest')].toSorted()).toEqual(namesOf('all').toSorted());
  expect(read('.ci/run').match(/^run( .*)?$/gm)).toEqual(['run', 'run rest']);
});

it('runs a named suite whole, and the suites of a level in their short form', () => {
  expect(selectSuites(['e2e', 'faults']).map(({ name, scope }) => `${name} ${scope}`)).toEqual([
    'walk-through part',
    'faults whole',
  ]);
});

it('names an unknown suite', () => {
  expect(() => selectSuites(['kernel', 'kernal'])).toThrow(
    /^no such test suite: kernal; expected one of: all,/,
  );
});

it('the nightly workflow runs every suite that test:all omits, and no unknown one', () => {
  const lists = read('.github/workflows/nightly.yml').matchAll(/^ {10}- ([a-z][\w -]*)$/gm);
  const nightly = namesOf(...Array.from(lists, ([, list = '']) => list.split(' ')).flat());
  expect(new Set([...namesOf('all'), ...nightly])).toEqual(new Set(SUITES.map(({ name }) => name)));
});

it.each(SUITES)('the suite $name has a module, and an entry on the testing page', ({ name, level }) => {
  expect(level === 'check' || existsSync(join(REPOSITORY, 'test', level, name, 'suite.ts'))).toBe(true);
  expect(read('docs/development/testing.md')).toMatch(new RegExp(`^\\| \`${name}\` +\\|`, 'm'));
});

it('prints every suite for --help, and runs none', () => {
  const args = [join(import.meta.dirname, 'main.ts'), 'static', '--help'];
  const help = execFileSync(process.execPath, args, { encoding: 'utf8' });
  expect(help.split(/[\s,]+/)).toEqual(expect.arrayContaining(SUITES.map(({ name }) => name)));
  expect(help).not.toContain('finished in');
});
