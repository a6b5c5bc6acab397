import { describe, expect, it } from 'vitest';
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { parsePolicyTest, runPolicyTest } from './policy-test.ts';
import { parseWorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';

const document = (more: object = {}) => ({
  apiVersion: API_VERSION,
  kind: 'PolicyTest',
  metadata: { name: 'web' },
  policy: 'web.yaml',
  execs: [
    { container: 'app', path: '/usr/bin/ls', expect: 'allow' },
    { container: 'app', path: '/usr/bin/ps', expect: 'deny' },
  ],
  ...more,
});

function run(more: object = {}, spec: object = {}) {
  const test = parsePolicyTest(document(more));
  const policy = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: {
      mode: 'monitor',
      rulesByContainer: {
        app: { executables: { allowed: ['/usr/bin/ls'], otherMountNamespaces: 'unchecked' } },
      },
      ...spec,
    },
  });
  if (!test.ok || !policy.ok) throw new Error(JSON.stringify([test, policy]));
  return runPolicyTest(test.value, { kind: 'namespaced', spec: policy.value.spec }, 0);
}

describe('runPolicyTest', () => {
  it('passes if the decisions match the expectations', () => {
    expect(run()).toEqual([
      { title: 'app: /usr/bin/ls is allowed' },
      { title: 'app: /usr/bin/ps is denied' },
    ]);
  });

  it.each([
    [{}, { loadedAs: 'Library', sharedMapping: true }, undefined],
    [{ denied: ['/usr/bin/apt*'] }, { loadedAs: 'Library', sharedMapping: true }, undefined],
    [{ memoryFiles: 'Allow' }, { loadedAs: 'Library' }, undefined],
    [{ memoryFiles: 'Deny' }, { loadedAs: 'Library', sharedMapping: true }, 'Memfd'],
    [{}, { loadedAs: 'Library' }, 'Memfd'],
    [{ memoryFiles: 'Allow' }, {}, 'Memfd'],
  ])('decides a memory file under %j with %j', (settings, facts, reason) => {
    const executables = { imageFiles: 'All', drift: 'Deny', ...settings };
    const execs = [{ container: 'app', path: '/memfd:doublemapper', expect: 'allow', ...facts }];
    const failures = run({ execs }, { rulesByContainer: { app: { executables } } }).map(
      ({ failure }) => failure,
    );
    expect(failures).toEqual([reason && `execs[0]: the exec is a violation (${reason})`]);
  });

  it('decides denied, read-only volumes and entries that extend the default rules', () => {
    const spec = {
      defaultRules: { executables: { imageFiles: 'All', denied: ['/usr/bin/apt*'] } },
      rulesByContainer: { app: { extendsDefault: true, executables: { readOnlyVolumes: 'Allow' } } },
    };
    const execs = [
      { container: 'app', path: '/usr/bin/apt-get', expect: 'deny' },
      { container: 'app', path: '/tools/run', readOnlyVolume: true, expect: 'allow' },
      { container: 'side', path: '/tools/run', readOnlyVolume: true, expect: 'deny' },
    ];
    expect(run({ execs }, spec)).toEqual([
      { title: 'app: /usr/bin/apt-get is denied' },
      { title: 'app: /tools/run (Volume, read-only) is allowed' },
      { title: 'side: /tools/run (Volume, read-only) is denied' },
    ]);
  });

  it.each<[string, object, object, string]>([
    ['an allowed one', { container: 'app', path: '/usr/bin/ls', expect: 'deny' }, {}, 'is on the allow-list'],
    ['a denied one', { container: 'app', path: '/x', expect: 'allow' }, {}, 'violation (Unlisted)'],
    [
      'an unlisted container',
      { container: 'x', path: '/x', expect: 'deny' },
      {},
      'does not name container x',
    ],
    [
      'an unlisted container that may start nothing',
      { container: 'x', path: '/x', expect: 'allow' },
      { unlistedContainers: 'deny' },
      'UnlistedContainer',
    ],
    [
      'another mount namespace',
      { container: 'app', path: '/x', expect: 'deny', mountNamespace: 'other' },
      {},
      'unchecked',
    ],
  ])('explains the failed expectation %s', (_, exec, spec, failure) => {
    expect(run({ execs: [exec] }, spec)[0]?.failure).toContain(failure);
  });

  it('finds files of volumes whatever the date of their directory', () => {
    const dated = (day: number, file: string) => `/hooks/..2026_03_0${day}_08_00_00.${day}/${file}`;
    const allowed = [dated(1, 'pre/start.sh'), '/hooks/stop.sh'];
    const expected = (path: string, expect: string) => ({ container: 'app', path, expect });
    const execs = [
      expected(dated(1, 'pre/start.sh'), 'allow'),
      expected(dated(2, 'pre/start.sh'), 'allow'),
      expected('/hooks/pre/start.sh', 'allow'),
      expected(dated(2, 'stop.sh'), 'allow'),
      expected('/hooks/stop.sh', 'allow'),
      expected(dated(1, 'start.sh'), 'deny'),
      expected('/hooks/start.sh', 'deny'),
      expected('/hooks/..data/stop.sh', 'deny'),
    ];
    const cases = run({ execs }, { rulesByContainer: { app: { executables: { allowed } } } });
    expect(cases.filter(({ failure }) => failure !== undefined)).toEqual([]);
    expect(cases).toHaveLength(execs.length);
  });

  it('checks the mode if expectMode is set', () => {
    expect(run({ expectMode: 'monitor', execs: [] })).toEqual([{ title: 'the mode is monitor' }]);
    expect(run({ expectMode: 'protect', execs: [] })[0]?.failure).toBe('the mode is monitor');
  });
});

describe('parsePolicyTest', () => {
  it.each<[string, object, string]>([
    ['an unknown answer', { execs: [{ container: 'a', path: '/x', expect: 'maybe' }] }, 'execs[0].expect'],
    ['a relative path', { execs: [{ container: 'a', path: 'x', expect: 'deny' }] }, 'execs[0].path'],
    ['a missing policy', { policy: undefined }, 'policy'],
    ['a misspelt field', { exec: [] }, 'exec'],
  ])('rejects %s by its field', (_, more, field) => {
    const parsed = parsePolicyTest(document(more));
    expect(!parsed.ok && parsed.errors.map(({ path }) => path)).toEqual([field]);
  });
});
