import { expect, it } from 'vitest';
import { handlerCommandsOf, specWithHooks } from './handler-commands.ts';

const exec = (...command: readonly unknown[]) => ({ exec: { command } });

it('expands references in probes and not in hooks', () => {
  const container = {
    env: [
      { name: 'PORT', value: '80' },
      { name: 'SECRET', valueFrom: {} },
    ],
    readinessProbe: exec('ping', '$(PORT)', '$$(PORT)', '$(SECRET)', '$(date)'),
    livenessProbe: { httpGet: {} },
    lifecycle: { preStop: exec('stop', '$(PORT)', 5) },
  };
  expect([...handlerCommandsOf(container)]).toEqual([
    ['readinessProbe', ['ping', '80', '$(PORT)', '', '$(date)']],
    ['preStop', ['stop', '$(PORT)', '5']],
  ]);
});

it('bounds the expansion', () => {
  const container = {
    env: [{ name: 'A', value: 'a'.repeat(100_000) }],
    startupProbe: exec('$(A)'.repeat(100_000)),
  };
  expect(handlerCommandsOf(container).get('startupProbe')?.join().length).toBeLessThan(600_000);
});

it.each([null, [], { env: 1, lifecycle: [], readinessProbe: { exec: { command: 'a' } } }])(
  'finds nothing in %j',
  (container) => {
    expect(handlerCommandsOf(container).size).toBe(0);
  },
);

it('gives each backup hook to the container that it names, or else to the first', () => {
  const annotations = {
    'pre.hook.backup.velero.io/command': '["/sbin/fsfreeze", "--freeze", "/data"]',
    'post.hook.backup.velero.io/command': '/bin/thaw',
    'post.hook.backup.velero.io/container': 'tools',
    'post.hook.restore.velero.io/command': '[broken',
    'post.hook.restore.velero.io/container': 'missing',
  };
  const containers = [
    { name: 'db', lifecycle: { preStop: { exec: { command: ['drain'] } } } },
    { name: 'tools' },
  ];
  const spec = specWithHooks({ metadata: { annotations }, spec: { containers } });
  expect(spec?.containers.map((each) => [...handlerCommandsOf(each).values()])).toEqual([
    [['drain'], ['/sbin/fsfreeze', '--freeze', '/data']],
    [['/bin/thaw']],
  ]);
});
