import { describe, expect, it } from 'vitest';
import { WRITABLE_MOUNTS_MAX } from './gen/abi.ts';
import { findWritableMounts, readWritableMounts } from './writable-mounts.ts';

const VOLUMES = '/var/lib/kubelet/pods/1234/volumes';
const RUNTIME = [
  '500 400 0:50 / / rw,relatime - overlay overlay rw,lowerdir=/a,upperdir=/b,workdir=/c',
  '501 500 0:51 / /proc rw,nosuid,nodev,noexec - proc proc rw',
  '502 500 0:52 / /dev rw,nosuid - tmpfs tmpfs rw',
  '503 501 0:51 /sys /proc/sys ro,relatime - proc proc rw',
  '504 501 0:52 /null /proc/kcore ro,nosuid - tmpfs tmpfs rw',
  '505 500 254:0 /var/lib/kubelet/pods/1234/etc-hosts /etc/hosts rw,relatime - ext4 /dev/vda rw',
];

function volume(id: number, source: string, options: string, device = '254:0'): string {
  return `${id} 500 ${device} ${source} /mnt/${id} ${options},relatime master:1 - ext4 /dev/vda rw`;
}

function find(...volumes: readonly string[]): readonly number[] | undefined {
  return findWritableMounts(`${[...RUNTIME, ...volumes].join('\n')}\n`);
}

describe('read-only mounts that a container can write', () => {
  it.each([
    ['the same directory', `${VOLUMES}/tools`, [600]],
    ['a directory above it', VOLUMES, [600]],
    ['the whole file system', '/', [600]],
    ['a subPath of it', `${VOLUMES}/tools/bin`, [600]],
    ['a directory whose name begins alike', `${VOLUMES}/tools-cache`, []],
    ['another volume', `${VOLUMES}/data`, []],
  ])('with a writable mount of %s', (_, source, expected) => {
    expect(find(volume(600, `${VOLUMES}/tools`, 'ro'), volume(601, source, 'rw'))).toEqual(expected);
  });

  it('compares only mounts of one file system', () => {
    expect(find(volume(600, '/', 'ro', '0:60'), volume(601, '/', 'rw', '0:61'))).toEqual([]);
  });

  it('includes a mount of the host, which holds the writable /etc/hosts', () => {
    expect(find(volume(600, '/', 'ro'), volume(601, '/', 'ro,noexec'))).toEqual([600]);
  });

  it('are unknown if there are more than the kernel holds', () => {
    const shared = (count: number): string[] =>
      Array.from({ length: count }, (_, index) => volume(600 + index, '/', 'ro'));
    expect(find(...shared(WRITABLE_MOUNTS_MAX))).toHaveLength(WRITABLE_MOUNTS_MAX);
    expect(find(...shared(WRITABLE_MOUNTS_MAX + 1))).toBeUndefined();
  });

  it.each([
    ['a directory of the image', volume(600, `${VOLUMES}/tools`, 'ro')],
    ['a volume', `600 500 254:0 ${VOLUMES}/tools / ro - ext4 /dev/vda rw`],
    ['an empty directory', ''],
  ])('are unknown after a chroot into %s', (_, mountInfo) => {
    expect(findWritableMounts(mountInfo)).toBeUndefined();
  });

  it('are unknown for a process that has ended', () => {
    expect(readWritableMounts(2 ** 22 + 1)).toBeUndefined();
  });
});
