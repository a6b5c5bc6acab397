import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { declaredCalls } from './call-graph.ts';
import { hookCommands, learnedOrigin, programsOfCommand } from './hook-command.ts';

const exec = (...command: unknown[]) => ({ exec: { command } });

describe('hookCommands', () => {
  it('finds every exec probe and lifecycle hook, by container', () => {
    const spec = {
      initContainers: [{ name: 'sidecar', startupProbe: exec('/bin/up') }],
      containers: [
        {
          name: 'main',
          livenessProbe: exec('cat', '/tmp/healthy'),
          readinessProbe: { httpGet: { path: '/', port: 80 } },
          lifecycle: { postStart: exec('/bin/warm'), preStop: exec('/bin/sleep', '5') },
        },
        { name: 'plain' },
      ],
    };
    expect(hookCommands(spec)).toEqual(
      new Map([
        ['sidecar', ['/bin/up']],
        ['plain', []],
        ['main', ['cat', '/bin/warm', '/bin/sleep']],
      ]),
    );
  });

  it('never throws on arbitrary JSON', async () => {
    const container = fc.oneof(
      fc.jsonValue(),
      fc.record({ name: fc.jsonValue(), livenessProbe: fc.jsonValue(), lifecycle: fc.jsonValue() }),
      fc.record({ name: fc.constant('main'), livenessProbe: fc.record({ exec: fc.jsonValue() }) }),
    );
    const spec = fc.oneof(fc.jsonValue(), fc.record({ containers: fc.array(container) }));
    await fc.assert(fc.property(spec, (given) => hookCommands(given) instanceof Map));
  });
});

describe('learnedOrigin', () => {
  it.each([
    ['/bin/check', '/bin/check', 'probe'],
    ['/bin/cat', '/usr/bin/cat', 'probe'],
    ['cat', '/usr/bin/cat', 'probe'],
    ['cat', '/bin/busybox', 'probe'],
    ['sh', '/usr/bin/dash', 'probe'],
    ['/bin/sh', '/bin/busybox', 'probe'],
    ['python3', '/usr/bin/python3.12', 'probe'],
    ['cat', '/usr/bin/catfish', 'exec'],
    ['cat', '/usr/bin/id', 'exec'],
    ['/', '/usr/bin/1', 'exec'],
    ['bash', '/bin/dash', 'exec'],
  ])('of %j, run as %s, is %s', (command, path, origin) => {
    expect(learnedOrigin('exec', path as ExecutablePath, [command])).toBe(origin);
  });

  it('is unchanged for an exec that did not enter from outside', () => {
    for (const origin of ['entrypoint', 'unknown', 'snapshot'] as const) {
      expect(learnedOrigin(origin, '/bin/cat' as ExecutablePath, ['/bin/cat'])).toBe(origin);
    }
    expect(learnedOrigin('exec', '/bin/cat' as ExecutablePath, [])).toBe('exec');
  });
});

it.each([
  ['sleep 5; nginx -s quit', ['sleep', 'nginx']],
  ['exec pg_isready -U "a; b" >/dev/null 2>&1 || exit 1', ['pg_isready']],
  ['if [ -f /ready ]; then A=1 "/app/check" \\\n now | grep -q ok; fi # not this', ['/app/check', 'grep']],
  ['case $1 in a) test "$(hostname)" = b;; *) /app/check;; esac', ['hostname', '/app/check']],
  ['answer=$(redis-cli ping) && $HOME/check', ['redis-cli', '$HOME/check']],
])('finds the programs in the script %j', (script, programs) => {
  const containers = [{ name: 'app', lifecycle: { preStop: { exec: { command: ['sh', '-ec', script] } } } }];
  expect(hookCommands({ containers }).get('app')).toEqual(['sh', ...programs]);
});

describe('a hook that uses a wrapper', () => {
  const programsOf = (command: readonly unknown[]) =>
    hookCommands({ containers: [{ name: 'app', lifecycle: { preStop: exec(...command) } }] }).get('app');

  it.each([
    [['timeout', '5', 'pg_isready', '-U', 'app'], 'timeout pg_isready'],
    [['env', 'A=b', 'timeout', '-s', 'KILL', '5', 'sh', '-c', 'ls | wc'], 'env timeout sh ls wc'],
    [['sh', '-c', 'exec timeout 5 pg_isready || exit 1'], 'sh timeout pg_isready'],
    [['sh', '-c', `gosu app bash -c 'timeout 5 sh -c "ls | wc"'`], 'sh gosu bash timeout ls wc'],
    [['sh', '-c', 'timeout 5 $(which drain)'], 'sh timeout which'],
    [['runuser', '-u', 'app', '--', 'drain'], 'runuser drain'],
    [['runuser', 'app', '-c', 'drain'], 'runuser'],
    [['sudo', '-u', 'postgres', 'psql'], 'sudo psql'],
    [['sudo', '-iu', 'postgres', 'psql'], 'sudo'],
    [['chroot', '/host', 'systemctl', 'stop', 'x'], 'chroot'],
    [['timeout', 5, null], 'timeout'],
    [['pg_isready', '-t', '5', 'timeout'], 'pg_isready'],
  ])('%j names %s', (command, programs) => {
    expect(programsOf(command)?.join(' ')).toBe(programs);
  });

  it('is read only to a limited depth', () => {
    expect(programsOf([...Array<string>(10_000).fill('env'), 'ls'])).toEqual(['env']);
  });

  it('does not parse a script again for each shell around it', () => {
    let script = 'ls;'.repeat(100);
    for (let level = 0; level < 7; level++) script = `sh -c "\${a:-$(${script})}"`;
    const found = programsOfCommand(['sh', '-c', script]).filter((name) => name === 'ls');
    expect(found.length).toBeGreaterThanOrEqual(100);
    expect(found.length).toBeLessThanOrEqual(200);
  });

  it('implies a call from each program to the next', () => {
    const paths = ['/bin/timeout', '/bin/dash', '/bin/ls'] as ExecutablePath[];
    const handlers = { commands: [['timeout', '5', 'sh', '-c', 'ls']], resolved: [], started: [] };
    expect(declaredCalls(handlers, paths).map(({ caller, path }) => `${caller} ${path}`)).toEqual([
      'Runtime /bin/timeout',
      '/bin/timeout /bin/dash',
      '/bin/dash /bin/ls',
    ]);
  });
});
