import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { describeUnreportedContainers } from './unreported-containers.ts';

const SHIM = 'containerd-shim -namespace';

async function describeProcesses(...processes: { command: string; bundle?: string; mounts?: string }[]) {
  const proc = await mkdtemp(join(tmpdir(), 'proc-'));
  onTestFinished(() => rm(proc, { recursive: true }));
  for (const [index, { command, bundle, mounts = 'host' }] of [{ command: 'init' }, ...processes].entries()) {
    const at = (name: string): string => join(proc, String(index + 1), name);
    for (const name of ['ns', 'cwd']) await mkdir(at(name), { recursive: true });
    await symlink(mounts, at('ns/mnt'));
    await writeFile(at('comm'), command.replace(/ .*/, '\n'));
    await writeFile(at('cmdline'), command.replaceAll(' ', '\0'));
    if (bundle !== undefined) await writeFile(at('cwd/config.json'), bundle);
  }
  return await describeUnreportedContainers(proc);
}

it('counts containers outside CRI by their creator', async () => {
  const text = await describeProcesses(
    { command: `${SHIM} moby` },
    { command: `${SHIM} moby` },
    { command: `${SHIM} default` },
    { command: `${SHIM} k8s.io`, bundle: '{}' },
    { command: 'conmon --exit-dir /run/libpod/exits' },
  );
  expect(text).toContain(
    '2 of Docker, 1 of nerdctl or ctr (namespace default), 1 of nerdctl or ctr (namespace k8s.io), 1 of Podman. Docker has',
  );
});

it('ignores pods, and runtimes inside containers', async () => {
  const text = await describeProcesses(
    { command: `${SHIM} k8s.io`, bundle: '{"annotations":{"io.kubernetes.cri.container-type":"sandbox"}}' },
    { command: `${SHIM} k8s.io` },
    { command: 'conmon --exit-dir /var/run/crio/exits' },
    { command: `${SHIM} moby`, mounts: 'container' },
  );
  expect(text).toBeUndefined();
});
