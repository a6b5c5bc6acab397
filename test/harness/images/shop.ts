import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import { withParents } from '../../../tools/release/images/tar.ts';
import type { ImageTar } from '../vm/image-import.ts';
import { readBusybox } from './busybox.ts';
import { toTarEntries } from './image-files.ts';
import { createToolboxLayer } from './toolbox.ts';

export const SHOP_VERSIONS = ['1.0', '1.1'] as const;

/** Writes `shop-VERSION.tar`, the image of docs/guides/policies-in-ci.md. `architecture` only labels it. */
export async function createShopImage(
  directory: string,
  version: string,
  architecture: ArchitectureName = 'amd64',
): Promise<ImageTar> {
  const files = toTarEntries({
    'entrypoint.sh': '#!/bin/sh\n/usr/bin/mkdir /tmp/cache\nexec "$@"\n',
    [`opt/shop-${version}/server`]: '#!/bin/sh\ntrap exit TERM\n/usr/bin/sleep 9999 & wait\n',
    'usr/local/bin/server': { symlink: `/opt/shop-${version}/server` },
  });
  const layers = await Promise.all(
    [createToolboxLayer(await readBusybox(), new Map()), withParents(files)].map(
      async (entries) => await createImageLayer(entries, 'none'),
    ),
  );
  const [ref, tarPath] = [`example.org/shop:${version}`, join(directory, `shop-${version}.tar`)];
  const defaults = {
    entrypoint: ['/entrypoint.sh'],
    command: ['server'],
    path: '/usr/local/bin:/usr/bin:/bin',
  };
  await writeFile(tarPath, (await createOciImage(ref, { name: architecture }, layers, defaults)).tar);
  return { ref, tarPath };
}

export async function createShopImages(directory: string): Promise<readonly ImageTar[]> {
  return await Promise.all(SHOP_VERSIONS.map(async (version) => await createShopImage(directory, version)));
}
