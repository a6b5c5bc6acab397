import { closeSync, openSync } from 'node:fs';
import type { FileState } from '@runtime-enforcer/api/resources/file-state';
import { toFileState } from '../exec-record.ts';
import type { CountFailure } from '../failures.ts';
import type { Native } from '../native.ts';
import { createMountReader, type MountFacts } from '../writable-mounts.ts';

const PROGRAMS = ['read_serial', 'read_device', 'read_state'] as const;
/**
 * The flag of `open` that returns a descriptor without opening the file itself, so that the call cannot block on it.
 */
export const O_PATH = 0o10000000;

/** Reads facts about a process that /proc does not show, mostly with small BPF programs. No method throws. */
export interface ProcessProbe {
  /**
   * Returns the serial number of the process's mount namespace (see bpf/mount_namespace.h). Returns 0 if the process
   * has ended, or if its namespace does not have this inode number.
   */
  namespaceSerial(pid: number, inodeNumber: number): number;
  /** Returns the device number of the process's root, or 0 if the process has ended or its root is not an overlay. */
  rootDevice(pid: number): number;
  mountFacts(pid: number, rootDevice: number): MountFacts;
  /**
   * Returns whether a file of a container comes from the image, lies on a volume, or was created or changed later.
   * Returns undefined if the file is gone or cannot be read, or if `rootDevice` is 0.
   * @param link a link in /proc that leads straight to the file, such as `/proc/PID/exe`. The call is synchronous, so
   * a path through the container's directories could block the agent.
   */
  executableState(link: string, rootDevice: number): FileState | undefined;
}

/** Loads the BPF programs that inspect processes. `probeObject` is the path of the compiled bpf/probe.bpf.c. */
export function openProcessProbe(
  native: Pick<Native, 'load'>,
  probeObject: string,
  countFailure: CountFailure,
): ProcessProbe & { close(): void } {
  const object = native.load(probeObject, { programs: PROGRAMS });
  const run = (program: (typeof PROGRAMS)[number], path: string, argument = 0): number => {
    let fd: number | undefined;
    try {
      fd = openSync(path, O_PATH);
      return object.programs.get(program)?.run(fd, argument) ?? 0;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') countFailure('process_probe');
      return 0;
    } finally {
      if (fd !== undefined) closeSync(fd);
    }
  };
  return {
    namespaceSerial: (pid, inodeNumber) => run('read_serial', `/proc/${pid}/ns/mnt`, inodeNumber),
    rootDevice: (pid) => run('read_device', `/proc/${pid}/root`),
    mountFacts: createMountReader(),
    executableState: (link, device) => toFileState(run('read_state', link, device)),
    close: () => object.close(),
  };
}
