import { describe, expect, it } from 'vitest';
import { API_VERSION, CLUSTER_POLICY_LABEL, CLUSTER_WORKLOAD_POLICY_PLURAL } from '../resources/api-names.ts';
import {
  clusterWorkloadPolicyObject,
  type ClusterWorkloadPolicy,
} from '../resources/cluster-workload-policy.ts';
import { workloadPolicyObject } from '../resources/plain-object.ts';
import { formatFieldError, type Parsed } from '../schema/field-error.ts';
import { admissionOf, readCrd } from '../testing/custom-resource.ts';
import { structuralProblems } from '../testing/structural-schema.ts';
import {
  editedNamespaces,
  readClusterPolicy,
  selectClusterPolicies,
  toPolicyCopy,
  toTrialPolicy,
  withTrialAdopted,
} from './cluster-policy.ts';

const NAME = 'kubernetes.io/metadata.name';
const IMAGES = { imageFiles: 'All', drift: 'Deny', denied: ['/usr/bin/apt*'] };
const schema = readCrd(CLUSTER_WORKLOAD_POLICY_PLURAL).crd.spec.versions[0].schema.openAPIV3Schema;
const admit = admissionOf(schema);

const objectOf = (spec: object, name = 'images') => ({
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name },
  spec: { mode: 'protect', executables: IMAGES, ...spec },
});

function valueOf<T>(parsed: Parsed<T>): T {
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('\n'));
  return parsed.value;
}

const policyOf = (spec: object, name?: string) => valueOf(readClusterPolicy(objectOf(spec, name)));
const managedSpec = (policy: ClusterWorkloadPolicy, namespace: string) =>
  workloadPolicyObject(toPolicyCopy(policy, namespace))['spec'];
const selecting = (key: string, operator: string, values?: string[]) => ({
  namespaceSelector: { matchExpressions: [{ key, operator, ...(values && { values }) }] },
});
const paths = (count: number, directory: string) =>
  Array.from({ length: count }, (_, index) => `${directory}/${index}`);

describe('the CRD and the validator', () => {
  it('the schema is structural and bounded', () => expect(structuralProblems(schema)).toEqual([]));

  it.each([
    [true, {}],
    [
      true,
      { priority: -1000, namespaceSelector: { matchLabels: { 'example.com/team': '', constructor: 'a' } } },
    ],
    [true, selecting('team', 'Exists')],
    [
      true,
      { exceptions: [{ namespace: 'a', container: 'b', reason: 'c', mode: 'monitor', executables: IMAGES }] },
    ],
    [false, { executables: undefined }],
    [false, { priority: 1001 }],
    [false, { namespaceSelector: { matchLabels: { 'a b': 'c' } } }],
    [false, { namespaceSelector: { matchLabels: { a: 'b,c' } } }],
    [false, { namespaceSelector: { team: 'a' } }],
    [false, selecting('team', 'In', [])],
    [false, selecting('team', 'Exists', ['a'])],
    [false, selecting('team', 'Gt', ['1'])],
    [true, { exceptions: [{ image: 'registry.example:5000/mesh/proxy', until: '2026-01-01T00:00:00Z' }] }],
    [true, { exceptions: [{ workload: { kind: 'CronJob', name: 'backup' } }] }],
    [false, { exceptions: [{ container: 'api' }] }],
    [true, { trial: { executables: { shells: 'Deny' }, exceptions: [{ namespace: 'a' }] } }],
    [false, { trial: {} }],
    [false, { exceptions: [{ image: 'proxy:1.2' }] }],
    [true, { exceptions: [{ workload: { kind: 'Rollout', name: 'web' } }] }],
    [false, { exceptions: [{ workload: { kind: 'rollouts.argoproj.io', name: 'web' } }] }],
    [false, { exceptions: [{ namespace: 'shop-*' }] }],
    [false, { exceptions: [{ namespace: 'a', executables: { allowed: ['ls'] } }] }],
  ])('agree on %s for %j', (isValid, spec) => {
    const object = objectOf(spec);
    expect([admit(object).length === 0, readClusterPolicy(object).ok]).toEqual([isValid, isValid]);
    if (isValid)
      expect(valueOf(readClusterPolicy(clusterWorkloadPolicyObject(policyOf(spec))))).toEqual(policyOf(spec));
  });

  it('rejects a trial that could not be adopted', () => {
    const trial = { executables: { denied: paths(600, '/b') } };
    expect(() => policyOf({ executables: { denied: paths(600, '/a') }, trial })).toThrow(/^spec.trial: /);
  });

  it('rejects exceptions that make a managed policy too large', () => {
    const exceptions = [{ namespace: 'shop', executables: { allowed: paths(600, '/b') } }];
    expect(() => policyOf({ executables: { allowed: paths(600, '/a') }, exceptions })).toThrow(
      /^spec.exceptions\[0\]: in the copy of the policy for namespace "shop", .*allowed: the list has 1200 entries/,
    );
  });
});

describe('selection', () => {
  const select = (policies: ClusterWorkloadPolicy[], name: string) =>
    selectClusterPolicies(policies, { name, labels: new Map([['team', 'a']]) }, ['cert-manager']).map(
      ({ metadata }) => metadata.name,
    );

  it.each([
    [{}, ['shop']],
    [{ namespaceSelector: { matchLabels: { team: 'a' } } }, ['shop']],
    [{ namespaceSelector: { matchLabels: { team: 'a', tier: '' } } }, []],
    [{ namespaceSelector: { matchLabels: { [NAME]: 'kube-system' } } }, ['kube-system']],
    [selecting(NAME, 'In', ['shop', 'cert-manager']), ['shop', 'cert-manager']],
    [selecting(NAME, 'NotIn', ['shop']), []],
    [selecting(NAME, 'Exists'), ['shop']],
    [selecting('tier', 'NotIn', ['a']), ['shop']],
    [selecting('team', 'DoesNotExist'), []],
  ])('%j selects %j', (spec, selected) => {
    const names = ['shop', 'kube-system', 'cert-manager'];
    expect(names.filter((name) => select([policyOf(spec)], name).length > 0)).toEqual(selected);
  });

  it('orders by priority, then by name', () => {
    const policies = [
      policyOf({ priority: -1 }, 'a'),
      policyOf({}, 'c'),
      policyOf({}, 'b'),
      policyOf({ priority: 1 }, 'd'),
    ];
    expect(select(policies, 'shop')).toEqual(['d', 'b', 'c', 'a']);
  });
});

describe('the managed policy', () => {
  const policy = policyOf({
    exceptions: [
      { namespace: 'billing', container: 'api', executables: { memoryFiles: 'Allow', allowed: ['/b'] } },
      { namespace: 'billing', executables: { allowed: ['/a'], denied: ['/bin/nc'] } },
      { namespace: 'lab', mode: 'monitor' },
      { namespace: 'lab', container: 'db', mode: 'protect' },
    ],
  });

  it('applies to all pods, and names its cluster policy', () => {
    expect(toPolicyCopy(policy, 'shop').metadata.labels.get(CLUSTER_POLICY_LABEL)).toBe('images');
    expect(managedSpec(policy, 'shop')).toEqual({
      mode: 'protect',
      binding: { autoBind: false, allPods: true },
      defaultRules: { executables: { allowed: [], ...IMAGES } },
      rulesByContainer: {},
    });
  });

  it("adds a container's exception to that of its namespace", () => {
    const shared = { ...IMAGES, denied: ['/bin/nc', '/usr/bin/apt*'] };
    expect(managedSpec(policy, 'billing')).toEqual({
      mode: 'protect',
      binding: { autoBind: false, allPods: true },
      defaultRules: { executables: { ...shared, allowed: ['/a'] } },
      rulesByContainer: { api: { executables: { ...shared, allowed: ['/a', '/b'], memoryFiles: 'Allow' } } },
    });
    expect(managedSpec(policy, 'lab')).toMatchObject({
      mode: 'monitor',
      rulesByContainer: { db: { mode: 'protect' } },
    });
  });

  it('keeps the exceptions that depend on the pod or on the time', () => {
    const [sidecar, opened] = [{ image: 'mesh/proxy' }, { mode: 'monitor', until: '2026-01-01T00:00:00Z' }];
    const narrow = policyOf({ exceptions: [sidecar, { ...opened, namespace: 'shop' }] });
    expect(managedSpec(narrow, 'shop')).toMatchObject({ mode: 'protect', exceptions: [sidecar, opened] });
    expect(managedSpec(narrow, 'lab')).toMatchObject({ exceptions: [sidecar] });
  });

  it("is not changed by the API server's defaults in an exception", () => {
    const exceptions = [{ namespace: 'shop', executables: { otherMountNamespaces: 'deny' } }];
    const unchecked = policyOf({ executables: { otherMountNamespaces: 'unchecked' }, exceptions });
    expect(managedSpec(unchecked, 'shop')).toEqual(managedSpec(unchecked, 'other'));
  });
});

describe('a trial', () => {
  const exceptions = [
    { namespace: 'shop', container: 'db', mode: 'protect', executables: { allowed: ['/a'] } },
  ];
  const ofTrial = [{ image: 'node', executables: { shellCallers: ['/usr/bin/node'] } }];
  const trial = { executables: { shells: 'Deny', denied: ['/bin/nc'] }, exceptions: ofTrial };
  const policy = policyOf({ exceptions, trial });

  it('leaves the enforced rules as they are', () => {
    expect(managedSpec(policy, 'shop')).toEqual(managedSpec(policyOf({ exceptions }), 'shop'));
    expect(toTrialPolicy(policyOf({ exceptions }), 'shop')).toBeUndefined();
  });

  it('reports exactly what will be denied after its adoption, and denies nothing', () => {
    const { spec } = toPolicyCopy(withTrialAdopted(policy), 'shop');
    const { mode: _mode, ...db } = spec.rulesByContainer.get('db') ?? {};
    expect(spec.defaultRules?.executables).toMatchObject({
      shells: 'Deny',
      denied: ['/usr/bin/apt*', '/bin/nc'],
    });
    expect(spec.exceptions).toMatchObject(ofTrial);
    expect(toTrialPolicy(policy, 'shop')?.spec).toEqual({
      ...spec,
      mode: 'monitor',
      binding: { ...spec.binding, trial: true },
      rulesByContainer: new Map([['db', db]]),
    });
  });
});

it('reviews only the namespaces whose rules an edit may have changed', () => {
  const policyWith = (exceptions: readonly object[], executables: object = { imageFiles: 'All' }) => {
    const spec = { mode: 'protect', executables, exceptions };
    const parsed = readClusterPolicy({
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'ClusterWorkloadPolicy',
      metadata: { name: 'a' },
      spec,
    });
    return parsed.ok ? parsed.value : expect.fail('the policy is invalid');
  };
  const [shop, bank] = [
    { namespace: 'shop', mode: 'monitor' },
    { namespace: 'bank', mode: 'monitor' },
  ];
  const stored = policyWith([shop, bank]);
  const edited = (...given: Parameters<typeof policyWith>) => [
    ...editedNamespaces(policyWith(...given), stored),
  ];
  expect(edited([shop, bank])).toEqual([]);
  expect(edited([shop, { ...bank, container: 'app' }])).toEqual(['bank']);
  expect(edited([bank])).toEqual(['shop']);
  expect(edited([shop, bank, { image: 'a', mode: 'monitor' }])).toEqual(['', 'shop', 'bank']);
  expect(edited([shop, bank], { allowed: ['/a'] })).toEqual(['', 'shop', 'bank']);
});
