import { expect, it } from 'vitest';
import { mountOf } from './pod-volumes.ts';

const VOLUMES = [
  { name: 'scratch', emptyDir: {} },
  { name: 'image', image: { reference: 'tools' } },
  { name: 'host', hostPath: { path: '/srv' } },
  { name: 'host-tools', hostPath: { path: '/srv/tools' } },
];
const TOOLS = { name: 'scratch', mountPath: '/tools', readOnly: true };

function find(path: string, ...volumeMounts: object[]) {
  return mountOf({ volumes: VOLUMES, containers: [{ name: 'app', volumeMounts }] }, 'app', path);
}

it.each([
  ['/var/run/flow', '/run/flow/runner'],
  ['/run/flow', '/var/run/flow/runner'],
  ['/var/run', '/run/runner'],
  ['/bin/tool', '/usr/bin/tool'],
  ['/lib64/nvidia', '/usr/lib64/nvidia/libcuda.so'],
])('finds the mount at %s for %s', (mountPath, path) => {
  expect(find(path, { name: 'scratch', mountPath })?.path).toBe(mountPath);
});

it('finds the innermost mount, and none for a directory with a longer name', () => {
  expect(find('/tools/bin/a', TOOLS, { name: 'image', mountPath: '/tools/bin' })?.volume).toBe('image');
  expect(find('/tools-2/a', TOOLS)).toBeUndefined();
});

it.each<[string, object[], boolean]>([
  ['a read-only mount', [TOOLS], true],
  ['an image volume', [{ name: 'image', mountPath: '/tools' }], true],
  ['a writable mount', [{ ...TOOLS, readOnly: false }], false],
  ['a second, writable mount', [TOOLS, { name: 'scratch', mountPath: '/tmp', subPath: 'tmp' }], false],
  [
    'a writable sibling',
    [
      { ...TOOLS, subPath: 'a' },
      { name: 'scratch', mountPath: '/b', subPath: 'ab' },
    ],
    true,
  ],
  [
    'a writable parent on the host',
    [
      { ...TOOLS, name: 'host-tools' },
      { name: 'host', mountPath: '/host' },
    ],
    false,
  ],
])('decides whether a volume is read-only with %s', (_, mounts, isReadOnly) => {
  expect(find('/tools/run', ...mounts)?.isReadOnly).toBe(isReadOnly);
});
