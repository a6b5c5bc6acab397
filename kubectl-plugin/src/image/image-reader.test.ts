import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { chmodSync, readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync, zstdCompressSync } from 'node:zlib';
import { afterEach, describe, expect, it, vi } from 'vitest';
import {
  createImageLayer,
  createOciImage,
  type Layer,
  toLayer,
} from '../../../tools/release/images/oci-image.ts';
import { createTarArchive } from '../../../tools/release/images/tar.ts';
import { type ImageFiles, toTarEntries } from '../../../test/harness/images/image-files.ts';
import {
  createTestDirectory,
  EXAMPLE_IMAGE,
  PROGRAM,
  withImage,
  writeImage,
  writeTestFile,
} from '../testing/image-example.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { decompress } from './byte-stream.ts';
import { listExecutables } from './executables.ts';
import { resolvePath } from './file-tree.ts';
import { toImageReference } from './reference.ts';

const FILES = toTarEntries({ app: PROGRAM, data: randomBytes(300_000) });
const list = async (name: string, flags = {}) =>
  await withImage(name, ({ root }) => listExecutables(root), flags);
const toArchive = async (layer: Layer) =>
  (await createOciImage(EXAMPLE_IMAGE, { name: 'amd64' }, [layer], { path: '/' })).tar;

afterEach(() => vi.unstubAllEnvs());

describe('layers', () => {
  it.each<[string, ImageFiles[], string[]]>([
    [
      'a whiteout deletes a file or a tree',
      [
        { a: PROGRAM, b: PROGRAM, 'd/c': PROGRAM },
        { '.wh.a': '', '.wh.d': '' },
      ],
      ['/b'],
    ],
    ['a whiteout spares its own layer', [{ 'd/a': PROGRAM }, { 'd/b': PROGRAM, '.wh.d': '' }], ['/d/b']],
    [
      'an opaque directory hides only lower layers',
      [{ 'd/a': PROGRAM }, { 'd/b': PROGRAM, 'd/.wh..wh..opq': '' }, { 'd/c': PROGRAM }],
      ['/d/b', '/d/c'],
    ],
    [
      'a file replaces a directory, and the reverse',
      [
        { 'a/x': PROGRAM, b: PROGRAM },
        { a: PROGRAM, 'b/y': PROGRAM },
      ],
      ['/a', '/b/y'],
    ],
    [
      'a hard link outlives its target',
      [
        { a: PROGRAM, b: { hardlink: 'a' } },
        { c: { hardlink: './b' }, a: 'text' },
      ],
      ['/b', '/c'],
    ],
    [
      'a link of the same layer redirects a member',
      [{ bin: { symlink: 'usr/bin' }, 'bin/a': PROGRAM }],
      ['/usr/bin/a'],
    ],
    [
      'a directory hides a link of a lower layer',
      [{ bin: { symlink: 'usr/bin' } }, { 'bin/a': PROGRAM }],
      ['/bin/a'],
    ],
    [
      'names stay below the root, and are escaped',
      [{ '../../a': PROGRAM, './b\n': PROGRAM }],
      ['/a', String.raw`/b\x0a`],
    ],
    [
      'only programs and scripts count',
      [{ a: '#!/bin/sh', 'libc.so.6': PROGRAM, b: Buffer.from('data'), c: 'text' }, {}],
      ['/a'],
    ],
  ])('%s', async (_, layers, expected) => {
    expect(await list(await writeImage(layers))).toEqual(expected);
  });

  it('resolves links like the kernel', async () => {
    const files = {
      'v/1/bin/a': PROGRAM,
      now: { symlink: '../../v/1/bin' },
      'x/a': { symlink: '/now/../bin/a' },
      loop: { symlink: 'loop' },
    };
    await withImage(await writeImage([files]), ({ root }) => {
      expect(resolvePath(root, '/x/a')).toMatchObject({ path: '/v/1/bin/a', node: { format: 'program' } });
      expect(resolvePath(root, '/loop').node).toBeUndefined();
    });
  });

  it.each([1, 7, 1_000_000])('decompresses every zstd frame from chunks of %i bytes', async (size) => {
    const parts = [randomBytes(300), Buffer.alloc(0), Buffer.alloc(262_144), Buffer.from('end')];
    const skippable = Buffer.from('502a4d180100000000', 'hex');
    const packed = Buffer.concat(parts.flatMap((part) => [skippable, zstdCompressSync(part)]));
    const chunks = Array.from({ length: Math.ceil(packed.length / size) }, (_, at) =>
      packed.subarray(at * size, (at + 1) * size),
    );
    const unpacked = await buffer(decompress(Readable.from(chunks)[Symbol.asyncIterator]()));
    expect(unpacked.equals(Buffer.concat(parts))).toBe(true);
  });
});

describe('archives', async () => {
  const layer = await createImageLayer(FILES, 'gzip');
  const tar = await toArchive(layer);

  it('reads an OCI layout and a compressed archive', async () => {
    const cwd = createTestDirectory();
    execFileSync('tar', ['-x'], { cwd, input: tar });
    expect(await list(cwd)).toEqual(['/app']);
    expect(await list(writeTestFile('a.tgz', gzipSync(tar)))).toEqual(['/app']);
  });

  it("selects an image of Docker's format by name", async () => {
    const images = ['a:1', 'localhost/b:latest'].map((name) => ({
      RepoTags: [name],
      Config: 'c.json',
      Layers: ['2/layer.tar'],
    }));
    const files = {
      '1/layer.tar': await createTarArchive(FILES),
      '2/layer.tar': { symlink: '../1/layer.tar' },
      'c.json': JSON.stringify({
        os: 'linux',
        architecture: 'arm64',
        variant: 'v8',
        rootfs: { diff_ids: [layer.diffId] },
      }),
      'manifest.json': JSON.stringify(images),
    };
    const imageArchive = writeTestFile('saved.tar', await createTarArchive(toTarEntries(files)));
    expect(await list('docker.io/library/a:1', { imageArchive })).toEqual(['/app']);
    expect(await list('b', { imageArchive, platform: 'aarch64' })).toEqual(['/app']);
    await expect(list(imageArchive)).rejects.toThrow('has 2 images: a:1, localhost/b:latest');
    await expect(list('b', { imageArchive, platform: 'linux/amd64' })).rejects.toThrow(
      'not available for the platform linux/amd64',
    );
  });

  /** Replaces the PATH with one directory, in which the client of `engine` is this shell script. */
  function installEngine(engine: string, script: string): void {
    const client = writeTestFile(engine, `#!/bin/sh\n${script}\n`);
    chmodSync(client, 0o755);
    vi.stubEnv('PATH', dirname(client));
  }

  it('asks the client of a container engine', async () => {
    const saved = writeTestFile('web.tar', tar);
    installEngine(
      'podman',
      `[ "$4" = web ] && exec /bin/cat ${saved}; echo "Error: $4: image not known" >&2; exit 125`,
    );
    expect(await list('web', { imageSrc: 'docker,podman' })).toEqual(['/app']);
    await expect(list('other', { imageSrc: 'daemon' })).rejects.toMatchObject({
      message: 'image other: not found in the sources podman; the command docker is not installed',
      remedy: expect.stringContaining('check the name of the image') as string,
    });
  });

  const STOPPED = 'Cannot connect to the Docker daemon. Is the docker daemon running?';
  const ASK = 'make sure that "docker image ls" works';

  it.each([
    ['docker', `echo '${STOPPED}' >&2`, `docker could not be asked for the image: ${STOPPED}`, ASK],
    ['docker', ':', 'docker could not be asked for the image: exit code 1', ASK],
    ['podman', ':', 'the command docker is not installed', ASK],
    [
      'docker',
      'echo "Error: No such image: web" >&2',
      'not found in the sources docker',
      'check the name of the image',
    ],
  ])('names the cause if only %s is installed, and fails after %j', async (engine, script, cause, remedy) => {
    installEngine(engine, `${script}; exit 1`);
    await expect(list('web', { imageSrc: 'docker' })).rejects.toMatchObject({
      message: `image web: ${cause}`,
      remedy: `${remedy}, or choose other sources with --image-src`,
    });
  });

  it('warns of a stopped engine if the next source fails too', async () => {
    installEngine('docker', `echo '${STOPPED}' >&2; exit 1`);
    // The name is invalid, so no registry is contacted.
    const { stderr } = await createFakeCluster().run('generate image A:b:c --image-src pull');
    expect(stderr.match(/^warning: .*/gm)).toEqual([
      `warning: image A:b:c: docker could not be asked for the image: ${STOPPED}`,
    ]);
  });

  it.each<[string, Uint8Array]>([
    ['the archive is truncated', tar.subarray(0, 100_000)],
    ['is not a tar archive', readFileSync(import.meta.filename)],
    ['has neither index.json nor manifest.json', await createTarArchive(FILES)],
    ['layer 1 has the wrong digest', Buffer.from(tar).fill(7, tar.indexOf(layer.content) + 10, 5_000)],
    [
      'the content of layer 1 has the wrong digest',
      await toArchive({ ...layer, diffId: `sha256:${'0'.repeat(64)}` }),
    ],
    ['is not a sha256 or sha512 digest', await toArchive({ ...layer, diffId: '../../x' })],
    [
      'layer 1 cannot be unpacked: unexpected end',
      await toArchive({ ...layer, content: layer.content.subarray(0, 99_000) }),
    ],
    ['layer 1 cannot be unpacked: Invalid tar', await toArchive(toLayer(Buffer.alloc(900_000, 'x'), 'gzip'))],
    [
      '"/a" has no target',
      await toArchive(await createImageLayer(toTarEntries({ a: { hardlink: 'b' } }), 'none')),
    ],
  ])('reports that %s', async (message, content) => {
    await expect(list(writeTestFile('bad.tar', content))).rejects.toThrow(message);
  });
});

it.each<readonly [string, object | undefined]>([
  ['nginx', { registry: 'docker.io', repository: 'library/nginx', tag: 'latest' }],
  ['index.docker.io/a/b:1.0', { registry: 'docker.io', repository: 'a/b', tag: '1.0' }],
  [
    'localhost:5000/a:1@sha256:ab',
    { registry: 'localhost:5000', repository: 'a', tag: '1', digest: 'sha256:ab' },
  ],
  ...['', 'Nginx', 'a.b/../c', 'https://a.b/c', 'a:${TAG}', 'u@a.b/c'].map(
    (text) => [text, undefined] as const,
  ),
])('parses the reference %j', (text, expected) => {
  expect(toImageReference(text)).toEqual(expected);
});
