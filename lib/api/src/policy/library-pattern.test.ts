import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ExecutablePath } from '../paths/executable-path.ts';
import { findLibraryEntries } from './library-pattern.ts';

const UUID = '123e4567-e89b-12d3-a456-426614174000';
const COMPILED = '/home/app/.pytensor/compiledir_Linux-6.12-cloud-amd64-x86_64-with-glibc2.41--3.13.5-64';

const entriesOf = (path: string, fileState: 'Created' | 'Volume' = 'Created') =>
  findLibraryEntries(path as ExecutablePath, { loadedAs: 'Library', fileState });

it.each([
  [`/tmp/snappy-1.1.10-${UUID}-libsnappyjava.so`, '/tmp/snappy-*-libsnappyjava.so', '/tmp/*.so'],
  [`/tmp/sqlite-3.45.1.0-${UUID}-libsqlitejdbc.so`, '/tmp/sqlite-*-libsqlitejdbc.so', '/tmp/*.so'],
  ['/tmp/libzstd-jni-1.5.6-1012345678901234567.so', '/tmp/libzstd-jni-*.so', '/tmp/*.so'],
  ['/tmp/liblz4-java-8812345678901234567.so', '/tmp/liblz4-java-*.so', '/tmp/*.so'],
  ['/tmp/probe-6.8.0-1021-azure.so', '/tmp/probe-*.so', '/tmp/*.so'],
  ['/tmp/module_c88d5_9s.so', '/tmp/module_*.so', '/tmp/*.so'],
  ['/tmp/libssl.so.3', '/tmp/libssl.so.*', '/tmp/*'],
  ['/data/libcodec-x86_64.so', '/data/libcodec-x86_64.so', '/data/*.so'],
  [`/tmp/${UUID}.so`, undefined, '/tmp/*.so'],
  [`/tmp/${UUID}/${UUID}.so`, undefined, '/tmp/*/*.so'],
  [`/tmp/${UUID}/lib.so`, '/tmp/*/lib.so', '/tmp/*/*.so'],
  ['/tmp/jna-3506402/jna8042173596168780042.tmp', '/tmp/jna-*/jna*.tmp', '/tmp/jna-*/**'],
  ['/tmp/_MEI00000001vDWYU2/libz.so.1', '/tmp/_MEI*/**', undefined],
  ['/tmp/_MEI00000001vDWYU2/_ssl.cpython-311-x86_64-linux-gnu.so', '/tmp/_MEI*/**', undefined],
  [`${COMPILED}/ext/lazy.so`, '/home/app/.pytensor/compiledir_Linux-*/ext/lazy.so', '/home/app/.pytensor/**'],
  [
    `${COMPILED}/tmpk3j_9x2a/m${'3fa9c01b'.repeat(8)}.so`,
    '/home/app/.pytensor/compiledir_Linux-*/**',
    '/home/app/.pytensor/**',
  ],
])('%s gets %s, or the directory %s', (path, own, directory) => {
  expect([entriesOf(path), entriesOf(path, 'Volume')]).toEqual([
    { own, directory },
    { own, directory },
  ]);
});

it('has no entries for a program, or for a library that the container cannot have written', () => {
  const path = '/tmp/a-1.2.so' as ExecutablePath;
  expect(findLibraryEntries(path, { fileState: 'Created' })).toBeUndefined();
  expect(
    findLibraryEntries(path, { loadedAs: 'Library', fileState: 'Volume', readOnlyVolume: true }),
  ).toBeUndefined();
});

it('never opens all below the root, a temporary directory or a home', async () => {
  const shared = ['', '/tmp', '/var/tmp', '/dev/shm', '/root', '/home/app', '/home/user-1'];
  const name = fc.constantFrom('a', 'a-1.2', UUID, `a-${UUID}`, `${UUID}.so`, 'a.so');
  await fc.assert(
    fc.property(
      fc.constantFrom(...shared),
      fc.array(name, { minLength: 1, maxLength: 4 }),
      (start, names) => {
        const { own = '', directory = '' } = entriesOf([start, ...names].join('/')) ?? {};
        for (const entry of [own, directory])
          expect(entry).not.toMatch(/^(?:|\/tmp|\/var\/tmp|\/dev\/shm|\/root|\/home\/[^/]+)(?:\/\*)?\/\*\*$/);
      },
    ),
  );
});
