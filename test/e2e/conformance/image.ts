import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { createImageLayer, createOciImage } from '../../../tools/release/images/oci-image.ts';
import type { TarEntry } from '../../../tools/release/images/tar.ts';
import { BUSYBOX, readBusybox } from '../../harness/images/busybox.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CONFORMANCE_IMAGE } from './names.ts';

const DIRECTORIES = ['bin', 'dev', 'etc', 'proc', 'root', 'sys', 'tmp', 'usr', 'usr/bin', 'var', 'var/run'];

/** Returns the busybox image for critest as an OCI layout in a tar archive. */
export async function conformanceImage(): Promise<Buffer> {
  const busybox = await readBusybox();
  const applets = (await runHostCommand([BUSYBOX, '--list']))
    .split('\n')
    .filter((name) => name !== '' && name !== 'busybox');
  const file = (path: string, mode: number, content: Uint8Array): TarEntry => ({
    kind: 'file',
    path,
    mode,
    content,
  });
  const entries: TarEntry[] = [
    ...DIRECTORIES.map((path): TarEntry => ({ kind: 'directory', path, mode: 0o755 })),
    file(
      'etc/passwd',
      0o644,
      Buffer.from('root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/sh\n'),
    ),
    file('etc/group', 0o644, Buffer.from('root:x:0:\nnogroup:x:65534:\n')),
    file('bin/busybox', 0o755, busybox),
    ...applets.map((name): TarEntry => ({ kind: 'hardlink', path: `bin/${name}`, target: 'bin/busybox' })),
  ];
  const layer = await createImageLayer(entries, 'none');
  return (
    await createOciImage(CONFORMANCE_IMAGE, hostArchitecture(), [layer], {
      command: ['/bin/sh'],
      path: '/bin',
    })
  ).tar;
}
