import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { ARCHITECTURES } from '../../host/architecture.ts';
import { withTemporaryDirectory } from '../../host/clean-up.ts';
import { runHostCommand } from '../../host/host-command.ts';
import { printProgress } from '../../host/progress.ts';
import type { RegistryPath } from '../registry.ts';
import { buildImages, type BuiltImage } from './build.ts';
import { blobPath, createIndex, type Descriptor } from './oci-image.ts';
import type { ImageProgram } from './programs.ts';

export interface PushedImage {
  /** The name of the program, such as `agent`, which is also the key of its values in the chart. */
  readonly name: string;
  /** The image's repository, including the registry's host. */
  readonly repository: string;
  /** The digest of the image index, which covers all architectures. */
  readonly digest: string;
}

export interface PushOptions {
  readonly registry: RegistryPath;
  /** The path of the temporary file with the registry's credentials, which `withRegistryLogin` writes. */
  readonly loginFile: string;
  /** The directory to which the image archives and their bills of materials are written. */
  readonly directory: string;
}

/**
 * Builds the images for all architectures, and pushes one multi-architecture image for each program, tagged with the
 * version. Call `checkPush` first, so that a missing permission shows before the long build.
 */
export async function pushImages(
  programs: readonly ImageProgram[],
  options: PushOptions,
): Promise<readonly PushedImage[]> {
  const { registry, directory } = options;
  const built: BuiltImage[] = [];
  for (const architecture of ARCHITECTURES) {
    built.push(...(await buildImages(programs, { architecture, repository: registry.prefix, directory })));
  }
  const pushed: PushedImage[] = [];
  for (const [name, images] of Map.groupBy(built, (image) => image.name)) {
    const repository = `${registry.prefix}/${name}`;
    printProgress(`pushing ${repository}:${PRODUCT_VERSION}`);
    pushed.push({ name, repository, digest: await pushIndex(repository, images, options) });
  }
  return pushed;
}

async function pushIndex(
  repository: string,
  images: readonly BuiltImage[],
  { registry, loginFile }: PushOptions,
): Promise<string> {
  return await withTemporaryDirectory('runtime-enforcer-layout-', async (layout) => {
    const manifests: Descriptor[] = [];
    for (const { tarPath } of images) {
      await runHostCommand(['tar', '-xf', tarPath, '-C', layout]);
      const own = JSON.parse(await readFile(join(layout, 'index.json'), 'utf8')) as {
        manifests: Descriptor[];
      };
      // Drop the annotations, which name the repository, so that the index has the same digest in every registry.
      for (const { mediaType, digest, size, platform } of own.manifests) {
        manifests.push({ mediaType, digest, size, ...(platform && { platform }) });
      }
    }
    const { content, descriptor } = createIndex(manifests);
    await writeFile(join(layout, blobPath(descriptor)), content);
    await writeFile(join(layout, 'index.json'), createIndex([descriptor]).content);
    const flags = ['--all', '--preserve-digests', '--retry-times=3', `--authfile=${loginFile}`];
    if (registry.isPlainHttp) flags.push('--dest-tls-verify=false');
    const target = `docker://${repository}:${PRODUCT_VERSION}`;
    await runHostCommand(['skopeo', '--insecure-policy', 'copy', ...flags, `oci:${layout}`, target]);
    return descriptor.digest;
  });
}

/**
 * Returns the chart values under `COMPONENT.image` that select a pushed image. Where possible, the host is a separate
 * value, so that `global.imageRegistry` can replace it.
 */
export function toImageValues({ repository, digest }: PushedImage): Readonly<Record<string, string>> {
  const [host = '', ...path] = repository.split('/');
  // If the path starts with something like `a.b` or `localhost`, the chart would mistake that part for a host. In that
  // case, keep the real host in `repository`.
  const isAmbiguous = /\.|^localhost$/.test(path[0] ?? '');
  return {
    ...(isAmbiguous ? { repository } : { registry: host, repository: path.join('/') }),
    tag: PRODUCT_VERSION,
    digest,
  };
}
