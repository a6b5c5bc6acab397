import { spawn, type ChildProcess } from 'node:child_process';
import { mkdir, rmdir, writeFile } from 'node:fs/promises';
import { once } from 'node:events';
import { openCgroupTree } from '@runtime-enforcer/agent/containers/cgroup-tree';
import type { NriContainer, NriPodSandbox } from '@runtime-enforcer/agent/nri/messages';
import { containerOf, podOf } from './container-place.ts';
import { loadNative } from '@runtime-enforcer/agent/kernel/addon';

/** Relative to the cgroup root, and unique per run. */
const PARENT = `/runtime-enforcer-bench-${process.pid}`;

/** A host process with its own cgroup and mount namespace, and its NRI description. */
export interface HostContainer {
  readonly pod: NriPodSandbox;
  readonly container: NriContainer;
}

export interface HostContainers {
  readonly containers: readonly HostContainer[];
  /** Ends the processes and removes the cgroups. */
  remove(): Promise<void>;
}

/** Creates one container per entry of `policies`. Needs permission to create cgroups and mount namespaces. */
export async function createHostContainers(
  policies: readonly (string | undefined)[],
): Promise<HostContainers> {
  const { root } = openCgroupTree(loadNative());
  const made: { readonly directory: string; readonly child: ChildProcess }[] = [];
  const remove = async (): Promise<void> => {
    for (const { child, directory } of made) {
      const closed = once(child, 'close');
      child.kill('SIGKILL');
      await closed;
      await rmdir(directory);
    }
    await rmdir(`${root}${PARENT}`);
  };
  await mkdir(`${root}${PARENT}`, { recursive: true });
  try {
    const containers: HostContainer[] = [];
    for (const [index, policy] of policies.entries()) {
      const name = `host-${index}`;
      const directory = `${root}${PARENT}/${name}`;
      await mkdir(directory, { recursive: true });
      // The shell writes once the namespace exists.
      const shell = ['unshare', '--mount', 'sh', '-c', 'echo ready; exec sleep infinity'];
      const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...shell], {
        stdio: ['ignore', 'pipe', 'inherit'],
      });
      made.push({ directory, child });
      const [line] = (await once(child.stdout, 'data')) as [Buffer];
      if (line.toString() !== 'ready\n') throw new Error(`unshare wrote ${line.toString()}`);
      await writeFile(`${directory}/cgroup.procs`, String(child.pid));
      containers.push({
        pod: podOf(name, policy),
        container: containerOf(name, `${PARENT}/${name}`, child.pid ?? 0),
      });
    }
    return { containers, remove };
  } catch (error) {
    await remove();
    throw error;
  }
}
