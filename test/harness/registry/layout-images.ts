import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  createImageLayer,
  createOciImage,
  type Layer,
  toLayer,
} from '../../../tools/release/images/oci-image.ts';
import { withParents } from '../../../tools/release/images/tar.ts';
import { readDebianBase } from '../images/applications.ts';
import { readBusybox } from '../images/busybox.ts';
import { type ImageFiles, toTarEntries } from '../images/image-files.ts';
import type { ImageTar } from '../vm/image-import.ts';
import { LAYOUTS } from './drafted-workloads.ts';

const PATH = '/usr/local/bin:/usr/sbin:/usr/bin:/bin';

/** Images with the file layouts of common base images. In each, busybox's `httpd` is the application. */
export async function createLayoutImages(directory: string): Promise<readonly ImageTar[]> {
  const busybox = await readBusybox();
  const debian = toLayer(await readDebianBase(), 'none');
  const layer = async (files: ImageFiles): Promise<Layer> =>
    await createImageLayer(withParents(toTarEntries(files)), 'gzip');
  const release = (version: string): ImageFiles => ({
    [`opt/engine-${version}/libexec/httpd`]: busybox,
    [`opt/engine-${version}/bin/engine`]:
      '#!/bin/bash\nexec "$(dirname "$(readlink -f "$0")")/../libexec/httpd" "$@"\n',
    'opt/engine': { symlink: `engine-${version}` },
  });
  const recipes = {
    alpine: {
      entrypoint: ['/entrypoint.sh'],
      layers: [
        await layer({ 'bin/busybox': busybox, 'bin/sh': { symlink: '/bin/busybox' } }),
        await layer({
          'bin/busybox-extras': busybox,
          'usr/sbin/httpd': { symlink: '/bin/busybox-extras' },
          'entrypoint.sh': '#!/bin/sh\necho starting\nexec /usr/sbin/httpd "$@"\n',
        }),
      ],
    },
    distroless: { entrypoint: ['/httpd'], layers: [await layer({ httpd: busybox, 'busybox/sh': busybox })] },
    busybox: {
      entrypoint: ['httpd'],
      layers: [
        await layer({
          'bin/sh': busybox,
          'bin/cat': { hardlink: 'bin/sh' },
          'bin/httpd': { hardlink: 'bin/sh' },
        }),
      ],
    },
    versioned: {
      entrypoint: ['engine'],
      layers: [
        debian,
        await layer({
          ...release('1.9'),
          'usr/local/bin/engine': busybox,
          'usr/bin/engine': { symlink: '/opt/engine/bin/engine' },
        }),
        await layer({ ...release('2.0'), 'opt/.wh.engine-1.9': '', 'usr/local/bin/.wh..wh..opq': '' }),
      ],
    },
    debian: { entrypoint: ['bash'], layers: [debian, await layer({ 'usr/sbin/httpd': busybox })] },
  };
  return await Promise.all(
    LAYOUTS.map(async ({ name, image, port }) => {
      const { entrypoint, layers } = recipes[name];
      const { tar } = await createOciImage(
        image,
        { name: 'amd64' },
        [...layers, await layer({ 'www/index.html': `${name} serves` })],
        {
          entrypoint,
          command: ['-f', '-p', String(port), '-h', '/www'],
          path: PATH,
          environment: { PORT: String(port) },
        },
      );
      const tarPath = join(directory, `${name}.tar`);
      await writeFile(tarPath, tar);
      return { ref: image, tarPath };
    }),
  );
}
