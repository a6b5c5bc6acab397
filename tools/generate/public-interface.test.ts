import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { REPOSITORY } from '../host/repository.ts';
import { listMetrics } from './metric-reference.ts';
import { currentInterface, readReleases } from './public-interface.ts';

const CURRENT = new Set(currentInterface());

/** A chart value or a field whose schema no longer lists choices still accepts each of them. */
function isServed(entry: string): boolean {
  if (CURRENT.has(entry)) return true;
  const [, value] = /^((?:value|field) .*?)=/.exec(entry) ?? [];
  return (
    value !== undefined && CURRENT.has(value) && ![...CURRENT].some((each) => each.startsWith(`${value}=`))
  );
}

it.each(readReleases())('every name of release $version still exists', ({ entries }) => {
  expect(entries.length).toBeGreaterThan(0);
  expect(entries.filter((entry) => !isServed(entry))).toEqual([]);
});

it('the releases have entries of every kind', () => {
  const kinds = readReleases().flatMap(({ entries }) => entries.map((entry) => entry.replace(/ .*/, '')));
  expect(new Set(kinds)).toEqual(
    new Set(['alert', 'command', 'field', 'flag', 'metric', 'value', 'variable']),
  );
});

it('the list of metrics has every metric that the sources name', () => {
  const listed = Object.values(listMetrics()).flatMap((metrics) => metrics.map(({ name }) => name));
  const named = globSync('{agent,controller,lib/*}/src/**/*.ts', { cwd: REPOSITORY })
    .filter((file) => !file.endsWith('.test.ts'))
    .flatMap(
      (file) => readFileSync(join(REPOSITORY, file), 'utf8').match(/(?<=name: ')runtime_enforcer_\w+/g) ?? [],
    );
  expect(named.length).toBeGreaterThan(10);
  expect(named.filter((name) => !listed.includes(name))).toEqual([]);
});
