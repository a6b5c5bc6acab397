import { randomBytes } from 'node:crypto';
import { appendFile, copyFile, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { buildTestImages } from '../images/build.ts';
import type { SuiteScope } from '../runner/report.ts';
import { clangKernelAsset } from './assets-clang-kernel.ts';
import { diskAsset } from './assets-disk.ts';
import { kernelAsset } from './assets-kernel.ts';
import { qemuAsset } from './assets-qemu.ts';
import type { ContainerdOptions } from './containerd-config.ts';
import { GuestError, explainEnd } from './guest-error.ts';
import { type PayloadItem, createRunArchive } from './guest-initramfs.ts';
import { createGuestOutput } from './guest-output.ts';
import { runGuestProcess } from './guest-process.ts';
import type { KernelSeries } from './kernel-series.ts';
import { createRunDirectory } from './run-directory.ts';
import { printProgress } from '../../../tools/host/progress.ts';
import { type GuestNetwork, type InstructionCounting, qemuArguments } from './qemu-command.ts';

export type { KernelSeries } from './kernel-series.ts';

const DEFAULT_CPUS = 2;
const DEFAULT_MEMORY_MIB = 2_048;
const MARK_BYTES = 8;
const BOOT_TIMEOUT_MS = 180_000;
/**
 * Go's runtime sleeps for microseconds, and each timer interrupt is slow to emulate. With coarse timers a container
 * starts in two thirds of the time.
 */
export const COARSE_TIMERS = 'highres=off';

export interface GuestOptions extends ContainerdOptions {
  /** A series of Debian's kernels, or Linux 6.12 built with Clang for amd64. */
  kernel: KernelSeries | 'clang';
  /** The default is amd64. Native programs in the payload must match. */
  architecture?: ArchitectureName;
  /** The default is 2, or 1 for an instruction-counted guest. */
  cpus?: number;
  memoryMib?: number;
  /** Added to the kernel's command line, such as `preempt=full`. */
  append?: string;
  /** Guest time is the number of executed instructions; one processor. */
  instructionCounted?: InstructionCounting;
  /** `hybrid` is systemd's layout of that name: controllers in version 1, version 2 at `/sys/fs/cgroup/unified`. */
  cgroups?: 'v2' | 'hybrid';
  /** Adds a network interface. */
  network?: GuestNetwork;
  /** A disk from {@link diskAsset}, instead of the default. */
  disk?: string;
  /** A file system image, which appears as `/dev/vdb`. */
  secondDisk?: string;
  /** Reboots after a reset or panic, and keeps the disk's content. By default the guest stops. */
  mayReboot?: true;
  /** Kills the guest. */
  signal?: AbortSignal;
  payload: readonly PayloadItem[];
  /** Runs as root, found in PATH, in `/`. */
  command: readonly string[];
  env?: Readonly<Record<string, string>>;
  /** From power-on to power-off. */
  timeoutMs: number;
  /** Receives each line of the command's output. */
  onLine?: (line: string) => void;
}

export interface GuestResult {
  exitCode: number;
  /** The command's standard output and standard error, interleaved. */
  output: string;
  /** The output of the kernel and the start script. */
  consoleLog: string;
  /** From power-on to power-off. */
  durationMs: number;
  /** From power-on until the command started, by the guest's clock. */
  readySeconds: number;
}

/** `npm test` keeps every core busy. A second emulated CPU would then only add a third to the cost of a guest. */
export function guestCpus(scope: SuiteScope): number {
  return scope === 'part' ? 1 : DEFAULT_CPUS;
}

/**
 * Boots a guest, runs one command and powers off. Waits while all guest slots are in use. A failing
 * command is reported through `exitCode`.
 *
 * @throws GuestError with the end of the console when the guest fails to boot, panics, times out or stops early
 */
export async function runInGuest(options: GuestOptions): Promise<GuestResult> {
  const { architecture = 'amd64' } = options;
  const [qemu, kernel, disk] = await Promise.all([
    qemuAsset(architecture),
    options.kernel === 'clang' ? clangKernelAsset() : kernelAsset(options.kernel, architecture),
    guestDisk(options, architecture),
  ]);
  const mark = `@guest-${randomBytes(MARK_BYTES).toString('hex')}`;
  const instructionCounted = options.instructionCounted ?? false;
  const directory = await createRunDirectory();
  try {
    const initramfs = join(directory, 'initramfs');
    await copyFile(kernel.modulesArchive, initramfs);
    const run = {
      ...options,
      architecture,
      mark,
      cgroups: options.cgroups ?? 'v2',
      env: { TERM: 'dumb', NO_COLOR: '1', ...options.env },
    };
    await appendFile(initramfs, await createRunArchive(run));
    const consoleLog = join(directory, 'console.log');
    const machine = {
      architecture,
      kernelImage: kernel.image,
      initramfs,
      disk,
      consoleLog,
      cpus: options.cpus ?? (instructionCounted === false ? DEFAULT_CPUS : 1),
      memoryMib: options.memoryMib ?? DEFAULT_MEMORY_MIB,
      append: `${options.containerd === true ? COARSE_TIMERS : ''} ${options.append ?? ''}`,
      instructionCounted,
      ...(options.secondDisk !== undefined && { secondDisk: options.secondDisk }),
      ...(options.mayReboot === true && { mayReboot: true }),
      ...(options.network !== undefined && { network: options.network }),
    };
    const output = createGuestOutput(mark, options.onLine ?? (() => undefined));
    const ended = await runGuestProcess({
      argv: [...qemu.command, ...qemuArguments(machine)],
      env: { ...qemu.env, TMPDIR: directory },
      directory,
      output,
      timeoutMs: options.timeoutMs,
      bootTimeoutMs: BOOT_TIMEOUT_MS,
      progress: printProgress,
      ...(options.signal !== undefined && { signal: options.signal }),
    });
    const text = (await readFile(consoleLog, 'utf8').catch(() => '')).replaceAll('\r', '');
    const { exitCode, readySeconds } = output;
    if (exitCode === undefined || readySeconds === undefined) {
      throw new GuestError(explainEnd(ended, text, output), options, text, output.text);
    }
    return { exitCode, output: output.text, consoleLog: text, durationMs: ended.durationMs, readySeconds };
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

async function guestDisk(options: GuestOptions, architecture: ArchitectureName): Promise<string> {
  if (options.disk !== undefined) return options.disk;
  const suite = options.containerdVersion === '1.7' ? 'trixie' : 'forky';
  const images = options.containerd === true ? await buildTestImages(printProgress, architecture) : [];
  const kind = images.length === 0 ? 'disk' : 'disk-with-images';
  return await diskAsset(images, kind, { suite, architecture });
}
