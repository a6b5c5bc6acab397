import { expect, it } from 'vitest';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import type { PolicyException } from '../../resources/policy-exception.ts';
import { policyWith } from '../../testing/rules-example.ts';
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
