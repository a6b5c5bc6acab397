import { expect, it } from 'vitest';
import { findSpecStarts } from './spec-starts.ts';

it.each([
  ['tini-static -- /data/run', ['/data/run']],
  ['setpriv --reuid 7 ionice -c 3 zsh -c /data/run', ['/data/run']],
  ['flock /data/lock /data/run', ['/data/run']],
  ['env -C /data serve', []],
  ['chroot /data /data/run', []],
])('"%s" starts %j from a volume', (line, paths) => {
  const [starts] = findSpecStarts({
    containers: [
      { name: 'app', command: line.split(' '), volumeMounts: [{ name: 'data', mountPath: '/data' }] },
    ],
    volumes: [{ name: 'data', emptyDir: {} }],
  });
  expect(starts?.fromVolumes.map(({ path }) => path)).toEqual(paths);
});
