import { expect, it } from 'vitest';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { API_VERSION } from '../../resources/api-names.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { policyWith } from '../../testing/rules-example.ts';
import { readClusterPolicy } from '../cluster-policy.ts';
import { isEndAnnounced } from './exception-ends.ts';

const allowing = (...paths: string[]) => ({ executables: { allowed: paths as ExecutablePath[] } });
const until = '2026-05-20T12:00:00Z';
const LATER = '2026-06-20T12:00:00Z';
const SHELL: PolicyException = { until, ...allowing('/bin/sh') };
const WEB = { kind: 'Deployment', name: 'web' } as const;

it.each<[string, boolean, PolicyException, ...PolicyException[]]>([
  ['an exception from a manifest', true, SHELL],
  ['an exception for a week', true, { ...SHELL, since: '2026-05-13T12:00:00Z' }],
  ['an exception for an hour', false, { ...SHELL, since: '2026-05-20T11:00:00Z' }],
  ['an opening', false, { until, mode: 'monitor' }],
  ['a renewed exception', false, SHELL, { ...SHELL, until: LATER }],
  ['an exception within a lasting one', false, { ...SHELL, workload: WEB }, allowing('/bin/sh')],
  ['an exception that is renewed for one workload', true, SHELL, { ...SHELL, until: LATER, workload: WEB }],
  [
    'a partly renewed exception',
    true,
    { until, ...allowing('/bin/sh', '/bin/id') },
    { ...SHELL, until: LATER },
  ],
  ['an exception for what the policy allows', false, { until, ...allowing('/app') }],
  ['an exception for a container that is not restricted', false, { ...SHELL, container: 'unlisted' }],
])('the end of %s is announced: %s', (_, expected, exception, ...others) => {
  const { spec } = policyWith({ executables: { allowed: ['/app'] } });
  expect(isEndAnnounced(exception, { ...spec, exceptions: [exception, ...others] })).toBe(expected);
});

const STRICT: PolicyException = { executables: { drift: 'Deny' } };
const LENIENT: PolicyException = { until, executables: { drift: 'Allow' } };
const WATCHED: PolicyException = { until, mode: 'monitor', ...allowing('/app') };

it.each<[string, boolean, PolicyException, ...PolicyException[]]>([
  ['a stricter one', true, LENIENT, STRICT],
  ['a stricter one for one workload', true, LENIENT, { ...STRICT, workload: WEB }],
  ['protect mode for one workload', true, WATCHED, { mode: 'protect', workload: WEB }],
  ['a stricter one, and is renewed', false, LENIENT, STRICT, { ...LENIENT, until: LATER }],
  [
    'a stricter one, and is renewed in part',
    true,
    LENIENT,
    STRICT,
    { ...LENIENT, until: LATER, workload: WEB },
  ],
  ['a stricter one that ends first', false, { ...LENIENT, until: LATER }, { ...STRICT, until }],
  [
    'nothing in its workload',
    false,
    { ...LENIENT, workload: WEB },
    { ...STRICT, workload: { ...WEB, name: 'db' } },
  ],
])('the end of an exception that overrides %s is announced: %s', (_, expected, exception, ...others) => {
  const { spec } = policyWith({ executables: { allowed: ['/app'], drift: 'Allow' } }, { mode: 'monitor' });
  expect(isEndAnnounced(exception, { ...spec, exceptions: [...others, exception] })).toBe(expected);
});

it('knows that a cluster policy applies an exception for a container after one for the whole namespace', () => {
  const exceptions = [{ ...STRICT, container: 'app' }, { executables: { drift: 'Allow' } }, LENIENT];
  const parsed = readClusterPolicy({
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'all' },
    spec: {
      mode: 'protect',
      executables: { imageFiles: 'All' },
      exceptions: exceptions.map((each) => ({ ...each, namespace: 'shop' })),
    },
  });
  if (!parsed.ok) expect.fail(JSON.stringify(parsed.errors));
  expect(isEndAnnounced({ ...LENIENT, namespace: 'shop' }, parsed.value.spec)).toBe(true);
});
