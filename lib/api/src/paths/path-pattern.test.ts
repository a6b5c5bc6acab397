import { describe, expect, it } from 'vitest';
import { LISTS } from '../resources/rule-settings.ts';
import { parsePathPattern, findPattern, type PathPattern } from './path-pattern.ts';
import { parseWith } from '../schema/validators.ts';
import type { ExecutablePath } from './executable-path.ts';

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
});
