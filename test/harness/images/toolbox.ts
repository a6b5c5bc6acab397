import type { TarEntry } from '../../../tools/release/images/tar.ts';

/** The directory of the guest programs in the toolbox image. */
export const TEST_PROGRAMS = '/opt/test';

/** A script whose interpreter is the image's shell; it prints `greeted`. */
export const SCRIPT = '/usr/local/bin/greet';

/** A symbolic link to /usr/bin/ls. It has the same name, because busybox selects the applet by name. */
export const SYMLINK = '/usr/local/bin/ls';

/**
 * Applets are hard links, because the kernel would resolve symbolic links to one path. Tests call them by absolute
 * path: otherwise busybox's shell runs them without an exec.
 */
const APPLETS: Readonly<Record<string, readonly string[]>> = {
  bin: ['sh'],
  'usr/bin': [
    'awk',
    'cat',
    'chmod',
    'chroot',
    'cp',
    'date',
    'dd',
    'env',
    'find',
    'grep',
    'head',
    'id',
    'kill',
    'ln',
    'ls',
    'mkdir',
    'mv',
    'nsenter',
    'printf',
    'ps',
    'readlink',
    'rm',
    'rmdir',
    'sleep',
    'stat',
    'tail',
    'touch',
    'true',
    'uname',
    'unshare',
    'wc',
    'whoami',
    'xargs',
  ],
  'usr/sbin': ['chroot'],
};

const DIRECTORIES = [
  'bin',
  'dev',
  'etc',
  'home',
  'home/tenant',
  'opt',
  'opt/test',
  'proc',
  'root',
  'run',
  'sys',
  'usr',
  'usr/bin',
  'usr/local',
  'usr/local/bin',
  'usr/sbin',
  'var',
];

/** The toolbox image: busybox with its applets, the guest programs, and an unprivileged user. */
export function createToolboxLayer(
  busybox: Uint8Array,
  programs: ReadonlyMap<string, Uint8Array>,
): readonly TarEntry[] {
  const file = (path: string, mode: number, content: Uint8Array | string): TarEntry => ({
    kind: 'file',
    path,
    mode,
    content: typeof content === 'string' ? Buffer.from(content) : content,
  });
  return [
    ...DIRECTORIES.map((path): TarEntry => ({ kind: 'directory', path, mode: 0o755 })),
    { kind: 'directory', path: 'tmp', mode: 0o1777 },
    file(
      'etc/passwd',
      0o644,
      'root:x:0:0:root:/root:/bin/sh\ntenant:x:1000:1000:tenant:/home/tenant:/bin/sh\n',
    ),
    file('etc/group', 0o644, 'root:x:0:\ntenant:x:1000:\n'),
    file('bin/busybox', 0o755, busybox),
    ...Object.entries(APPLETS).flatMap(([directory, names]) =>
      names.map((name): TarEntry => ({
        kind: 'hardlink',
        path: `${directory}/${name}`,
        target: 'bin/busybox',
      })),
    ),
    file(SCRIPT.slice(1), 0o755, '#!/bin/sh\necho greeted\n'),
    { kind: 'symlink', path: SYMLINK.slice(1), target: '/usr/bin/ls' },
    ...[...programs].map(([name, content]) => file(`${TEST_PROGRAMS.slice(1)}/${name}`, 0o755, content)),
  ];
}
