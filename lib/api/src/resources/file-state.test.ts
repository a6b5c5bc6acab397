import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import type { FileFacts } from './file-state.ts';
import { decidePath } from '../policy/matcher.ts';
import { policyDigest } from '../policy/policy-digest.ts';
import { simulate } from '../learning/simulation.ts';
import { policyWith, rulesIn } from '../testing/rules-example.ts';
import { isAllowedNow } from '../status/violations/violation-status.ts';
import type { ViolationRecord } from './violation.ts';

const IMAGE_ONLY = { drift: 'Deny', imageFiles: 'All' };
const specOf = (executables: object) =>
  policyWith({}, { defaultRules: { executables: { allowed: ['/listed'], ...executables } } }).spec;

function answer(executables: object, path: string, facts: FileFacts): string {
  const decision = decidePath(rulesIn(specOf(executables), 'other'), path as ExecutablePath, facts);
  return decision.outcome === 'violation' ? decision.reason : decision.outcome;
}

describe('rules that compare files with the image', () => {
  it.each([
    [IMAGE_ONLY, 'Image', 'allowed', 'allowed'],
    [IMAGE_ONLY, 'Modified', 'Changed', 'Changed'],
    [IMAGE_ONLY, 'Metadata', 'Changed', 'Changed'],
    [IMAGE_ONLY, 'Volume', 'allowed', 'Unlisted'],
    [{ imageFiles: 'All' }, 'Created', 'allowed', 'Changed'],
    [{ drift: 'Deny' }, 'Image', 'allowed', 'Unlisted'],
    [{}, 'Modified', 'allowed', 'Unlisted'],
  ] as const)('%j decide a file of state %s: listed %s, otherwise %s', (rules, fileState, ...expected) => {
    expect(['/listed', '/other'].map((path) => answer(rules, path, { fileState }))).toEqual(expected);
  });

  it('keep allowed libraries and allowed programs apart', () => {
    const rules = { ...IMAGE_ONLY, allowedLibraries: ['/tmp/*.so'] };
    const library = { fileState: 'Created', loadedAs: 'Library' } as const;
    expect(answer(rules, '/tmp/a.so', library)).toBe('allowed');
    expect(answer(rules, '/tmp/a.so', { fileState: 'Volume' })).toBe('Unlisted');
    expect(answer(rules, '/listed', library)).toBe('Changed');
    expect(answer({ ...rules, libraries: 'Allow' }, '/listed', library)).toBe('allowed');
    expect(() => specOf({ allowedLibraries: [`/${'x'.repeat(240)}`] })).toThrow('at most 240 bytes');
  });

  it('change the digest, unless they state a default', () => {
    const variants = [
      {},
      IMAGE_ONLY,
      { drift: 'Deny' },
      { libraries: 'Deny' },
      { memoryFiles: 'Deny' },
      { allowedLibraries: ['/a'] },
    ];
    expect(new Set(variants.map((each) => policyDigest(specOf(each)))).size).toBe(variants.length);
    expect(policyDigest(specOf({ drift: 'Allow', imageFiles: 'Listed' }))).toBe(policyDigest(specOf({})));
  });

  it('clear a violation only if they allow its file', () => {
    const unknown = { containerName: 'other', executablePath: '/other' } as ViolationRecord;
    const changed: ViolationRecord = {
      ...unknown,
      executablePath: '/listed',
      reason: 'Changed',
      fileState: 'Modified',
    };
    expect([unknown, changed].map((record) => isAllowedNow(record, specOf(IMAGE_ONLY), 0))).toEqual([
      false,
      false,
    ]);
    expect(isAllowedNow(changed, specOf({ imageFiles: 'All' }), 0)).toBe(true);
  });

  it.each(['Memfd', 'Unlinked', 'ForeignMount', 'Unresolved', 'Changed'] as const)(
    'do not take a recorded %s for a file of the image',
    (reason) => {
      const exec = { containerName: 'other', executablePath: '/other', occurrences: 1, reason };
      expect(simulate(specOf(IMAGE_ONLY), [exec], 0).execs[0]?.decision).toMatchObject({ reason });
    },
  );
});
