import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import { POLICIES } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { checkRollback, fieldsAfter, findNewFields, type NewField } from './rollback-check.ts';
import { toPrintedFinding } from './printed-finding.ts';

const KIND = { kind: 'WorkloadPolicy', plural: 'workloadpolicies', since: '1.0.0' };
const policy = (spec: object) => ({ metadata: { namespace: 'shop', name: 'web' }, spec });

const toNeed = (version: string, field: string): string =>
  `The object needs ${version} for ${field}. Remove these settings before the rollback:`;

it('knows the last release and this version', () => {
  expect(fieldsAfter('v0.11.0')).toEqual(fieldsAfter('0.11.0'));
  expect(fieldsAfter(PRODUCT_VERSION)).toEqual([]);
});

it.each(['0.10.0', '0.1'])('refuses the version %s', (version) => {
  expect(() => fieldsAfter(version)).toThrow(`to version "${version}", expected one of 0.11.0, `);
});

it.each<[Omit<NewField, keyof typeof KIND>, object, string | undefined]>([
  [{ path: 'spec.level', default: 'low' }, { level: 'low' }, undefined],
  [{ path: 'spec.level', default: 'low' }, { level: 'high' }, toNeed('1.0.0', 'spec.level')],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'protect' }, undefined],
  [{ path: 'spec.mode', value: 'audit' }, { mode: 'audit' }, toNeed('1.0.0', 'spec.mode: audit')],
  [{ path: 'spec.rules[].when' }, { rules: [{}, { when: false }] }, toNeed('1.0.0', 'spec.rules.1.when')],
  [{ path: 'spec' }, {}, 'This kind of object needs 1.0.0 or later. Delete the object before the rollback:'],
])('finds %j in %j', (field, spec, message) => {
  expect(findNewFields(policy(spec), [{ ...KIND, ...field }])?.message).toBe(message);
});

it('names a policy whose exception uses a new field, and no other policy', async () => {
  const cluster = createFakeCluster();
  const spec = { mode: 'protect', defaultRules: { executables: { imageFiles: 'All' } } };
  const put = (name: string, more: object) =>
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: KIND.kind,
      metadata: { namespace: 'shop', name },
      spec: { ...spec, ...more },
    });
  put('pay', {});
  put('web', { exceptions: [{ image: 'example.org/web', mode: 'monitor' }] });
  expect(
    (await checkRollback(cluster.api.client, [{ ...KIND, path: 'spec.exceptions[].image' }])).map((each) =>
      toPrintedFinding(each),
    ),
  ).toMatchObject([
    {
      subject: 'WorkloadPolicy shop/web',
      message: toNeed('1.0.0', 'spec.exceptions.0.image'),
      repair: 'kubectl edit workloadpolicy web -n shop',
    },
  ]);
});
