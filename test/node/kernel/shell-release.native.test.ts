// Compares the entries of allowedShellCommands with the sources of release 0.4.0. SEED chooses other cases.
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { policyDigest } from '@runtime-enforcer/api/policy/policy-digest';
import { WIDE_PLACEHOLDER } from '@runtime-enforcer/api/shell/placeholders';
import { findNewerSyntax } from '@runtime-enforcer/api/shell/released-entries';
import {
  fromPairTransitions,
  toDigestedTexts,
  toPairTransitions,
} from '@runtime-enforcer/api/shell/released-table';
import { findEntryProblem } from '@runtime-enforcer/api/shell/shell-entry';
import { compileShellCommands } from '@runtime-enforcer/api/shell/table-compiler';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { UNTAGGED_RELEASES } from '../../../tools/release/version.ts';
import { releasedSources } from '../../harness/released/released-sources.ts';
import { drawFrom } from './draw.ts';
import { drawEntry, STARTS, WIDE_WORDS, WORDS } from './random-shell-entries.ts';

const ENTRIES = 6000;
const MORE_STARTS =
  `git, ssh host, awk 1, sed p, java -jar a, java, python3 a, python3 -u a, python3 -c 1, sudo alpha, envdir a alpha, cd,
  timeout 5 alpha, timeout, stdbuf -oL alpha, stdbuf -o L alpha, env -i alpha, busybox gzip, sort, tar, rsync -e, alpha exec,
  alpha sh, alpha php -r, . a; alpha, cd a; ./alpha, exec alpha, kill, exit, set -e; alpha, printf '\\u0025d'`.split(
    /,\s+/,
  );

interface ReleasedCode {
  findEntryProblem(entry: string): unknown;
  compileShellCommands(entries: readonly string[]): unknown;
  toTransitionEntries(table: unknown): string[];
  policyDigest(spec: unknown): string;
}

const release = UNTAGGED_RELEASES.find(({ name }) => name === '0.4.0') ?? expect.fail('no release 0.4.0');
const sources = join(await releasedSources(release), 'lib/api/src');
const modules = [
  'shell/shell-entry',
  'shell/shell-table',
  'shell/transition-entries',
  'policy/policy-digest',
];
const imported = await Promise.all(
  modules.map(async (name) => (await import(join(sources, `${name}.ts`))) as object),
);
const released = Object.assign({}, ...imported) as ReleasedCode;

const draw = drawFrom(process.env['SEED'] ?? 'released entries');
const entries = Array.from({ length: ENTRIES }, (_, at) =>
  drawEntry(draw, at % 4 === 0 ? [...WORDS, ...WIDE_WORDS] : WORDS, [...STARTS, ...MORE_STARTS]),
);
const { accepted = [], refused = [] } = Object.groupBy(entries, (entry) =>
  released.findEntryProblem(entry) === undefined ? 'accepted' : 'refused',
);
const tableOf = (list: readonly string[]) => compileShellCommands(list) ?? expect.fail('too large');

/** Equal transitions mean that equal texts fit, of all that there are. */
it('compiles each entry of 0.4.0 to the transitions of 0.4.0, alone and with others', () => {
  expect(accepted.length).toBeGreaterThan(ENTRIES / 20);
  for (const [at, entry] of accepted.entries()) {
    const list = at % 5 === 0 ? accepted.slice(at, at + 3) : [entry];
    const expected = released.toTransitionEntries(released.compileShellCommands(list));
    expect(toDigestedTexts(tableOf(list)).sort().join(), entry).toBe(expected.sort().join());
  }
});

it('converts the transitions of 0.4.0 to the table that it would compile', () => {
  for (const table of accepted.slice(0, 100).map((entry) => tableOf([entry])))
    expect(fromPairTransitions(toPairTransitions(table) ?? [])?.transitions).toEqual(table.transitions);
});

it('computes the digest of 0.4.0', () => {
  const allowedShellCommands = [...new Set(accepted.slice(0, 5))];
  const { spec } = policyWith({ executables: { allowed: ['/app'], shells: 'Deny', allowedShellCommands } });
  expect(policyDigest(spec)).toBe(released.policyDigest(spec));
});

it('has a wide placeholder only in entries with which 0.4.0 fits no text', () => {
  const wide = entries.filter((entry) => entry.includes(WIDE_PLACEHOLDER));
  expect(wide.length).toBeGreaterThan(ENTRIES / 20);
  expect(
    wide.flatMap((entry) => released.toTransitionEntries(released.compileShellCommands([entry]))),
  ).toEqual([]);
});

it('names exactly the entries that only this version accepts', () => {
  const newer = refused.filter((entry) => findEntryProblem(entry) === undefined);
  expect(newer.length).toBeGreaterThan(ENTRIES / 20);
  expect(newer.filter((entry) => findNewerSyntax(entry) === undefined)).toEqual([]);
  expect(accepted.filter((entry) => findNewerSyntax(entry) !== undefined)).toEqual([]);
});
