import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { LISTS } from '../resources/rule-settings.ts';
import type { ExecutablePath } from './executable-path.ts';
import { decideExec } from '@runtime-enforcer/kubectl-plugin/explain/exec-decision';
import { POLICY_LABEL } from '../resources/api-names.ts';
import { findPattern, parsePathPattern, type PathPattern } from './path-pattern.ts';
import { runPolicyTest } from '@runtime-enforcer/kubectl-plugin/explain/policy-test';
import { parseWith } from '../schema/validators.ts';
import { simulate } from '../learning/simulation.ts';
import { policyWith } from '../testing/rules-example.ts';

describe('a pattern', () => {
  it.each([
    ['/scripts/*.sh', '/scripts/a.sh', true],
    ['/scripts/*.sh', '/scripts/.sh', true],
    ['/scripts/*.sh', '/scripts/a/b.sh', false],
    ['/a/ab*ba', '/a/aba', false],
    ['/workspace/**', '/workspace/a/b', true],
    ['/workspace/**', '/workspace', false],
    ['/workspace/**', '/workspace2/a', false],
    ['/git/*/main/**', '/git/x/main/y/z', true],
    ['/git/*/main/**', '/git/x/y/main/z', false],
    [String.raw`/a/\xc3*`, '/a/ä', true],
    ['/a/*ff', String.raw`/a/\xff`, false],
  ])('%s and %s: %s', (pattern, path, matches) => {
    expect(findPattern([pattern as PathPattern], path as ExecutablePath) !== undefined).toBe(matches);
  });

  it.each([
    ['/usr/bin/ls', 'has no wildcard'],
    ['*.sh', 'does not start with "/"'],
    ['/a/../*', 'holds the component ".."'],
    ['/a/**/b', 'elsewhere than as its last component'],
    ['/a/b**', 'elsewhere than as its last component'],
    ['/a/*-*', 'two wildcards in one component'],
    ['/*/*/**', 'more than two wildcards'],
    [`/*/${'ä'.repeat(252)}`, 'more than 505 bytes'],
    [`/${'a'.repeat(247)}/*`, 'more than 248 bytes'],
    [`/*${'a'.repeat(64)}`, 'more than 63 bytes'],
    [`/*${'/a'.repeat(31)}/*`, 'more than 31 components apart'],
  ])('%s is refused', (text, reason) => {
    const parsed = parsePathPattern(text);
    expect(!parsed.ok && parsed.errors[0]?.message).toContain(reason);
  });

  it('shares its directory with at most 15 other shapes', () => {
    const shapes = (count: number) => Array.from({ length: count }, (_, i) => `/a/${'x'.repeat(i)}*`);
    expect(parseWith(LISTS.allowedPatterns.check, [...shapes(16), '/a/y*', '/b/**']).ok).toBe(true);
    expect(parseWith(LISTS.allowedPatterns.check, shapes(17)).ok).toBe(false);
  });

  it('means the same to a regular expression, test, simulate and explain', async () => {
    const pathOf = (...names: string[]) =>
      fc.array(fc.constantFrom(...names), { minLength: 1, maxLength: 3 }).map((each) => `/${each.join('/')}`);
    const patterns = pathOf('a', 'ab', '*', 'a*', '*b', 'a*a', '**').filter(
      (text) => parsePathPattern(text).ok,
    );
    const dates = fc.constantFrom('', '/..2026_03_01_08_00_00.1');
    await fc.assert(
      fc.property(patterns, pathOf('a', 'b', 'ab', 'aa', '*'), dates, (pattern, short, date) => {
        const expected = new RegExp(`^${pattern.replace('**', '.+').replaceAll('*', '[^/]*')}$`).test(short);
        const path = `${date}${short}` as ExecutablePath;
        const policy = policyWith({ executables: { allowedPatterns: [pattern] } });
        const exec = { container: 'app', path, expect: 'allow', mountNamespace: 'own' } as const;
        const pod = { podName: 'web', labels: new Map([[POLICY_LABEL, 'web']]), node: undefined, nowMs: 0 };
        expect([
          runPolicyTest(
            { name: '', policy: '', execs: [exec] },
            { kind: 'namespaced', spec: policy.spec },
            0,
          )[0]?.failure === undefined,
          simulate(policy.spec, [{ containerName: 'app', executablePath: path, occurrences: 1 }], 0).execs[0]
            ?.decision.outcome === 'allowed',
          decideExec({ ...pod, ...exec, policies: [policy] }).outcome === 'allowed',
        ]).toEqual([expected, expected, expected]);
      }),
      { numRuns: 1_000 },
    );
  });
});
