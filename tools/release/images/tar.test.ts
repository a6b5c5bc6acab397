import { execFileSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { createTarArchive, type TarEntry, withParents } from './tar.ts';

const LONG = `${'d'.repeat(120)}/${'f'.repeat(90)}`;
const ENTRIES: readonly TarEntry[] = [
  { kind: 'directory', path: 'bin', mode: 0o755 },
  { kind: 'file', path: 'bin/a', mode: 0o4755, content: Buffer.from('x'.repeat(513)) },
  { kind: 'hardlink', path: 'bin/b', target: 'bin/a' },
  { kind: 'symlink', path: 'bin/c', target: '/bin/a' },
  { kind: 'file', path: LONG, mode: 0o644, content: Buffer.alloc(0) },
];

function list(archive: Buffer): string[] {
  return execFileSync('tar', ['--numeric-owner', '--utc', '-tvf', '-'], { input: archive, encoding: 'utf8' })
    .trimEnd()
    .split('\n')
    .map((line) => line.replaceAll(/ +/g, ' '));
}

it('is readable by tar, with root as owner and no timestamps', async () => {
  expect(list(await createTarArchive(ENTRIES))).toEqual([
    'drwxr-xr-x 0/0 0 1970-01-01 00:00 bin/',
    '-rwsr-xr-x 0/0 513 1970-01-01 00:00 bin/a',
    'hrwxrwxrwx 0/0 0 1970-01-01 00:00 bin/b link to bin/a',
    'lrwxrwxrwx 0/0 0 1970-01-01 00:00 bin/c -> /bin/a',
    `-rw-r--r-- 0/0 0 1970-01-01 00:00 ${LONG}`,
  ]);
});

it('is the same for the same entries', async () => {
  expect((await createTarArchive(ENTRIES)).equals(await createTarArchive(ENTRIES))).toBe(true);
});

it.each<TarEntry>([
  { kind: 'file', path: 'bin/a', mode: 0o644, content: Buffer.alloc(0) },
  { kind: 'directory', path: 'bin', mode: 0o755 },
  { kind: 'symlink', path: 'bin', target: 'usr/bin' },
])('refuses a $kind whose path it has already written', async (entry) => {
  await expect(createTarArchive([...ENTRIES, entry])).rejects.toThrow(
    `the path "${entry.path}" is listed twice`,
  );
});

it('holds names and link targets beyond the limits of ustar', async () => {
  const long = 'x'.repeat(101);
  const archive = await createTarArchive([{ kind: 'symlink', path: long, target: long }]);
  expect(list(archive)).toEqual([`lrwxrwxrwx 0/0 0 1970-01-01 00:00 ${long} -> ${long}`]);
});

it('adds each parent directory once before its entries, and keeps explicit modes', () => {
  const content = Buffer.alloc(0);
  const entries: readonly TarEntry[] = [
    { kind: 'file', path: 'a/b/c', mode: 0o644, content },
    { kind: 'directory', path: 'tmp', mode: 0o1777 },
    { kind: 'file', path: 'a/b/d', mode: 0o644, content },
    { kind: 'file', path: 'tmp/e', mode: 0o644, content },
  ];
  const complete = withParents(entries);
  expect(complete.map(({ path }) => path)).toEqual(['a', 'a/b', 'a/b/c', 'tmp', 'a/b/d', 'tmp/e']);
  expect(complete[3]).toBe(entries[1]);
});
