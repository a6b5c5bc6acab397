import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readConfiguration } from './configuration-files.ts';
import { parseContainerdConfiguration, parseCrioConfiguration } from './runtime-configuration.ts';

let directory = '';
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-configuration-'));
});
afterEach(async () => await rm(directory, { recursive: true, force: true }));

async function write(files: Readonly<Record<string, string>>): Promise<void> {
  for (const [name, text] of Object.entries(files)) {
    await mkdir(dirname(join(directory, name)), { recursive: true });
    await writeFile(join(directory, name), text);
  }
}

async function containerd(version: string | undefined, files: Readonly<Record<string, string>>) {
  await write(files);
  const runtime = { name: 'containerd', version };
  const file = await readConfiguration({ file: join(directory, 'config.toml') }, runtime);
  return parseContainerdConfiguration(file ?? expect.fail('there is no configuration'), runtime);
}

async function crio(version: string | undefined, files: Readonly<Record<string, string>>) {
  await write({ 'crio.conf.d/empty.conf': '', ...files });
  const runtime = { name: 'cri-o', version };
  const paths = { file: join(directory, 'crio.conf'), dropIns: join(directory, 'crio.conf.d') };
  const file = await readConfiguration(paths, runtime);
  return parseCrioConfiguration(file ?? expect.fail('there is no configuration'), runtime);
}

/** The output of `containerd config default`, with the systemd driver. */
const CONTAINERD_1_7 = `disabled_plugins = []
imports = []
oom_score = 0
plugin_dir = ""
required_plugins = []
root = "/var/lib/containerd"
version = 2

[grpc]
  address = "/run/containerd/containerd.sock"
  gid = 0

[plugins]

  [plugins."io.containerd.grpc.v1.cri"]
    sandbox_image = "registry.k8s.io/pause:3.8"

    [plugins."io.containerd.grpc.v1.cri".containerd]
      default_runtime_name = "runc"
      snapshotter = "overlayfs"

      [plugins."io.containerd.grpc.v1.cri".containerd.default_runtime]
        runtime_type = ""

        [plugins."io.containerd.grpc.v1.cri".containerd.default_runtime.options]

      [plugins."io.containerd.grpc.v1.cri".containerd.runtimes]

        [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
          privileged_without_host_devices = false
          runtime_type = "io.containerd.runc.v2"

          [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
            BinaryName = ""
            SystemdCgroup = true

  [plugins."io.containerd.nri.v1.nri"]
    disable = true
    disable_connections = false
    plugin_request_timeout = "2s"
    socket_path = "/var/run/nri/nri.sock"
`;

const CONTAINERD_2 = `version = 3
imports = ['/etc/none/*.toml', 'conf.d/*.toml']

[plugins.'io.containerd.cri.v1.runtime'.containerd]
  default_runtime_name = 'crun'

[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.crun]
  runtime_type = 'io.containerd.runc.v2'
  options = { BinaryName = '/usr/bin/crun', SystemdCgroup = true }
`;

describe("containerd's configuration", () => {
  it('disables NRI by default in 1.7', async () => {
    expect(await containerd('1.7.24', { 'config.toml': CONTAINERD_1_7 })).toEqual({
      ociRuntime: 'runc',
      cgroupDriver: 'systemd',
      nri: false,
      nriRemedy: undefined,
      nriSocket: '/var/run/nri/nri.sock',
      validator: false,
    });
    const on = CONTAINERD_1_7.replace('disable = true', 'disable = false').replaceAll('\n', '\r\n');
    expect(await containerd('1.7.24', { 'config.toml': on })).toMatchObject({ nri: true });
  });

  it('enables NRI by default in 2, and can enable the validator in an import', async () => {
    const found = { ociRuntime: 'crun', cgroupDriver: 'systemd', nri: true, validator: false };
    expect(await containerd('2.2.1', { 'config.toml': CONTAINERD_2 })).toMatchObject(found);
    const section = '[plugins."io.containerd.nri.v1.nri".default_validator]\nenable = true\n';
    const files = { 'config.toml': CONTAINERD_2, 'conf.d/50-nri.toml': section };
    expect(await containerd('2.2.1', files)).toMatchObject({ ...found, validator: true });
    expect(await containerd('2.1.4', files)).toMatchObject({ ...found, validator: false });
    expect(await containerd(undefined, files)).toMatchObject({ nri: undefined, validator: undefined });
  });

  it('merges imports according to the version', async () => {
    const nri = '[plugins."io.containerd.nri.v1.nri"]\n';
    const files = {
      'config.toml': `version = 2\nimports = ["b.toml"]\n${nri}disable = false\nsocket_path = "/run/x.sock"`,
      'b.toml': `version = 2\nimports = ["config.toml"]\n${nri}disable_connections = false`,
    };
    expect(await containerd('2.1.0', files)).toMatchObject({ nri: true, nriSocket: '/run/x.sock' });
    // 1.7 replaces the whole section, which disables NRI again.
    expect(await containerd('1.7.24', files)).toMatchObject({ nri: false, nriSocket: undefined });
  });

  it.each([
    [
      'disabled_plugins = ["io.containerd.nri.v1.nri"]',
      'Remove io.containerd.nri.v1.nri from disabled_plugins',
    ],
    [
      '[plugins."io.containerd.nri.v1.nri"]\ndisable_connections = true',
      'Set disable_connections = false in [plugins."io.containerd.nri.v1.nri"]',
    ],
  ])('can block plugins: %s', async (text, nriRemedy) => {
    expect(await containerd('2.1.0', { 'config.toml': text })).toMatchObject({ nri: false, nriRemedy });
  });

  it('names another shim by its runtime type', async () => {
    const cri = '[plugins."io.containerd.grpc.v1.cri".containerd';
    const text = `${cri}]\ndefault_runtime_name = "sandboxed"\n${cri}.runtimes.sandboxed]\nruntime_type = "io.containerd.runsc.v1"`;
    expect(await containerd('1.7.24', { 'config.toml': text })).toMatchObject({
      ociRuntime: 'runsc',
      cgroupDriver: undefined,
    });
  });

  it('uses defaults without a file, and is unknown without a directory', async () => {
    expect(await containerd('2.2.0', {})).toMatchObject({
      ociRuntime: 'runc',
      cgroupDriver: 'cgroupfs',
      nri: true,
      validator: false,
    });
    const missing = { file: join(directory, 'none/config.toml') };
    expect(await readConfiguration(missing, { name: 'containerd', version: '2.2.0' })).toBeUndefined();
  });

  it('reports invalid TOML with file and line, without its content', async () => {
    await expect(containerd('2.2.0', { 'config.toml': 'version = 3\n[plugins\n' })).rejects.toThrow(
      /\/config\.toml cannot be read: line 2: [^\n]+$/,
    );
  });
});

describe("CRI-O's configuration", () => {
  const DEFAULT = `[crio.image]
signature_policy = "/etc/crio/policy.json"

[crio.runtime]
default_runtime = "crun"

[crio.runtime.runtimes.crun]
runtime_path = "/usr/libexec/crio/crun"
runtime_root = "/run/crun"
monitor_path = "/usr/libexec/crio/conmon"

[crio.runtime.runtimes.runc]
runtime_path = "/usr/libexec/crio/runc"
`;

  it('applies drop-ins over the defaults in name order', async () => {
    const files = { 'crio.conf.d/10-crio.conf': DEFAULT };
    const found = { ociRuntime: 'crun', cgroupDriver: 'systemd', nri: true, validator: false };
    expect(await crio('1.36.0', files)).toMatchObject(found);
    expect(await crio('1.29.1', files)).toMatchObject({ nri: false });
    const more = {
      'crio.conf': '[crio.runtime]\ncgroup_manager = "systemd"\n#default_runtime = "x"\n',
      'crio.conf.d/20-first.conf': '[crio.runtime]\ndefault_runtime = "runc"\ncgroup_manager = "cgroupfs"',
      'crio.conf.d/99-nri/a.conf':
        '[crio.nri]\nenable_nri = true\n[crio.nri.default_validator]\nnri_enable_default_validator = true',
    };
    expect(await crio('1.36.0', more)).toMatchObject({
      ociRuntime: 'runc',
      cgroupDriver: 'cgroupfs',
      nri: true,
      validator: true,
    });
    expect(await crio('1.29.1', {})).toMatchObject({ nri: true, validator: false });
  });

  it('rejects a quoted boolean', async () => {
    await expect(crio('1.36.0', { 'crio.conf': '[crio.nri]\nenable_nri = "false"' })).rejects.toThrow(
      'enable_nri in the configuration of the container runtime: expected true or false, without quotes',
    );
  });

  it('can block plugins', async () => {
    const text = '[crio.nri]\nnri_disable_connections = true';
    expect(await crio('1.36.0', { 'crio.conf': text })).toMatchObject({
      nri: false,
      nriRemedy: 'Set nri_disable_connections = false in [crio.nri]',
    });
  });
});
