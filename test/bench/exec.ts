import { execFileSync } from 'node:child_process';
import { debianRoot } from '../../tools/host/debian-root.ts';
import type { PayloadItem } from '../harness/vm/guest-initramfs.ts';
import { KERNEL_SERIES } from '../harness/vm/kernel-series.ts';
import type { Measured } from './figure.ts';
import { measureInGuest } from './guest-run.ts';

const TIMEOUT_MS = 900_000;
/** Only the kernels whose title, such as `Linux 6.12`, holds this text are measured, as in the kernel tests. */
const BOOT_VARIABLE = 'RUNTIME_ENFORCER_BOOT';

/**
 * Measures the instructions per exec of all attached programs, on every kernel series. Guest time counts instructions,
 * and the kernel's statistics of BPF programs add it up.
 */
export async function benchExec(report: (measured: Measured) => void): Promise<void> {
  await measureOnEachKernel('exec.guest.ts', report, []);
}

/** The same for the checks of interpreters, libraries and scripts, and their effect on a start of Python. */
export async function benchMappings(report: (measured: Measured) => void): Promise<void> {
  const packages = [
    'python3.13-minimal',
    'libpython3.13-minimal',
    'libpython3.13-stdlib',
    'libc6',
    'libexpat1',
    'zlib1g',
    'libffi8',
  ];
  const root = await debianRoot({ kind: 'bench-python', title: 'Python', suite: 'trixie', packages });
  const source = execFileSync('tar', ['-C', root, '--exclude=gconv', '--exclude=share', '-c', 'usr'], {
    maxBuffer: 128 << 20,
  });
  await measureOnEachKernel('mappings.guest.ts', report, [{ path: '/run/payload/python.tar', source }]);
}

/** Measures what the return probes add to whole system calls, on the newest kernel without the BPF LSM. */
export async function benchProbes(report: (measured: Measured) => void): Promise<void> {
  await measureInGuest('probes.guest.ts', report, {
    kernel: '7',
    append: 'lsm=landlock,lockdown,yama',
    instructionCounted: true,
    timeoutMs: TIMEOUT_MS,
  });
}

async function measureOnEachKernel(
  file: string,
  report: (measured: Measured) => void,
  payload: readonly PayloadItem[],
): Promise<void> {
  const wanted = process.env[BOOT_VARIABLE] ?? '';
  for (const kernel of KERNEL_SERIES.filter((series) => `Linux ${series}`.includes(wanted))) {
    await measureInGuest(file, report, {
      payload,
      kernel,
      instructionCounted: true,
      timeoutMs: TIMEOUT_MS,
    });
  }
}
