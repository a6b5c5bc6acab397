import { mkdir, symlink, writeFile } from 'node:fs/promises';
import type { Cri, MountConfig } from '../../harness/runtime/cri.ts';
import { removePod, runPod } from '../../harness/runtime/pod.ts';

const REVISION = '..2026_03_01_08_00_00.1111111111';

/** Files of the volumes that {@link createVolumes} returns. */
export const ON_VOLUME = {
  /** A script of a ConfigMap. */
  probe: '/health/ping.sh',
  readOnly: '/tools/marker',
  /** A program that never exits. */
  readOnlyPause: '/tools/pause',
  /** The volume is also mounted writable. */
  alsoWritable: '/shared/marker',
  writable: '/data/marker',
} as const;

/** Fills volumes below `root` with programs of the image. */
export async function createVolumes(cri: Cri, root: string): Promise<readonly MountConfig[]> {
  for (const name of [`health/${REVISION}`, 'tools', 'shared', 'data'])
    await mkdir(`${root}/${name}`, { recursive: true });
  await writeFile(`${root}/health/${REVISION}/ping.sh`, '#!/bin/sh\n', { mode: 0o755 });
  await symlink(REVISION, `${root}/health/..data`);
  await symlink('..data/ping.sh', `${root}/health/ping.sh`);
  const script = 'for to in tools shared data; do cp /opt/test/marker /opt/test/pause /all/$to; done';
  const mounts = [{ hostPath: root, containerPath: '/all', readonly: false }];
  const fill = { name: 'fill', init: true, mounts, command: ['/bin/sh', '-ec', script] };
  await removePod(cri, await runPod(cri, { name: 'fill', containers: [fill] }));
  return [
    { hostPath: `${root}/health`, containerPath: '/health', readonly: true },
    { hostPath: `${root}/tools`, containerPath: '/tools', readonly: true },
    { hostPath: `${root}/shared`, containerPath: '/shared', readonly: true },
    { hostPath: `${root}/shared`, containerPath: '/upload', readonly: false },
    { hostPath: `${root}/data`, containerPath: '/data', readonly: false },
  ];
}
