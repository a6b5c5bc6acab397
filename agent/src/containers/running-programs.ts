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

/** Limits per container. */
const PROCESSES_MAX = 4_096;
const CGROUPS_MAX = 1_024;

const DELETED = Buffer.from(' (deleted)');
const MEMFD = Buffer.from('/memfd:');
const DOTTED = Buffer.from('/..');
const SLASH = 0x2f;
/** The kernel's flag of a task that has not executed anything since it was forked. */
export const PF_FORKNOEXEC = 0x40;

/** The executable of one process of a container. */
export interface RunningProgram {
  /** In the host's pid namespace. */
  readonly pid: number;
  /** From the top of the mount tree, as the kernel program builds it; without the marks of `kind`. */
  readonly path: Uint8Array;
  /** Kubelet's dated directory was left out of the path. Absent: it was not. */
  readonly shortened?: true;
  readonly kind: ExecutableKind;
  /** The process is not in the container's mount namespace: the path names a file in its own. */
  readonly otherMountNamespace: boolean;
  /** It is a host file. */
  readonly foreignRoot?: true;
  /** Absent if it is not known, as for a script. */
  readonly fileState?: FileState;
  /** It is on a volume that the container cannot write. */
  readonly readOnlyVolume?: true;
  readonly initFile?: InitFile;
  /** Equal for processes that run the same file. Before Linux 5.14, also for other files of its mount. */
  readonly fileId?: string;
}

/**
 * A process that looks like the container runtime on its way into the container, such as `runc init` before it executes
 * a probe. A tenant can imitate that, but a process of the runtime executes its command or ends.
 */
export interface EnteringProcess {
  readonly program: RunningProgram;
  /** Outside the container. */
  readonly parentPid: number;
}

export interface RunningPrograms {
  /** Without the entering processes. */
  readonly programs: readonly RunningProgram[];
  readonly entering?: readonly EnteringProcess[];
  /** There were more processes or cgroups than are read. */
  readonly incomplete: boolean;
}

/** What shows how a container's files relate to its image. */
interface FileSources extends MountFacts {
  readonly stateOf?: (pid: number) => FileState | undefined;
  readonly pod?: Pick<ContainerFacts, 'podUid' | 'initTimes'> | undefined;
}

/** Reads what runs in a cgroup and those below it. Processes that end meanwhile are left out. */
export async function readRunningPrograms(
  cgroupDirectory: string,
  mountNamespace: number,
  onUnreadable: () => void,
  { stateOf, writableMounts, pod }: FileSources = {},
): Promise<RunningPrograms> {
  const { pids, incomplete } = await processesBelow(cgroupDirectory);
  const programs: RunningProgram[] = [];
  const entering: EnteringProcess[] = [];
  for (const pid of pids) {
    try {
      // The program is read last. If the runtime executes its command meanwhile, the path is that of the command.
      const fileId = await readFileId(pid);
      const status = await readProcessStatus(pid);
      const isEntering =
        !pids.has(status.parentPid) && (await isRuntimeEntering(pid, status, mountNamespace));
      let program: RunningProgram = { ...(await readProgram(pid, mountNamespace, stateOf?.(pid))), fileId };
      if (writableMounts !== undefined && (await isOnReadOnlyVolume(program, writableMounts)))
        program = { ...program, readOnlyVolume: true };
      const initFile = await readInitFile(program, pod);
      if (initFile !== undefined) program = { ...program, initFile };
      if (isEntering) entering.push({ program, parentPid: status.parentPid });
      else programs.push(program);
    } catch (error) {
      if (!isGone(error)) onUnreadable();
    }
  }
  return { programs, entering, incomplete };
}

interface ProcessStatus {
  readonly parentPid: number;
  /** It has executed a file since it was forked. */
  readonly hasExecuted: boolean;
}

/** Rejects if the process has ended. */
export async function readProcessStatus(pid: number): Promise<ProcessStatus> {
  const text = await readFile(`/proc/${pid}/stat`, 'latin1');
  // The fields follow the task's name, which can hold any character.
  const [_state, parent, _group, _session, _tty, _ttyGroup, flags] = text
    .slice(text.lastIndexOf(')') + 2)
    .split(' ', 7);
  return { parentPid: Number(parent), hasExecuted: (Number(flags) & PF_FORKNOEXEC) === 0 };
}

/**
 * For a process whose parent is not in the container's cgroup. The runtime executes itself only outside the container's
 * mount namespace, and enters it in a fork. It runs the file of its parent, or a sealed copy on no mount that it sees.
 * The path proves nothing: the copy that runc makes is `/runc`, and a tenant can name a file so too.
 */
async function isRuntimeEntering(
  pid: number,
  { parentPid, hasExecuted }: ProcessStatus,
  containerNamespace: number,
): Promise<boolean> {
  const parentNamespace = await readMountNamespace(parentPid).catch(() => undefined);
  if (parentNamespace === containerNamespace) return false;
  if (hasExecuted) {
    const namespace = await readMountNamespace(pid);
    // The parent may have ended since.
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

/** Read from another mount namespace, /proc/PID/exe is relative to the top of the process's mount tree. */
async function readProgram(
  pid: number,
  mountNamespace: number,
  fileState: FileState | undefined,
): Promise<RunningProgram> {
  const link = await readlink(`/proc/${pid}/exe`, 'buffer');
  const namespace = await readMountNamespace(pid);
  const otherMountNamespace = mountNamespace !== 0 && namespace !== mountNamespace;
  const isDeleted = link.subarray(-DELETED.length).equals(DELETED);
  const path = isDeleted ? link.subarray(0, -DELETED.length) : link;
  if (path.subarray(0, MEMFD.length).equals(MEMFD)) {
    return { pid, path: path.subarray(MEMFD.length), kind: 'memfd', otherMountNamespace };
  }
  const program: Writable<RunningProgram> = {
    pid,
    path,
    kind: isDeleted ? 'deleted' : 'file',
    otherMountNamespace,
  };
  if (fileState !== undefined) program.fileState = fileState;
  if (!isDeleted && mountNamespace !== 0) {
    const isOnHost = namespace === (await readMountNamespace(HOST_PID).catch(() => 0));
    const isHostFile = otherMountNamespace ? isOnHost : !isOnHost && (await isOnHostMount(pid));
    if (isHostFile) return { ...program, foreignRoot: true };
    // An interpreter that is not from the image is reported itself, whatever its arguments claim.
    const script = isChanged(fileState) ? undefined : await findScript(pid, path.toString());
    if (script !== undefined)
      return { pid, path: executablePathBytes(script), kind: 'file', shortened: true, otherMountNamespace };
  }
  return isDeleted || path.includes(DOTTED) ? await withVolumePath(program, path) : program;
}

/** A program in a ConfigMap or Secret volume gets the path under which the pod starts it. */
async function withVolumePath(program: RunningProgram, path: Buffer): Promise<RunningProgram> {
  const mount = await readExecutableMount(program.pid);
  if (mount === undefined) return program;
  // A volume update unlinks a file mounted with subPath, but the mount keeps its path.
  if (mount.path.equals(path)) return { ...program, kind: 'file' };
  // A directory that starts with ".." directly below the root of a read-only mount is removed, as in bpf/path.h.
  const isDotted = mount.readOnly && path.indexOf(Buffer.concat([mount.path, DOTTED])) === 0;
  const end = isDotted ? path.indexOf(SLASH, mount.path.length + 1) : -1;
  if (end < 0) return program;
  return { ...program, path: Buffer.concat([mount.path, path.subarray(end)]), shortened: true };
}

/** As `is_read_only_volume` in bpf/image.h. */
async function isOnReadOnlyVolume(
  { pid, fileState, otherMountNamespace }: RunningProgram,
  writableMounts: readonly number[],
): Promise<boolean> {
  if (fileState !== 'Volume' || otherMountNamespace) return false;
  const mount = await readExecutableMount(pid);
  return mount?.readOnly === true && !writableMounts.includes(mount.id);
}

/** As `read_init_file` in bpf/init_file.h. */
async function readInitFile(
  { pid, fileState, otherMountNamespace }: RunningProgram,
  pod: FileSources['pod'],
): Promise<InitFile | undefined> {
  if (pod?.initTimes === undefined || fileState !== 'Volume' || otherMountNamespace) return undefined;
  const mounts = findInitMounts(readMounts(pid) ?? [], pod.podUid, pod.initTimes);
  const spans = mounts.get(await readMountId(`/proc/${pid}/exe`));
  if (spans === undefined) return undefined;
  // Only a local file system has spans, so `stat` cannot hang.
  return spans.length === 0
    ? 'Unknown'
    : dateFile(spans, pod.initTimes, (await stat(`/proc/${pid}/exe`)).ctimeMs);
}

/** The mount of a process's executable, with its path as in the link. Undefined if the process cannot see it, as after chroot. */
async function readExecutableMount(pid: number) {
  const id = await readMountId(`/proc/${pid}/exe`);
  const root = await readlink(`/proc/${pid}/root`, 'latin1');
  const mount = readMounts(pid)?.find((each) => each.id === id);
  const path = Buffer.from([root, mount?.mountPoint].filter((part) => part !== '/').join(''), 'latin1');
  return mount && { id, path, readOnly: mount.options.includes('ro') };
}

/** Whether the executable of a process in a container's mount namespace is on a mount of the host. */
async function isOnHostMount(pid: number): Promise<boolean> {
  const id = await readMountId(`/proc/${pid}/exe`);
  if (id === (await readMountId(`/proc/${pid}/root`))) return false;
  return `\n${await readFile(`/proc/${HOST_PID}/mountinfo`, 'latin1')}`.includes(`\n${id} `);
}

async function readMountId(path: string): Promise<number> {
  return (await readFilePlace(path)).mountId;
}

/** Unlike `stat`, this sends no request to the file system, which a tenant could make hang or refuse. */
async function readFilePlace(path: string): Promise<{ mountId: number; inode: string }> {
  const file = await open(path, O_PATH);
  try {
    const info = readFileSync(`/proc/self/fdinfo/${file.fd}`, 'utf8');
    return {
      mountId: Number(/^mnt_id:\s*(\d+)$/m.exec(info)?.[1]),
      inode: /^ino:\s*(\d+)$/m.exec(info)?.[1] ?? '',
    };
  } finally {
    await file.close();
  }
}

/** Returns the namespace's inode number. Rejects if the process has ended. */
export async function readMountNamespace(pid: number): Promise<number> {
  return (await stat(`/proc/${pid}/ns/mnt`)).ino;
}

/** The processes of a cgroup and its descendants, up to the limits. */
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
      // Most containers have one cgroup. The thread pool would take several turns of the event loop for each container.
      const text = directory === root ? readFileSync(file, 'utf8') : await readFile(file, 'utf8');
      for (const pid of text.split('\n')) {
        if (pid !== '' && pids.size >= PROCESSES_MAX) return { pids, incomplete: true };
        if (pid !== '') pids.add(Number(pid));
      }
      // A cgroup has two links, and one more for each child.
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
      // A threaded cgroup does not list its processes; those of its parent hold them.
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
