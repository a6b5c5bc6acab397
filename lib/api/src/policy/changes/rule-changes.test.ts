import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { RulesByContainer } from '../../resources/container-rules.ts';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { allowEntries, compareRules, denyEntries } from './rule-changes.ts';

const paths = (...texts: string[]) => texts as ExecutablePath[];
const rules = (lists: Readonly<Record<string, readonly string[]>>): RulesByContainer =>
  new Map(
    Object.entries(lists).map(([name, allowed]) => [
      name,
      { executables: { allowed: paths(...allowed), otherMountNamespaces: 'deny' as const } },
    ]),
  );

describe('allowEntries', () => {
  it('appends missing paths in order', () => {
    const result = allowEntries(rules({ app: ['/b', '/a'] }), 'app', { paths: paths('/c', '/a', '/c') });
    expect(result).toEqual({ ok: true, rules: rules({ app: ['/b', '/a', '/c'] }), changed: ['/c'] });
  });

  it('adds no further form of a volume file, except the plain path, which allows more', () => {
    const dated = (day: number) => `/health/..2026_03_0${day}_08_00_00.${day}/ping.sh`;
    const allow = (listed: string, path: string) =>
      allowEntries(rules({ app: [listed] }), 'app', { paths: paths(path) });
    expect(allow(dated(1), dated(2))).toMatchObject({ changed: [] });
    expect(allow('/health/ping.sh', dated(2))).toMatchObject({ changed: [] });
    expect(allow(dated(1), '/health/ping.sh')).toMatchObject({ changed: ['/health/ping.sh'] });
  });

  it('rejects a container that is not named, unless it may be added', () => {
    expect(allowEntries(rules({}), 'app', { paths: paths('/a') })).toEqual({ ok: false, refusal: 'noRules' });
    expect(allowEntries(rules({ x: [] }), 'app', { paths: paths('/a') })).toEqual({
      ok: false,
      refusal: 'unknownContainer',
    });
    expect(allowEntries(rules({ x: [] }), 'app', { paths: paths('/a') }, 'add')).toEqual({
      ok: true,
      rules: rules({ x: [], app: ['/a'] }),
      changed: ['/a'],
    });
  });

  it('rejects changes beyond the limits of a policy', () => {
    const full = Array.from({ length: 1000 }, (_, index) => `/p${index}`);
    expect(allowEntries(rules({ app: full }), 'app', { paths: paths('/p1') }).ok).toBe(true);
    expect(allowEntries(rules({ app: full }), 'app', { paths: paths('/new') })).toEqual({
      ok: false,
      refusal: 'tooManyPaths',
    });
    const many = Object.fromEntries(Array.from({ length: 64 }, (_, index) => [`c${index}`, []]));
    expect(allowEntries(rules(many), 'app', { paths: paths('/a') }, 'add')).toEqual({
      ok: false,
      refusal: 'tooManyContainers',
    });
  });
});

describe('denyEntries', () => {
  it('removes listed paths and returns them', () => {
    const result = denyEntries(rules({ app: ['/b', '/a'] }), 'app', { paths: paths('/a', '/x') });
    expect(result).toEqual({ ok: true, rules: rules({ app: ['/b'] }), changed: ['/a'] });
  });

  it('removes every dated form of a volume file', () => {
    const dated = (day: number) => `/health/..2026_03_0${day}_08_00_00.${day}/ping.sh`;
    const before = rules({ app: [dated(1), '/a', '/health/ping.sh', dated(2)] });
    for (const path of ['/health/ping.sh', dated(1), dated(3)]) {
      expect(denyEntries(before, 'app', { paths: paths(path) })).toMatchObject({
        rules: rules({ app: ['/a'] }),
      });
    }
  });

  it('rejects a container that is not named', () => {
    expect(denyEntries(rules({ x: [] }), 'app', {})).toEqual({ ok: false, refusal: 'unknownContainer' });
  });
});

describe('compareRules', () => {
  it('reports containers and paths that only one side has', () => {
    const from = rules({ app: ['/a', '/b'], deleted: ['/x'], same: ['/s'] });
    const to = rules({ app: ['/b', '/c'], new: [], same: ['/s'] });
    expect(compareRules(from, to)).toEqual([
      { containerName: 'app', container: 'both', added: ['/c'], removed: ['/a'], common: 1 },
      { containerName: 'deleted', container: 'removed', added: [], removed: ['/x'], common: 0 },
      { containerName: 'new', container: 'added', added: [], removed: [], common: 0 },
    ]);
  });

  it('reports a change of otherMountNamespaces', () => {
    const from = rules({ app: ['/a'] });
    const to: RulesByContainer = new Map([
      ['app', { executables: { allowed: paths('/a'), otherMountNamespaces: 'unchecked' } }],
    ]);
    expect(compareRules(from, to)).toMatchObject([{ otherMountNamespaces: 'unchecked', common: 1 }]);
  });

  it('finds nothing between a set of rules and itself, and allow undoes deny', async () => {
    const list = fc.uniqueArray(fc.constantFrom('/a', '/b', '/c', '/d'));
    await fc.assert(
      fc.property(list, list, (before, changed) => {
        const start = rules({ app: before });
        expect(compareRules(start, start)).toEqual([]);
        const denied = denyEntries(start, 'app', { paths: paths(...changed) });
        if (!denied.ok) throw new Error(denied.refusal);
        const again = allowEntries(denied.rules, 'app', { paths: paths(...denied.changed) });
        expect(again.ok && compareRules(start, again.rules)).toEqual([]);
      }),
    );
  });
});
