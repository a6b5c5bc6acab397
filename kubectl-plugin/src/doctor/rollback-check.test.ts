import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it } from 'vitest';
import { fieldsAfter, findNewFields, findStatusLoss, type NewField } from './rollback-check.ts';

const KIND = { kind: 'WorkloadPolicy', plural: 'workloadpolicies', since: '0.3.0' };
const policy = (spec: object) => ({ metadata: { namespace: 'shop', name: 'web' }, spec });
const messageOf = (version: string, spec: object): string | undefined =>
  findNewFields(
    policy(spec),
    fieldsAfter(version).filter(({ kind }) => kind === KIND.kind),
  )?.message;

const toNeed = (version: string, field: string): string =>
  `The object needs ${version} for ${field}. Remove these settings before the rollback:`;

it('distinguishes the two releases 0.1.0', () => {
  const spec = { rulesByContainer: { app: { executables: { imageFiles: 'All' } }, proxy: {} } };
  expect(messageOf('v0.1.0', spec)).toBe(
    toNeed('0.1.0+2', 'spec.rulesByContainer.app.executables.imageFiles'),
  );
  expect(messageOf('0.1.0+2', spec)).toBeUndefined();
  expect(messageOf('0.1.0', { mode: 'protect', binding: { autoBind: true } })).toBeUndefined();
  expect(fieldsAfter(PRODUCT_VERSION)).toEqual([]);
});

it.each([
  ['spec.trial', { trial: { executables: { shells: 'Deny' } } }],
  ['spec.executables.shells', { executables: { shells: 'Deny' } }],
  ['spec.exceptions.0.image', { exceptions: [{ image: 'a' }] }],
  ['spec.exceptions.0.until', { exceptions: [{ namespace: 'a', until: '2026-01-01T00:00:00Z' }] }],
])('finds %s in a cluster policy, which 0.2.0 lacks', (path, spec) => {
  const fields = fieldsAfter('0.2.0').filter(({ kind }) => kind === 'ClusterWorkloadPolicy');
  expect(findNewFields(policy(spec), fields)?.message).toBe(toNeed('0.3.0', path));
});

it('finds allowedShellCommands, which 0.3.0 lacks', () => {
  const spec = { exceptions: [{ executables: { allowedShellCommands: ['ping -c1 {}'] } }] };
  expect(messageOf('0.3.0', spec)).toBe(
    toNeed('0.4.0', 'spec.exceptions.0.executables.allowedShellCommands'),
  );
});

it('rejects an unknown version', () => {
  expect(() => fieldsAfter('0.1')).toThrow('unknown version "0.1", expected one of 0.1.0, 0.1.0+2, ');
});

it.each<[Omit<NewField, keyof typeof KIND>, object, string | undefined]>([
  [{ path: 'spec.level', default: 'low' }, { level: 'low' }, undefined],
  [{ path: 'spec.level', default: 'low' }, { level: 'high' }, toNeed('0.3.0', 'spec.level')],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'protect' }, undefined],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'audit' }, toNeed('0.3.0', 'spec.mode: audit')],
  [{ path: 'spec.rules[].when' }, { rules: [{}, { when: false }] }, toNeed('0.3.0', 'spec.rules.1.when')],
  [{ path: 'spec' }, {}, 'This kind of object needs 0.3.0 or later. Delete the object before the rollback:'],
])('finds %j in %j', (field, spec, message) => {
  expect(findNewFields(policy(spec), [{ ...KIND, ...field }])?.message).toBe(message);
});

it.each<[version: string, first: object, second: object, loss: RegExp | undefined]>([
  ['0.2.0', { loadedAs: 'Library' }, { loadedAs: 'Program' }, /deletes those with the IDs 0;/],
  ['0.2.0', { reason: 'Caller', caller: '/a' }, { reason: 'Caller', caller: '/b' }, undefined],
  ['0.1.0+2', { arguments: ['a'] }, { arguments: ['b'] }, /deletes those with the IDs 0;/],
  [
    '0.1.0+2',
    { reason: 'Denied' },
    { podName: 'b' },
    /reason Denied, and deletes all violations of this policy: 7 occurrences/,
  ],
  ['0.1.0+2', { reason: 'Changed' }, { podName: 'b' }, undefined],
  ['v0.1.0', { reason: 'Changed' }, { podName: 'b' }, /reason Changed/],
  [PRODUCT_VERSION, { loadedAs: 'Library' }, {}, undefined],
])('says what the controller of %s loses of %j and %j', (version, first, second, loss) => {
  const violations = [first, second].map((more, id) => ({
    id,
    podName: 'a',
    containerName: 'app',
    executablePath: '/tmp/id',
    nodeName: 'node',
    action: 'protect',
    lastObservedTimestamp: '2026-01-01T00:00:00Z',
    ...more,
  }));
  const finding = findStatusLoss({ ...policy({}), status: { violationCount: 7, violations } }, version);
  expect(finding?.message).toEqual(loss && expect.stringMatching(loss));
});

it('warns that an older controller counts violations again if their cursors are packed', () => {
  const packed = { ...policy({}), status: { mergedFromPacked: 'AAAAAAA=' } };
  expect(findStatusLoss(packed, '0.2.0')?.message).toContain(
    'counts the violations of running containers again',
  );
  expect(findStatusLoss(packed, PRODUCT_VERSION)).toBeUndefined();
});
