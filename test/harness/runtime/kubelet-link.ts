import { mkdir, rm, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { Pod } from './pod.ts';

const DIRECTORY = '/var/log/containers';

/** Creates the log symlink as the kubelet does after a start. Returns a function that removes it. */
export async function linkContainerLog(pod: Pod, name: string, id: string): Promise<() => Promise<void>> {
  const { namespace, name: podName } = pod.config.metadata;
  const link = join(DIRECTORY, `${podName}_${namespace}_${name}-${id}.log`);
  await mkdir(DIRECTORY, { recursive: true });
  await symlink(`/var/log/pods/${namespace}_${podName}_${pod.uid}/${name}/0.log`, link);
  return async () => await rm(link);
}
