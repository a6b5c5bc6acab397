import { readFile } from 'node:fs';
import { readdir, readlink } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type ConfigurationPaths, DEFAULT_PATHS } from './configuration-files.ts';
import type { CgroupDriver } from './runtime-configuration.ts';

export interface RuntimeProcesses {
  readonly name: keyof typeof DEFAULT_PATHS | undefined;
  /** The paths of the runtime's configuration, as given on its command line or else the defaults. */
  readonly configuration: ConfigurationPaths | undefined;
  readonly ociRuntime: string | undefined;
  readonly cgroupDriver: CgroupDriver | undefined;
}

const RUNTIMES = { containerd: 'containerd', crio: 'cri-o' } as const;
/** CRI-O's container monitors. Their arguments name the OCI runtime. */
const MONITORS = new Set(['conmon', 'conmonrs']);
/** A containerd with this word in its command line belongs to Docker. It runs no pods, and is skipped. */
const DOCKER = 'docker';

/** Finds the container runtime among the processes in the host's mount namespace. */
export async function findRuntimeProcesses(proc = '/proc'): Promise<RuntimeProcesses> {
  const names = await readdir(proc).catch(() => []);
  const ids = names.filter((name) => /^\d+$/.test(name));
  const hostMounts = await readlink(join(proc, '1/ns/mnt')).catch(() => undefined);
  const isHostProcess = async (id: string): Promise<boolean> =>
    hostMounts !== undefined &&
    (await readlink(join(proc, id, 'ns/mnt')).catch(() => undefined)) === hostMounts;
  let found: Pick<RuntimeProcesses, 'name' | 'configuration'> | undefined;
  let ociRuntime: string | undefined;
  let cgroupDriver: CgroupDriver | undefined;
  for (const id of ids) {
    const read = async (name: string): Promise<string> => await readText(join(proc, id, name));
    const cgroup = await read('cgroup');
    cgroupDriver ??= driverOf(cgroup);
    // With the systemd driver, crun creates a child cgroup named `container`, by which it can be recognized.
    if (/\/(?:cri-containerd|crio)-[0-9a-f]{64}\.scope\/container$/m.test(cgroup)) ociRuntime ??= 'crun';
    const command = (await read('comm')).trim();
    const isMonitor = MONITORS.has(command);
    if ((!isMonitor && !Object.hasOwn(RUNTIMES, command)) || !(await isHostProcess(id))) continue;
    const args = (await read('cmdline')).split('\0');
    if (isMonitor) {
      const path = optionOf(args, ['-r', '--runtime']);
      if (path !== undefined) ociRuntime = basename(path);
    } else if (found === undefined && !args.join(' ').includes(DOCKER)) {
      const name = RUNTIMES[command as keyof typeof RUNTIMES];
      found = { name, configuration: parsePaths(name, args) };
    }
  }
  return { name: found?.name, configuration: found?.configuration, ociRuntime, cgroupDriver };
}

/**
 * Reads a file in /proc. Returns an empty string if that fails, for example because the process has ended. It uses the
 * callback API, because the file handle of the promise API doubles the cost of reading a small file.
 */
async function readText(path: string): Promise<string> {
  return await new Promise((resolve) => {
    readFile(path, 'utf8', (error, text) => resolve(error ? '' : text));
  });
}

/**
 * Infers the cgroup driver from the cgroup path of a pod's process. The kubelet and the runtime use the same driver.
 * The regular expressions match anywhere in the path, because the beginning of the path depends on the cgroup namespace
 * from which it is read.
 */
function driverOf(cgroup: string): CgroupDriver | undefined {
  if (/[/-]kubepods[\w-]*\.slice\//.test(cgroup)) return 'systemd';
  return /\/pod[0-9a-f-]{32,36}\//.test(cgroup) ? 'cgroupfs' : undefined;
}

function parsePaths(name: keyof typeof DEFAULT_PATHS, args: readonly string[]): ConfigurationPaths {
  const defaults: ConfigurationPaths = DEFAULT_PATHS[name];
  const file = optionOf(args, ['-c', '--config']) ?? defaults.file;
  const dropIns = name === 'cri-o' ? (optionOf(args, ['-d', '--config-dir']) ?? defaults.dropIns) : undefined;
  return dropIns === undefined ? { file } : { file, dropIns };
}

function optionOf(args: readonly string[], names: readonly string[]): string | undefined {
  for (const [index, arg] of args.entries()) {
    for (const name of names) {
      const value = arg === name ? args[index + 1] : undefined;
      const joined = arg.startsWith(`${name}=`) ? arg.slice(name.length + 1) : value;
      if (joined !== undefined && joined !== '') return joined;
    }
  }
  return undefined;
}
