import { expect, it } from 'vitest';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import { comparePolicies } from './policy-difference.ts';

it('shows a written memoryFiles: Deny as different from an absent one', () => {
  const absent = policyWith({ executables: { drift: 'Deny' } }).spec;
  const written = policyWith({ executables: { drift: 'Deny', memoryFiles: 'Deny' } }).spec;
  expect(comparePolicies(written, absent, 0)).toMatchObject([
    { memoryFiles: 'Deny, except shared mappings' },
  ]);
  expect(comparePolicies(absent, written, 0)).toMatchObject([{ memoryFiles: 'Deny' }]);
});
