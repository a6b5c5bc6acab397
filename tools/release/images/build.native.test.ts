// containerd, which runs the images in the other suites of CI, accepts layers that other image stores refuse. These
// tests therefore give the images to containers-storage, the store of Podman and CRI-O, which needs no daemon.
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { hostArchitecture } from '../../host/architecture.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { type BuiltImage, buildImages } from './build.ts';
import { IMAGE_PROGRAMS } from './programs.ts';

const SKOPEO = ['skopeo', '--insecure-policy'] as const;

let directory: string;
let images: readonly BuiltImage[];
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-images-'));
  images = await buildImages(IMAGE_PROGRAMS, {
    architecture: hostArchitecture(),
    repository: 'localhost/runtime-enforcer',
    directory,
  });
});
afterAll(async () => await rm(directory, { recursive: true }));

function imageNamed(name: string): BuiltImage {
  return images.find((image) => image.name === name) ?? expect.fail(`no image ${name} was built`);
}

describe.each(IMAGE_PROGRAMS.map(({ program }) => program.name))('the image of the %s', (name) => {
  it('repeats no path within a layer', async () => {
    const { tarPath, digest } = imageNamed(name);
    const layout = join(directory, name);
    await mkdir(layout);
    await runHostCommand(['tar', '-xf', tarPath, '-C', layout]);
    const blob = (id: string): string => join(layout, 'blobs', id.replace(':', '/'));
    const { layers } = JSON.parse(await readFile(blob(digest), 'utf8')) as { layers: { digest: string }[] };
    expect(layers).toHaveLength(3);
    for (const layer of layers) {
      const listing = await runHostCommand(['tar', '-tf', blob(layer.digest)]);
      const paths = listing.split('\n').map((path) => path.replace(/\/$/, ''));
      expect(paths.filter((path, index) => paths.indexOf(path) !== index)).toEqual([]);
    }
  });

  // `docker-archive` reads the archive as Docker's classic image store and Trivy do.
  it.each(['oci-archive', 'docker-archive'])('is copied from %s into containers-storage', async (format) => {
    const { tarPath, ref } = imageNamed(name);
    const store = join(directory, format);
    const stored = `containers-storage:[vfs@${store}/root+${store}/run]${ref}`;
    await runHostCommand([...SKOPEO, 'copy', `${format}:${tarPath}`, stored]);
    expect(JSON.parse(await runHostCommand([...SKOPEO, 'inspect', stored]))).toMatchObject({
      Architecture: hostArchitecture().name,
      Labels: { 'org.opencontainers.image.title': `runtime-enforcer-${name}` },
    });
  });
});
