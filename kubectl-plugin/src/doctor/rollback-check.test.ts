import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it } from 'vitest';
import { fieldsAfter, findNewFields, type NewField } from './rollback-check.ts';

const KIND = { kind: 'WorkloadPolicy', plural: 'workloadpolicies', since: '0.3.0' };
const policy = (spec: object) => ({ metadata: { namespace: 'shop', name: 'web' }, spec });
const messageOf = (version: string, spec: object): string | undefined =>
  findNewFields(
    policy(spec),
    fieldsAfter(version).filter(({ kind }) => kind === KIND.kind),
  )?.message;

it('distinguishes the two releases 0.1.0', () => {
  const spec = { rulesByContainer: { app: { executables: { imageFiles: 'All' } }, proxy: {} } };
  expect(messageOf('v0.1.0', spec)).toBe(
    'needs 0.1.0+2 for spec.rulesByContainer.app.executables.imageFiles',
  );
  expect(messageOf('0.1.0+2', spec)).toBeUndefined();
  expect(messageOf('0.1.0', { mode: 'protect', binding: { autoBind: true } })).toBeUndefined();
  expect(fieldsAfter(PRODUCT_VERSION)).toEqual([]);
});

it('rejects an unknown version', () => {
  expect(() => fieldsAfter('0.1')).toThrow('unknown version "0.1", expected one of 0.1.0, 0.1.0+2, ');
});

it.each<[Omit<NewField, keyof typeof KIND>, object, string | undefined]>([
  [{ path: 'spec.level', default: 'low' }, { level: 'low' }, undefined],
  [{ path: 'spec.level', default: 'low' }, { level: 'high' }, 'needs 0.3.0 for spec.level'],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'protect' }, undefined],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'audit' }, 'needs 0.3.0 for spec.mode: audit'],
  [{ path: 'spec.rules[].when' }, { rules: [{}, { when: false }] }, 'needs 0.3.0 for spec.rules.1.when'],
  [{ path: 'spec' }, {}, 'this kind needs 0.3.0'],
])('finds %j in %j', (field, spec, message) => {
  expect(findNewFields(policy(spec), [{ ...KIND, ...field }])?.message).toBe(message);
});
