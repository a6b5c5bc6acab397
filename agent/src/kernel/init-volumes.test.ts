import { expect, it } from 'vitest';
import { findInitMounts } from './init-volumes.ts';
import { parseMount } from './mount-info.ts';

const VOLUME = 'volumes/kubernetes.io~empty-dir/tools';
const TIMES = { spans: new Map([['tools', [{ fromMs: 1, untilMs: 2 }]]]), isCurrent: true };

it.each([
  [`/var/lib/kubelet/pods/uid/${VOLUME}`, true],
  [`/pods/uid/${VOLUME}/bin`, true],
  [`/uid/${VOLUME}`, true],
  [`/kubelet-pods/uid/${VOLUME}`, true],
  [`/other/${VOLUME}`, false],
  [`/uid/volumes/kubernetes.io~empty-dir/scratch/pods/uid/${VOLUME}`, false],
])('takes the mount of %s for the volume: %s', (root, isFound) => {
  const mount = parseMount(`7 1 8:1 ${root} /tools rw - ext4 /dev/sdb rw`);
  expect(findInitMounts([mount], 'uid', TIMES).has(7)).toBe(isFound);
});
