import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import type { TarEntry } from '../../../tools/release/images/tar.ts';
import { readBusybox } from '../images/busybox.ts';
import { createToolboxLayer } from '../images/toolbox.ts';
import type { ImageTar } from '../vm/image-import.ts';

export const WEB_REPOSITORY = 'example.org/web';
/** What the engine of each version does. Only the last one needs a new program. */
const ENGINES = { '1.0.1': '', '1.0.2': '', '1.0.3': '', '2.0.0': '/usr/bin/uname' };

/** Versions of an application with a versioned directory. It also runs a job of the checkout that `REVISION` names. */
export async function createWebImages(directory: string): Promise<ImageTar[]> {
  const base = await createImageLayer(createToolboxLayer(await readBusybox(), new Map()), 'none');
  const script = (path: string, text: string): TarEntry => ({
    kind: 'file',
    path,
    mode: 0o755,
    content: Buffer.from(`#!/bin/sh\nset -e\n${text}\n`),
  });
  const images: ImageTar[] = [];
  for (const [version, work] of Object.entries(ENGINES)) {
    const engine = `opt/engine-${version}`;
    const layer = await createImageLayer(
      [
        { kind: 'directory', path: engine, mode: 0o755 },
        script(`${engine}/run`, work),
        script(
          'opt/start',
          `trap exit TERM\n/${engine}/run\n/git/$REVISION/nightly\n: > /tmp/ready\n/usr/bin/sleep 9999 & wait`,
        ),
      ],
      'none',
    );
    const ref = `${WEB_REPOSITORY}:${version}`;
    const { tar } = await createOciImage(ref, hostArchitecture(), [base, layer], {
      entrypoint: ['/opt/start'],
      path: '/usr/local/bin:/usr/bin:/bin',
    });
    const tarPath = join(directory, `web-${version}.oci.tar`);
    await writeFile(tarPath, tar);
    images.push({ ref, tarPath });
  }
  return images;
}
