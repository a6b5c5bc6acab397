import { mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { findRuntimeProcesses } from './runtime-processes.ts';

let proc = '';
beforeEach(async () => {
  proc = await mkdtemp(join(tmpdir(), 'runtime-enforcer-proc-'));
  await addProcess(1, 'systemd', ['/sbin/init']);
});
afterEach(async () => await rm(proc, { recursive: true, force: true }));

async function addProcess(
  id: number,
  comm: string,
  args: readonly string[],
  cgroup = '0::/system.slice/x.service',
  mounts = 1,
): Promise<void> {
  await mkdir(join(proc, `${id}/ns`), { recursive: true });
  await writeFile(join(proc, `${id}/comm`), `${comm}\n`);
  await writeFile(join(proc, `${id}/cmdline`), args.map((arg) => `${arg}\0`).join(''));
  await writeFile(join(proc, `${id}/cgroup`), `${cgroup}\n`);
  await symlink(`mnt:[${mounts}]`, join(proc, `${id}/ns/mnt`));
}

const ID = 'a'.repeat(64);
const SLICE = '0::/../../kubepods-burstable.slice/kubepods-burstable-podx.slice';

describe('findRuntimeProcesses', () => {
  it('finds containerd, its configuration and the cgroup driver', async () => {
    await addProcess(20, 'containerd', [
      'containerd',
      '--config',
      '/var/run/docker/containerd/containerd.toml',
    ]);
    await addProcess(30, 'containerd', [
      '/usr/bin/containerd',
      '-c',
      '/var/lib/rancher/k3s/agent/etc/containerd/config.toml',
    ]);
    await addProcess(40, 'sleep', ['sleep'], `${SLICE}/cri-containerd-${ID}.scope`, 7);
    expect(await findRuntimeProcesses(proc)).toEqual({
      name: 'containerd',
      configuration: { file: '/var/lib/rancher/k3s/agent/etc/containerd/config.toml' },
      ociRuntime: undefined,
      cgroupDriver: 'systemd',
    });
  });

  it('finds CRI-O and the OCI runtime that conmon uses', async () => {
    await addProcess(30, 'crio', ['/usr/bin/crio', '--config-dir=/etc/crio/other.d']);
    await addProcess(31, 'conmon', ['/usr/bin/conmon', '-b', '/run/x', '-r', '/usr/libexec/crio/runc']);
    await addProcess(
      40,
      'sleep',
      ['sleep'],
      `12:memory:/../../pod0a1b2c3d-0000-4000-8000-00000000000f/${ID}`,
      7,
    );
    expect(await findRuntimeProcesses(proc)).toEqual({
      name: 'cri-o',
      configuration: { file: '/etc/crio/crio.conf', dropIns: '/etc/crio/other.d' },
      ociRuntime: 'runc',
      cgroupDriver: 'cgroupfs',
    });
  });

  it('finds the systemd driver below the cgroup root of kind', async () => {
    await addProcess(
      40,
      'sleep',
      ['sleep'],
      `0::/../../kubelet-kubepods-podx.slice/cri-containerd-${ID}.scope`,
      7,
    );
    expect(await findRuntimeProcesses(proc)).toMatchObject({ cgroupDriver: 'systemd' });
  });

  it('recognizes crun by its child cgroup', async () => {
    await addProcess(40, 'sleep', ['sleep'], `${SLICE}/cri-containerd-${ID}.scope/container`, 7);
    expect(await findRuntimeProcesses(proc)).toMatchObject({ name: undefined, ociRuntime: 'crun' });
  });

  it('ignores container processes that are named like a runtime', async () => {
    await addProcess(
      40,
      'containerd',
      ['containerd', '-c', '/tenant'],
      `${SLICE}/cri-containerd-${ID}.scope`,
      7,
    );
    expect(await findRuntimeProcesses(proc)).toMatchObject({ name: undefined, configuration: undefined });
    expect(await findRuntimeProcesses(join(proc, 'none'))).toMatchObject({ name: undefined });
  });
});
