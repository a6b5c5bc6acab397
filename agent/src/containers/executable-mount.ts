import { readFileSync } from 'node:fs';
import { open, readlink, type FileHandle } from 'node:fs/promises';
import { O_PATH } from '../kernel/load/process-probe.ts';

/** The agent runs in the host PID namespace, so this process has the host mount namespace. */
export const HOST_PID = 1;

/** A tenant can create any number of mounts. A typical mountinfo has tens of kilobytes. */
const MAX_MOUNTINFO_BYTES = 1024 * 1024;

/** The mount through which a process's executable was opened. */
export interface ExecutableMount {
  readonly id: number;
  /** From the top of the mount tree, as the link to the executable names it; empty at the top. */
  readonly path: Buffer;
  readonly readOnly: boolean;
}

/** Undefined if the process cannot see the mount, as after chroot. Rejects if the process has ended. */
export async function readExecutableMount(pid: number): Promise<ExecutableMount | undefined> {
  const id = await readMountId(`/proc/${pid}/exe`);
  const root = await readlink(`/proc/${pid}/root`, 'buffer');
  const mounts = await readMountinfo(pid);
  // Number, parent, device, root in the file system, mount point, options.
  const line = mounts.split('\n').find((each) => each.startsWith(`${id} `));
  const [, , , , mountPoint, options] = line?.split(' ') ?? [];
  if (mountPoint === undefined || options === undefined) return undefined;
  return {
    id: Number(id),
    path: Buffer.concat([withoutSlash(root), withoutSlash(unescapeOctal(mountPoint))]),
    readOnly: options.split(',').includes('ro'),
  };
}

/** Whether the executable of a process in a container's mount namespace is on a mount of the host. */
export async function isOnHostMount(pid: number): Promise<boolean> {
  const id = await readMountId(`/proc/${pid}/exe`);
  if (id === (await readMountId(`/proc/${pid}/root`))) return false;
  return `\n${await readMountinfo(HOST_PID)}`.includes(`\n${id} `);
}

async function readMountId(path: string): Promise<string> {
  const file = await open(path, O_PATH);
  try {
    const info = readFileSync(`/proc/self/fdinfo/${file.fd}`, 'utf8');
    return /^mnt_id:\s*(\d+)$/m.exec(info)?.[1] ?? '';
  } finally {
    await file.close();
  }
}

async function readMountinfo(pid: number): Promise<string> {
  const file = await open(`/proc/${pid}/mountinfo`);
  try {
    return await readText(file);
  } finally {
    await file.close();
  }
}

/** Decodes as Latin-1, which preserves every byte. */
async function readText(file: FileHandle): Promise<string> {
  let text = '';
  const buffer = Buffer.alloc(64 * 1024);
  while (text.length < MAX_MOUNTINFO_BYTES) {
    const { bytesRead } = await file.read(buffer);
    if (bytesRead === 0) break;
    text += buffer.toString('latin1', 0, bytesRead);
  }
  return text;
}

function unescapeOctal(text: string): Buffer {
  const bytes = text.replace(/\\([0-7]{3})/g, (_, digits: string) =>
    String.fromCharCode(Number.parseInt(digits, 8)),
  );
  return Buffer.from(bytes, 'latin1');
}

function withoutSlash(path: Buffer): Buffer {
  return path.equals(Buffer.from('/')) ? Buffer.alloc(0) : path;
}
