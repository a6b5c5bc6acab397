import { expect, it } from 'vitest';
import type { ExecutablePath } from '../../paths/executable-path.ts';
import { policyWith } from '../../testing/rules-example.ts';
import { pathWarnings } from './path-warnings.ts';

function warningsOf(path: string): string[] {
  const executables = { allowed: [path as ExecutablePath], otherMountNamespaces: 'deny' } as const;
  return [...pathWarnings({ rulesByContainer: new Map([['app', { executables }]]) })];
}

it.each([
  ['/usr/bin/*', 'contains "*"'],
  ['/opt/{{ .Values.name }}/run', 'contains the unexpanded variable'],
  ['/opt/app-%VERSION%/run', 'contains the unexpanded variable %VERSION%'],
  ['/app/server --port=80', 'appears to contain arguments'],
  ['/opt/python /app/main.py', 'appears to contain arguments'],
  ['/usr/bin/redis-cli ping', 'appears to contain arguments'],
  ['/opt/cafe\u0301', 'has a decomposed character'],
  ['/usr/bin/ls ', 'ends with a space'],
])('warns about %j', (path, mistake) => {
  expect(warningsOf(path)).toEqual([expect.stringContaining(`container "app": ${path} ${mistake}`)]);
});

it.each(['/usr/bin/[', '/opt/a%C3%A9%20b', '/opt/My App/bin/run', '/opt/a - b/Plex Media Server'])(
  'accepts %j',
  (path) => {
    expect(warningsOf(path)).toEqual([]);
  },
);

it.each<[object, object, string[]]>([
  [
    {},
    { drift: 'Deny', denied: ['/usr/bin/dpkg'] },
    ['"app": the rules of this container replace defaultRules, so the container loses drift: Deny, denied;'],
  ],
  [{ executables: { drift: 'Allow' } }, { drift: 'Deny' }, []],
  [{ extendsDefault: true, executables: { denied: ['/usr/bin/apt*'] } }, { drift: 'Deny' }, []],
  [{ extendsDefault: true }, { denied: ['/usr/bin/dpkg'] }, ['"*": an attacker can copy a denied program']],
  [
    { extendsDefault: true, executables: { drift: 'Allow' } },
    { drift: 'Deny', denied: ['/a'] },
    ['"app": an attacker can copy a denied program'],
  ],
  [{ executables: { drift: 'Deny', denied: ['/usr/bin/wget'] } }, {}, ['a single command of busybox']],
])('warns about the entry %j under the default rules %j', (app, executables, expected) => {
  const { spec } = policyWith(app, { defaultRules: { executables } });
  expect([...pathWarnings(spec)]).toEqual(expected.map((text): unknown => expect.stringContaining(text)));
});
