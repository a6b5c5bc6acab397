import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type ArchitectureName, hostArchitecture } from '../../../tools/host/architecture.ts';
import { debianRoot } from '../../../tools/host/debian-root.ts';

export const BUSYBOX = '/usr/bin/busybox';

/**
 * Reads a statically linked busybox: the host's, or Debian's for another architecture.
 * @throws Error naming the package to install if it is missing
 */
export async function readBusybox(architecture: ArchitectureName = 'amd64'): Promise<Uint8Array> {
  if (architecture !== hostArchitecture().name) {
    const root = await debianRoot({
      kind: `busybox-${architecture}`,
      title: `busybox for ${architecture}`,
      suite: 'trixie',
      packages: ['busybox-static'],
      architecture,
    });
    return await readFile(join(root, BUSYBOX));
  }
  try {
    return await readFile(BUSYBOX);
  } catch (cause) {
    throw new Error(`${BUSYBOX} is missing; run \`apt-get install busybox-static\``, { cause });
  }
}
