// Lists the programs that are running in a container, from its cgroup and /proc. The result has the same facts that the
// eBPF program sees at an exec, so that a policy can be compared with programs that started before it applied.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import { type ExecutableKind, executablePathBytes } from '@runtime-enforcer/api/paths/executable-path';
import { readFileSync, statSync } from 'node:fs';
import { open, opendir, readFile, readlink, stat } from 'node:fs/promises';
import { dateFile } from '@runtime-enforcer/api/policy/init-runs';
import { type FileState, type InitFile, isChanged } from '@runtime-enforcer/api/resources/file-state';
import { findScript } from './path-resolution.ts';
import type { ContainerFacts } from '../base/bound-container.ts';
import { findInitMounts } from '../kernel/init-volumes.ts';
import { O_PATH } from '../kernel/load/process-probe.ts';
import { HOST_PID, readMounts } from '../kernel/mount-info.ts';
import type { MountFacts } from '../kernel/writable-mounts.ts';
import { readProcessStat, type ProcessStat } from './process-stat.ts';

/** The largest numbers of processes and of cgroups that are read for one container. */
const PROCESSES_MAX = 4_096;
const CGROUPS_MAX = 1_024;

const DELETED = Buffer.from(' (deleted)');
const MEMFD = Buffer.from('/memfd:');
const DOTTED = Buffer.from('/..');
const SLASH = 0x2f;

/** The executable of one process of a container. */
export interface RunningProgram {
  /** The process ID in the host's PID namespace. */
  readonly pid: number;
  /**
   * The path of the executable from the top of the mount tree, as the eBPF program builds it. If the process was
   * started as a script with `#!`, this is normally the script's path. /proc adds the prefix `/memfd:` or the suffix `
   * (deleted)` to some paths. Those are removed here, and `kind` gives that information.
   */
  readonly path: Uint8Array;
  /**
   * Set if a directory such as `..2026_03_01_08_00_00.1` may have been removed from `path`. The kubelet keeps the files
   * of ConfigMap and Secret volumes in such a directory, whose name differs in each pod.
   */
  readonly shortened?: true;
  readonly kind: ExecutableKind;
  /**
   * Whether the process has left the container's mount namespace. The path then names a file in the process's own
   * namespace.
   */
  readonly otherMountNamespace: boolean;
  /** Set if the executable is a file of the host, and not of the container. */
  readonly foreignRoot?: true;
  /**
   * Whether the file at `path` comes from the image or a volume, or was created or changed after the container started.
   * The field is absent if that is not known.
   */
  readonly fileState?: FileState;
  /** Set if the file at `path` is known to be on a volume that the container cannot write. */
  readonly readOnlyVolume?: true;
  readonly initFile?: InitFile;
  /**
   * Identifies the executable file: processes that run the same file from the same mount have the same value. Before
   * Linux 5.14, all files of one mount have the same value.
   */
  readonly fileId?: string;
}

/**
 * A process that looks like the container runtime on its way into the container, such as `runc init` before it executes
 * a probe. A tenant can imitate such a process. The difference is that a real one soon executes its command or ends.
 */
export interface EnteringProcess {
  readonly program: RunningProgram;
  /** The ID of the parent process, which is outside the container. */
  readonly parentPid: number;
}

export interface RunningPrograms {
  /**
   * The programs that the container's processes run. Processes that seem to belong to the container runtime, such as
   * `runc init`, are listed in `entering` instead.
   */
  readonly programs: readonly RunningProgram[];
  readonly entering?: readonly EnteringProcess[];
  /** Whether the container has more processes or cgroups than the agent reads, so that programs may be missing. */
  readonly incomplete: boolean;
}

/**
 * The facts that show whether a running file comes from the image, a volume or an init container.
 */
interface FileSources extends MountFacts {
  readonly stateOf?: (link: string) => FileState | undefined;
  readonly pod?: Pick<ContainerFacts, 'podUid' | 'initTimes'> | undefined;
}

type FileOrigin = Pick<RunningProgram, 'fileState' | 'readOnlyVolume' | 'initFile'>;

/** The executable or the script that a process runs. `link` is in /proc, and leads straight to that file. */
interface RunningFile extends Pick<RunningProgram, 'pid' | 'otherMountNamespace'> {
  readonly link: string;
}

/** Lists the programs that run in a cgroup and its descendants. A process that ends during the reading is left out. */
export async function readRunningPrograms(
  cgroupDirectory: string,
  mountNamespace: number,
  onUnreadable: () => void,
  sources: FileSources = {},
): Promise<RunningPrograms> {
  const { pids, incomplete } = await processesBelow(cgroupDirectory);
  const programs: RunningProgram[] = [];
  const entering: EnteringProcess[] = [];
  for (const pid of pids) {
    try {
      // Call `readProgram` only after `isRuntimeEntering`. A runtime process such as `runc init` can execute the
      // container's command between the two calls. In the opposite order, the agent could read runc's path, then find
      // that the process is no longer runc, and report runc as a program of the container.
      const fileId = await readFileId(pid);
      const status = await readProcessStat(pid);
      const isEntering =
        !pids.has(status.parentPid) && (await isRuntimeEntering(pid, status, mountNamespace));
      const program = { ...(await readProgram(pid, mountNamespace, sources)), fileId };
      if (isEntering) entering.push({ program, parentPid: status.parentPid });
      else programs.push(program);
    } catch (error) {
      if (!isGone(error)) onUnreadable();
    }
  }
  return { programs, entering, incomplete };
}

/**
 * Whether a process seems to be the container runtime entering the container, as for a probe or `kubectl exec`. Call it
 * only for a process whose parent is outside the container's cgroup. Both of these must hold:
 * - If the process has made an exec, it is outside the container's mount namespace. Only a forked child enters that.
 * - The process runs the same file as its parent, or a file that is on none of its mounts, like runc's copy of itself.
 *
 * The program's path is not checked: runc's copy is called `/runc`, but a tenant can give a file that name too.
 */
async function isRuntimeEntering(
  pid: number,
  { parentPid, hasExecuted }: ProcessStat,
  containerNamespace: number,
): Promise<boolean> {
  const parentNamespace = await readMountNamespace(parentPid).catch(() => undefined);
  if (parentNamespace === containerNamespace) return false;
  if (hasExecuted) {
    const namespace = await readMountNamespace(pid);
    // The runtime's process should be in the same mount namespace as its parent. If the parent has ended, that cannot
    // be checked, so assume that it is.
    const isBesideParent = parentNamespace === undefined || namespace === parentNamespace;
    if (namespace === containerNamespace || !isBesideParent) return false;
  }
  if ((await readFileId(pid)) === (await readFileId(parentPid).catch(() => undefined))) return true;
  const mountId = await readMountId(`/proc/${pid}/exe`);
  return readMounts(pid)?.some(({ id }) => id === mountId) !== true;
}

async function readFileId(pid: number): Promise<string> {
  const { mountId, inode } = await readFilePlace(`/proc/${pid}/exe`);
  return `${mountId}:${inode}`;
}

/**
 * Describes the executable of one process. Its path comes from the link /proc/PID/exe. The agent is in another mount
 * namespace, so the link shows the path from the root of the process's mount tree, even after a chroot.
 */
async function readProgram(
  pid: number,
  mountNamespace: number,
  sources: FileSources,
): Promise<RunningProgram> {
  const link = await readlink(`/proc/${pid}/exe`, 'buffer');
  const namespace = await readMountNamespace(pid);
  const otherMountNamespace = mountNamespace !== 0 && namespace !== mountNamespace;
  const isDeleted = link.subarray(-DELETED.length).equals(DELETED);
  const path = isDeleted ? link.subarray(0, -DELETED.length) : link;
  if (path.subarray(0, MEMFD.length).equals(MEMFD)) {
    return { pid, path: path.subarray(MEMFD.length), kind: 'memfd', otherMountNamespace };
  }
  const readOrigin = (file: string) => readFileOrigin({ pid, link: file, otherMountNamespace }, sources);
  const program: RunningProgram = {
    pid,
    path,
    kind: isDeleted ? 'deleted' : 'file',
    otherMountNamespace,
    ...(await readOrigin(`/proc/${pid}/exe`)),
  };
  if (!isDeleted && mountNamespace !== 0) {
    const isOnHost = namespace === (await readMountNamespace(HOST_PID).catch(() => 0));
    const isHostFile = otherMountNamespace ? isOnHost : !isOnHost && (await isOnHostMount(pid));
    if (isHostFile) return { ...program, foreignRoot: true };
    // If the process is an interpreter that runs a script, report the script's path. But report the executable itself
    // if it was created or changed after the container started. Otherwise a dropped program could hide by passing the
    // path of an allowed script as its argument.
    const script = isChanged(program.fileState)
      ? undefined
      : await findScript(pid, path.toString(), readOrigin);
    if (script !== undefined) {
      const scriptPath = executablePathBytes(script.path);
      return { pid, path: scriptPath, kind: 'file', shortened: true, otherMountNamespace, ...script.facts };
    }
  }
  return isDeleted || path.includes(DOTTED) ? await withVolumePath(program, path) : program;
}

/**
 * Corrects the path that /proc shows for a program in a ConfigMap or Secret volume. For example,
 * `/config/..2026_03_01_08_00_00.1/run.sh` becomes `/config/run.sh`, which is the path that the pod uses.
 */
async function withVolumePath(program: RunningProgram, path: Buffer): Promise<RunningProgram> {
  const mount = await readFileMount(program.pid, `/proc/${program.pid}/exe`);
  if (mount === undefined) return program;
  // The program is itself a mount point, as with `subPath`. After the kubelet has updated the volume, /proc shows such
  // a file as deleted. Its path still works, so report it as an ordinary file.
  if (mount.path.equals(path)) return { ...program, kind: 'file' };
  // Remove the directory such as `..2026_03_01_08_00_00.1` in which the kubelet keeps the volume's files, as bpf/path.h
  // does. It is recognized by a name that starts with "..", directly below the root of a read-only mount.
  const isDotted = mount.readOnly && path.indexOf(Buffer.concat([mount.path, DOTTED])) === 0;
  const end = isDotted ? path.indexOf(SLASH, mount.path.length + 1) : -1;
  if (end < 0) return program;
  return { ...program, path: Buffer.concat([mount.path, path.subarray(end)]), shortened: true };
}

/** Finds out whether a running file comes from the image, a volume or an init container. */
async function readFileOrigin(
  file: RunningFile,
  { stateOf, writableMounts, pod }: FileSources,
): Promise<FileOrigin> {
  const fileState = stateOf?.(file.link);
  if (fileState === undefined) return {};
  const origin: Writable<FileOrigin> = { fileState };
  if (fileState !== 'Volume' || file.otherMountNamespace) return origin;
  if (writableMounts !== undefined && (await isOnReadOnlyVolume(file, writableMounts)))
    origin.readOnlyVolume = true;
  const initFile = await readInitFile(file, pod);
  if (initFile !== undefined) origin.initFile = initFile;
  return origin;
}

/** Whether the container cannot write the volume of a file. It mirrors `is_read_only_volume` in bpf/volume.h. */
async function isOnReadOnlyVolume(
  { pid, link }: RunningFile,
  writableMounts: readonly number[],
): Promise<boolean> {
  const mount = await readFileMount(pid, link);
  return mount?.readOnly === true && !writableMounts.includes(mount.id);
}

/** Finds out whether an init container wrote a file on a volume. It mirrors `read_init_file` in bpf/init_file.h. */
async function readInitFile(
  { pid, link }: RunningFile,
  pod: FileSources['pod'],
): Promise<InitFile | undefined> {
  if (pod?.initTimes === undefined) return undefined;
  const mounts = findInitMounts(readMounts(pid) ?? [], pod.podUid, pod.initTimes);
  const spans = mounts.get(await readMountId(link));
  if (spans === undefined) return undefined;
  // Calling `stat` could hang on a remote file system. So call it only if `spans` is not empty, which means that the
  // file was on ext4 or XFS when its mount was read above.
  return spans.length === 0 ? 'Unknown' : dateFile(spans, pod.initTimes, (await stat(link)).ctimeMs);
}

/**
 * Returns the mount of the file that `link` leads to, with the mount's path as it appears in /proc/PID/exe. Returns
 * undefined if the process cannot see that mount, for example after a chroot.
 */
async function readFileMount(pid: number, link: string) {
  const id = await readMountId(link);
  const root = await readlink(`/proc/${pid}/root`, 'latin1');
  const mount = readMounts(pid)?.find((each) => each.id === id);
  const path = Buffer.from([root, mount?.mountPoint].filter((part) => part !== '/').join(''), 'latin1');
  return mount && { id, path, readOnly: mount.options.includes('ro') };
}

/**
 * Whether a container's process runs an executable that lies on one of the host's mounts, and not on a mount of the
 * container.
 */
async function isOnHostMount(pid: number): Promise<boolean> {
  const id = await readMountId(`/proc/${pid}/exe`);
  if (id === (await readMountId(`/proc/${pid}/root`))) return false;
  return `\n${await readFile(`/proc/${HOST_PID}/mountinfo`, 'latin1')}`.includes(`\n${id} `);
}

async function readMountId(path: string): Promise<number> {
  return (await readFilePlace(path)).mountId;
}

/**
 * Returns the mount ID and the inode number of a file. Unlike `stat`, this sends no request to the file system, which a
 * tenant could make hang or fail.
 */
async function readFilePlace(path: string): Promise<{ mountId: number; inode: string }> {
  await using file = await open(path, O_PATH);
  const info = readFileSync(`/proc/self/fdinfo/${file.fd}`, 'utf8');
  return {
    mountId: Number(/^mnt_id:\s*(\d+)$/m.exec(info)?.[1]),
    inode: /^ino:\s*(\d+)$/m.exec(info)?.[1] ?? '',
  };
}

/** Returns the inode number of a process's mount namespace. Rejects if the process has ended. */
export async function readMountNamespace(pid: number): Promise<number> {
  return (await stat(`/proc/${pid}/ns/mnt`)).ino;
}

/**
 * Lists the processes of a cgroup and its descendants. `incomplete` is true if there were too many to read them all.
 */
export async function processesBelow(
  root: string,
): Promise<{ pids: ReadonlySet<number>; incomplete: boolean }> {
  const pids = new Set<number>();
  const waiting = [root];
  let incomplete = false;
  for (let read = 0; waiting.length > 0; read++) {
    if (read >= CGROUPS_MAX || pids.size >= PROCESSES_MAX) return { pids, incomplete: true };
    const directory = waiting.pop() ?? root;
    try {
      const file = `${directory}/cgroup.procs`;
      // Read the top cgroup synchronously. Most containers have only that one, and an asynchronous read would take
      // several iterations of the event loop for each container.
      const text = directory === root ? readFileSync(file, 'utf8') : await readFile(file, 'utf8');
      for (const pid of text.split('\n')) {
        if (pid !== '' && pids.size >= PROCESSES_MAX) return { pids, incomplete: true };
        if (pid !== '') pids.add(Number(pid));
      }
      // A directory with a link count of 2 has no subdirectories, so this cgroup has no children to list.
      if (statSync(directory).nlink === 2) continue;
      for await (const entry of await opendir(directory)) {
        if (!entry.isDirectory()) continue;
        if (waiting.length >= CGROUPS_MAX) {
          incomplete = true;
          break;
        }
        waiting.push(`${directory}/${entry.name}`);
      }
    } catch (error) {
      // A threaded cgroup fails with EOPNOTSUPP. It can be skipped, because its parent lists its processes.
      if (!isGone(error) && (error as NodeJS.ErrnoException).code !== 'EOPNOTSUPP') throw error;
    }
  }
  return { pids, incomplete };
}

/** Whether a read failed because the process has ended or the cgroup was removed. */
export function isGone(error: unknown): boolean {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  return code === 'ENOENT' || code === 'ESRCH' || code === 'ENODEV' || code === 'ENOTDIR';
}
