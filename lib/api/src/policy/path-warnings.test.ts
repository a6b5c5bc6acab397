import { expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { pathWarnings } from './path-warnings.ts';

function warningsOf(path: string): string[] {
  const executables = { allowed: [path as ExecutablePath], otherMountNamespaces: 'deny' } as const;
  return [...pathWarnings({ rulesByContainer: new Map([['app', { executables }]]) })];
}

it.each([
  ['/usr/bin/*', 'contains "*"'],
  ['/opt/{{ .Values.name }}/run', 'contains the unexpanded variable'],
  ['/app/server --port=80', 'appears to contain arguments'],
  ['/opt/python /app/main.py', 'appears to contain arguments'],
  ['/usr/bin/redis-cli ping', 'appears to contain arguments'],
  ['/usr/bin/ls ', 'ends with a space'],
])('warns about %j', (path, mistake) => {
  expect(warningsOf(path)).toEqual([expect.stringContaining(`container "app": ${path} ${mistake}`)]);
});

it.each(['/usr/bin/[', '/opt/My App/bin/run', '/opt/a - b/Plex Media Server'])('accepts %j', (path) => {
  expect(warningsOf(path)).toEqual([]);
});
