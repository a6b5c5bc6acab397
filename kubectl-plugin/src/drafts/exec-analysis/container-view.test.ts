import { describe, expect, it } from 'vitest';
import { describeStarts, findExampleStarts } from '../../testing/container-starts.ts';

const lacks = (name: string): unknown => expect.stringContaining(`"${name}" is not an executable`);

describe('$(NAME)', () => {
  const env = {
    command: ['a'],
    env: [{ name: 'OWN', value: 'b' }],
    envFrom: [{ configMapRef: { name: 'scripts' } }],
  };
  const exec = (word: string) => ({ exec: { command: [word] } });

  it.each<[string, object, readonly unknown[]]>([
    ['a probe expands env', { readinessProbe: exec('$(OWN)') }, ['a b']],
    ['a probe does not expand envFrom', { readinessProbe: exec('$(TOOL)') }, ['a', lacks('$(TOOL)')]],
    ['a hook expands nothing', { lifecycle: { postStart: exec('$(OWN)') } }, ['a', lacks('$(OWN)')]],
    [
      'a Secret may define any name',
      { command: ['sh', '-c', 'b $(TOKEN) $(c)'], envFrom: [{ secretRef: { name: 'keys' } }] },
      ['b c dash'],
    ],
  ])('%s', async (_title, container, expected) => {
    expect(describeStarts(await findExampleStarts({ ...env, ...container }))).toEqual(expected);
  });
});

describe('a ConfigMap', () => {
  const configMaps = new Map([
    ['jobs', { data: { run: '#!/bin/sh\nb', bare: 'c' }, binaryData: { packed: btoa('#!/bin/sh\nc') } }],
  ]);
  const name = 'jobs';
  const items = (mode: number) => [{ key: 'run', path: 'run', mode }];
  const noBit = ['', 'entrypoint: "/j/run" has no execute bit'];

  it.each<[object, string, readonly unknown[]]>([
    [{ configMap: { name } }, '/j/run', noBit],
    [{ configMap: { name, defaultMode: 0o444 } }, '/j/run', noBit],
    [{ configMap: { name, defaultMode: 0o755, items: items(0o644) } }, '/j/run', noBit],
    [{ configMap: { name, items: items(0o500) } }, '/j/run', ['/j/run b']],
    [{ configMap: { name, defaultMode: 0o555 } }, '/j/packed', ['/j/packed c']],
    [{ configMap: { name, defaultMode: 0o555 } }, 'env /j/bare', ['/j/bare c dash? env']],
    [
      { configMap: { name, defaultMode: 0o555 } },
      '/j/bare',
      ['/j/bare c dash?', expect.stringContaining('no "#!"')],
    ],
    [{ configMap: { name } }, 'sh /j/run', ['b dash']],
    [
      { projected: { sources: [{ secret: {} }, { configMap: { name, items: items(0o700) } }] } },
      '/j/run',
      ['/j/run b'],
    ],
    [
      { projected: { sources: [{ secret: {} }] } },
      '/j/run',
      ['/j/run', expect.stringContaining('not in the manifests')],
    ],
  ])('%j with %s', async (volume, command, expected) => {
    const container = { command: command.split(' '), volumeMounts: [{ name, mountPath: '/j' }] };
    const found = await findExampleStarts(
      container,
      {},
      { configMaps, podSpec: { volumes: [{ name, ...volume }] } },
    );
    expect(describeStarts(found)).toEqual(expected);
  });
});
