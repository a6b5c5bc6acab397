import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { chmodSync, linkSync, mkdirSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { describe, expect, it } from 'vitest';
import { runCapped } from '../testing/capped-plugin.ts';
import { createTestDirectory, PROGRAM, withImage } from '../testing/image-example.ts';
import { listExecutables } from './executables.ts';
import { createScratchFile } from './scratch.ts';

const INDEX_TYPE = 'application/vnd.oci.image.index.v1+json';
const BLOCK = 512;

const list = async (name: string, flags = {}) =>
  await withImage(name, ({ root }) => listExecutables(root), flags);

/** An OCI layout, written blob by blob. */
function createLayout() {
  const path = createTestDirectory();
  mkdirSync(join(path, 'blobs/sha256'), { recursive: true });
  writeFileSync(join(path, 'oci-layout'), '{}');
  const blob = (content: Buffer | object, isStored = true) => {
    const bytes = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content));
    if (isStored) writeFileSync(join(path, 'blobs/sha256', hash('sha256', bytes)), bytes);
    return { digest: `sha256:${hash('sha256', bytes)}`, size: bytes.length };
  };
  return {
    blob,
    image: (
      tars: readonly Buffer[],
      architecture = 'amd64',
      stored: 'all' | 'manifest' | 'nothing' = 'all',
    ) => {
      const platform = { os: 'linux', architecture };
      const rootfs = { diff_ids: tars.map((tar) => blob(tar, false).digest) };
      const config = {
        ...blob({ ...platform, rootfs }),
        mediaType: 'application/vnd.oci.image.config.v1+json',
      };
      const layers = tars.map((tar) => blob(gzipSync(tar), stored === 'all'));
      return { ...blob({ schemaVersion: 2, config, layers }, stored !== 'nothing'), platform };
    },
    index: (manifests: readonly object[]) => ({ ...blob({ manifests }), mediaType: INDEX_TYPE }),
    finish: (...manifests: readonly object[]): string => {
      writeFileSync(join(path, 'index.json'), JSON.stringify({ manifests }));
      return path;
    },
  };
}

function imageOf(...tars: readonly Buffer[]): string {
  const layout = createLayout();
  return layout.finish(layout.image(tars));
}

/** A header and padded content, with any type and size. */
function member(
  name: string,
  flag: string,
  content: Buffer = Buffer.alloc(0),
  { size = content.length, link = '' } = {},
): Buffer {
  const block = Buffer.alloc(BLOCK);
  for (const [text, at] of [
    [name, 0],
    ['755', 100],
    [size.toString(8), 124],
    [' '.repeat(8), 148],
    [flag, 156],
    [link, 157],
  ] as const)
    block.write(text, at);
  block.write(block.reduce((sum, byte) => sum + byte, 0).toString(8), 148);
  return Buffer.concat([block, content, Buffer.alloc(-content.length & (BLOCK - 1))]);
}

const longName = (path: string): Buffer => member('@', 'L', Buffer.from(path));

describe('the tar forms of a layer', () => {
  const LONG = `${'d'.repeat(90)}/${'ü'.repeat(20)}`;

  it.each([
    'v7',
    'ustar',
    'gnu',
    'oldgnu',
    'gnu -S',
    'pax',
    ...['0.0', '0.1', '1.0'].map((each) => `pax --sparse-version=${each}`),
  ])("include GNU tar's %s", async (format) => {
    const cwd = createTestDirectory();
    const long = format === 'v7' ? 'd/short' : LONG;
    mkdirSync(join(cwd, long, '..'));
    // Many holes, so that the map needs several blocks.
    const region = Buffer.concat([PROGRAM, Buffer.alloc(8_192 - PROGRAM.length)]);
    writeFileSync(join(cwd, 'a'), Buffer.concat(Array.from({ length: 60 }, () => region)));
    truncateSync(join(cwd, 'a'), 4_000_000);
    writeFileSync(join(cwd, long), '#!/bin/sh\n');
    for (const name of ['a', long]) chmodSync(join(cwd, name), 0o755);
    linkSync(join(cwd, 'a'), join(cwd, 'b'));
    const isSparse = format.includes(' ');
    const flags = [...`--format=${format}`.split(' '), ...(isSparse ? ['--hole-detection=raw'] : [])];
    const tar = execFileSync('tar', ['-c', '--sort=name', ...flags, '.'], { cwd, maxBuffer: 1e7 });
    expect(tar.length < 1_000_000).toBe(isSparse);
    expect(await list(imageOf(tar))).toEqual(['/a', '/b', `/${long}`]);
  });

  it.each<[string, Buffer[], string[]]>([
    ['a last file without padding', [member('a', '0', PROGRAM).subarray(0, BLOCK + PROGRAM.length)], ['/a']],
    [
      'a hard link and a directory that state a size',
      [
        member('a', '0', PROGRAM),
        member('b', '1', undefined, { size: 64, link: 'a' }),
        member('d/', '\0', undefined, { size: 9 }),
        member('d/c', '0', PROGRAM),
      ],
      ['/a', '/b', '/d/c'],
    ],
    [
      'data after the closing blocks',
      [member('a', '0', PROGRAM), Buffer.alloc(2 * BLOCK), member('b', '0', PROGRAM)],
      ['/a'],
    ],
  ])('include %s', async (_, parts, expected) => {
    expect(await list(imageOf(Buffer.concat(parts)))).toEqual(expected);
  });

  it.each<[string, Buffer[]]>([
    ['unexpected end of data', [member('a', '0', PROGRAM).subarray(0, BLOCK + 10)]],
    ['unexpected end of data', [member('a', '0', PROGRAM).subarray(0, 100)]],
    ['Invalid tar header', [Buffer.alloc(BLOCK), member('a', '0')]],
    ['Invalid tar header', [member('x', 'x', Buffer.from('0 path=a\n')), member('a', '0')]],
    ['a tar header is larger than 1 MiB', [member('x', 'x', undefined, { size: 2 ** 30 })]],
  ])('exclude one with: %s', async (message, parts) => {
    await expect(list(imageOf(Buffer.concat(parts)))).rejects.toThrow(
      `layer 1 cannot be unpacked: ${message}`,
    );
  });
});

describe("an archive of containerd's image store", () => {
  const layer = (name: string) => [member(name, '0', PROGRAM)];
  const annotations = { 'io.containerd.image.name': 'docker.io/library/shop:1' };

  it.each(['nothing', 'manifest'] as const)('offers no platform of which it stores %s', async (stored) => {
    const { image, index, finish } = createLayout();
    const path = finish({
      ...index([image(layer('amd'), 'amd64', stored), image(layer('arm'), 'arm64')]),
      annotations,
    });
    expect(await list(path)).toEqual(['/arm']);
    await expect(list(path, { platform: 'linux/amd64' })).rejects.toMatchObject({
      remedy: 'available for --platform: linux/arm64',
    });
  });

  it('offers the platforms beside a nested index that it does not store', async () => {
    const { blob, image, index, finish } = createLayout();
    const missing = { ...blob({ manifests: [] }, false), mediaType: INDEX_TYPE };
    expect(await list(finish({ ...index([missing, image(layer('a'))]), annotations }))).toEqual(['/a']);
    await expect(list(finish(index([missing])))).rejects.toThrow(missing.digest.slice(7));
  });

  it('counts no signature or attestation as an image', async () => {
    const { blob, image, finish } = createLayout();
    const shop = {
      ...image(layer('a')),
      annotations,
      artifactType: 'application/vnd.oci.image.config.v1+json',
    };
    const attestation = { ...blob({ a: 1 }), annotations: { 'io.containerd.manifest.subject': shop.digest } };
    const signature = { ...blob({ b: 1 }), artifactType: 'application/vnd.dev.sigstore.bundle.v0.3+json' };
    expect(await list(finish(shop, attestation, signature))).toEqual(['/a']);
  });
});

describe('limits', { timeout: 120_000 }, () => {
  const deep = 'd/'.repeat(2_000);
  const times = <T>(length: number, make: (index: number) => T): T[] =>
    Array.from({ length }, (_, index) => make(index));

  it.each<[string, () => string]>([
    [
      'its layers have more than 500000 directories',
      // Each layer alone is within the limit.
      () =>
        imageOf(
          ...times(15, (layer) =>
            Buffer.concat(times(200, (n) => [longName(`${layer}-${n}/${deep}f`), member('f', '0')]).flat()),
          ),
        ),
    ],
    [
      'its indexes have more than 256 entries',
      () => {
        const { image, index, finish } = createLayout();
        const nest = (inner: object) => index(times(200, () => inner));
        return finish(nest(nest(nest(image([])))));
      },
    ],
  ])('are reached in bounded memory and time: %s', async (message, write) => {
    const path = write();
    expect(await runCapped(['generate', 'image', path], { memoryMib: 500, cpuSeconds: 30 })).toEqual({
      code: 1,
      output: `error: image ${path}: ${message}\n`,
    });
  });

  it('include the number of layers, and the depth that links lead to', async () => {
    await expect(list(imageOf(...times(501, () => Buffer.alloc(0))))).rejects.toThrow('more than 500 layers');
    const parts = [
      member('@', 'K', Buffer.from(deep)),
      member('l', '2'),
      longName(`l/${deep}f`),
      member('f', '0'),
    ];
    await expect(list(imageOf(Buffer.concat(parts)))).rejects.toThrow('more than 2048 levels deep');
  });

  it('include the temporary file', () => {
    using scratch = createScratchFile(2 ** -20);
    scratch.append(Buffer.alloc(1_024));
    expect(() => scratch.append(Buffer.alloc(1))).toThrow('the temporary file exceeds the limit');
  });
});
