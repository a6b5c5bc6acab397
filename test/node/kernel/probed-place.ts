// A place with a forbidden program, interpreter and library, for the tests of return probes and of restarts.

import { execFile } from 'node:child_process';
import { copyFile, writeFile } from 'node:fs/promises';
import { promisify } from 'node:util';
import { policyWith } from '@runtime-enforcer/api/testing/rules-example';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { PROGRAMS, releaseDirectory } from '../../harness/kernel/guest-files.ts';
import type { UntaggedRelease } from '../../harness/released/releases.ts';
import { createPlace, type Place } from './bound-place.ts';
import type { Kernel } from './kernel.ts';

export const ALLOWED = '/usr/bin/allowed';
/** Prints a line if it runs. The library and the script's interpreter are this file too. */
export const FORBIDDEN = '/tmp/dropped';
/** A file of the image whose interpreter is forbidden. */
export const SCRIPT = '/app/script';
const FILE_USE = '/opt/fileuse';
const EXECUTABLES = { imageFiles: 'All', drift: 'Deny', libraries: 'Deny' };

/** An exec, an interpreter, an mmap and an mprotect. */
export const FORBIDDEN_CALLS = [
  [FORBIDDEN],
  [SCRIPT],
  [FILE_USE, 'exec', FORBIDDEN, '1'],
  [FILE_USE, 'protect', FORBIDDEN, '1'],
];
export const ALLOWED_CALLS = [
  [ALLOWED],
  [FILE_USE, 'exec', ALLOWED, '1'],
  [FILE_USE, 'protect', ALLOWED, '1'],
  [FILE_USE, 'read', FORBIDDEN, '1'],
];
export const DENIED = ['EPERM', 'EPERM', 'exit 66', 'exit 66'];
export const RAN = ['ran', 'ran', 'ran', 'ran'];

export function imagePolicy(mode: 'protect' | 'monitor' = 'protect'): WorkloadPolicy {
  return policyWith({ executables: EXECUTABLES }, { mode });
}

export async function createProbedPlace(kernel: Kernel, name: string): Promise<Place> {
  await writeFile('/run/probed-script', `#!${FORBIDDEN}\n`, { mode: 0o755 });
  const files = { [SCRIPT]: '/run/probed-script', [FILE_USE]: `${PROGRAMS}/fileuse` };
  const place = await createPlace(kernel, name, [], { files });
  await copyFile(`${PROGRAMS}/marker`, `/proc/${place.pid}/root${FORBIDDEN}`);
  return place;
}

/** Runs the agent of a release, which binds the place to the image policy and then ends. */
export async function enforceWithRelease(
  { name }: UntaggedRelease,
  { cgroup, level, pid, mountNamespace }: Place,
  maps: { readonly pinRoot: string; readonly capacity: number },
): Promise<void> {
  const policy = {
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'image', namespace: 'kernel' },
    spec: { mode: 'protect', rulesByContainer: { app: { executables: EXECUTABLES } } },
  };
  const task = { ...maps, cgroup, level, pid, mountNamespace, container: 'app', policies: [policy] };
  await promisify(execFile)(process.execPath, [`${releaseDirectory(name)}/pins.mjs`, JSON.stringify(task)]);
}
