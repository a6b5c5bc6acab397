import { existsSync } from 'node:fs';
import { mkdir, rmdir, writeFile } from 'node:fs/promises';

const ROOT = '/sys/fs/cgroup';
/** The kubelet's default. */
const PERIOD_US = 100_000;

/** A cgroup that throttles its processes as the kubelet does for a CPU limit. */
export interface CpuCgroup {
  /** The command prefix that enters the cgroup. */
  readonly enter: readonly string[];
  /** The cgroup must be empty. */
  remove(): Promise<void>;
}

/**
 * Creates a CPU cgroup, v2 or v1. It has a high weight, so that other work of the machine hardly affects it.
 * @throws Error without permission, or if the kernel has no CPU bandwidth control
 */
export async function createCpuCgroup(millicores: number): Promise<CpuCgroup> {
  const isVersion2 = existsSync(`${ROOT}/cgroup.controllers`);
  if (isVersion2) await writeFile(`${ROOT}/cgroup.subtree_control`, '+cpu');
  const directory = `${ROOT}${isVersion2 ? '' : '/cpu'}/runtime-enforcer-bench-cpu-${process.pid}`;
  const quotaUs = (PERIOD_US * millicores) / 1_000;
  const settings = isVersion2
    ? { 'cpu.max': `${quotaUs} ${PERIOD_US}`, 'cpu.weight': 2_000 }
    : { 'cpu.cfs_period_us': PERIOD_US, 'cpu.cfs_quota_us': quotaUs, 'cpu.shares': 20_480 };
  await mkdir(directory);
  try {
    for (const [file, value] of Object.entries(settings))
      await writeFile(`${directory}/${file}`, String(value));
  } catch (error) {
    await rmdir(directory);
    throw error;
  }
  return {
    enter: ['sh', '-ec', `echo $$ > ${directory}/cgroup.procs; exec "$@"`, 'sh'],
    remove: () => rmdir(directory),
  };
}
