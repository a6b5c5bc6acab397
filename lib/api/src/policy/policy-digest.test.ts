import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { policyDigest } from './policy-digest.ts';
import { parseWorkloadPolicy } from '../resources/workload-policy.ts';
import { policyWith } from '../testing/rules-example.ts';

const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
const digest = (spec: object): string => {
  const parsed = parseWorkloadPolicy({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'monitor', ...spec },
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return policyDigest(parsed.value.spec);
};
const app = (...allowed: string[]) => ({ app: { executables: { allowed } } });

it('equals the digest that agents compute from the BPF maps', () => {
  expect(digest({ rulesByContainer: { ...app('/b', '/a'), 'a-side': {} }, unlistedContainers: 'deny' })).toBe(
    sha256(
      JSON.stringify([
        ['*', 'deny', sha256('')],
        ['a-side', 'deny', sha256('')],
        ['app', 'deny', sha256('/a\0/b')],
      ]),
    ).slice(0, 32),
  );
});

it.each([
  [{ drift: 'Deny' }, '85c97d59bdd4300c896a497ed2a5baa8'],
  [
    { drift: 'Deny', imageFiles: 'All', memoryFiles: 'Allow', allowedLibraries: ['/l/*.so', '/l/a'] },
    'e10a9db2244ea2049cb9f0a1432bb377',
  ],
  [
    {
      libraries: 'Deny',
      foreignRoot: 'Allow',
      otherMountNamespaces: 'unchecked',
      allowedPatterns: ['/p/**'],
    },
    'ee7e0b1e87400b9e1400579c699699d5',
  ],
])('is that of version 0.1.0 for %j', (settings, expected) => {
  const rules = { mode: 'monitor', executables: { allowed: ['/a'], ...settings } };
  const { spec } = policyWith(rules, { allowPodMonitorUntil: '2026-01-31T12:00:00Z' });
  expect(policyDigest(spec)).toBe(expected);
});

it('does not depend on the order of paths, and not on the mode', () => {
  expect(digest({ rulesByContainer: app('/a', '/b') })).toBe(
    digest({ rulesByContainer: app('/b', '/a'), mode: 'protect' }),
  );
});

it.each([
  [app('/a'), 'allow'],
  [app('/a', '/b'), 'deny'],
  [{ side: { executables: { allowed: ['/a'] } } }, 'deny'],
  [{ app: { executables: { allowed: ['/a'], otherMountNamespaces: 'unchecked' } } }, 'deny'],
])('differs for %j with unlisted containers: %s', (rulesByContainer, unlistedContainers) => {
  expect(digest({ rulesByContainer, unlistedContainers })).not.toBe(
    digest({ rulesByContainer: app('/a'), unlistedContainers: 'deny' }),
  );
});
