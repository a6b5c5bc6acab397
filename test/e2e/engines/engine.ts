/** Starts Docker or Podman with an empty image store, and runs the product's images with it. */
import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, onTestFinished } from 'vitest';
import type { ArchitectureName } from '../../../tools/host/architecture.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_IN_IMAGE } from '../../../tools/release/images/base-layer.ts';
import { startServer } from '../../harness/control-plane/server-process.ts';
import { writeFiles } from '../../harness/images/debian-layer.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { containerCgroup } from './namespaces.ts';
import { dockerRoot, podmanRoot, runcBinary } from './programs.ts';

export interface Engine {
  /** The variables with which the engine's client finds this engine. */
  readonly env: Readonly<Record<string, string>>;
  /** Runs the engine's client, and returns its output. */
  run(...args: readonly string[]): Promise<string>;
}

export interface Docker extends Engine {
  stop(): Promise<void>;
}

/** The storage driver that `docker info` reports for each image store. */
const DOCKER_DRIVERS = { classic: 'overlay2', containerd: 'overlayfs' };
export type DockerStore = keyof typeof DOCKER_DRIVERS;

export async function startDocker(store: DockerStore): Promise<Docker> {
  const cgroup = containerCgroup();
  const [root, runc] = [await dockerRoot(), await runcBinary()];
  const [directory, state] = [await mkdtemp(join(tmpdir(), 'docker-')), await mkdtemp('/run/docker-')];
  const env = {
    PATH: [join(root, 'usr/bin'), join(root, 'usr/sbin'), dirname(runc), process.env['PATH']].join(':'),
    DOCKER_HOST: `unix://${state}/docker.sock`,
    DOCKER_CONFIG: directory,
  };
  await writeFiles(directory, {
    'config.json': JSON.stringify({ cliPluginsExtraDirs: [join(root, 'usr/libexec/docker/cli-plugins')] }),
    // The plugin `opt` would create /opt/containerd on the host.
    'containerd.toml': `version = 2
root = '${directory}/containerd'
state = '${state}/containerd'
disabled_plugins = ['io.containerd.grpc.v1.cri', 'io.containerd.internal.v1.opt']
grpc.address = '${state}/containerd.sock'
`,
    'daemon.json': JSON.stringify({
      hosts: [env.DOCKER_HOST],
      containerd: `${state}/containerd.sock`,
      'data-root': join(directory, 'data'),
      'exec-root': join(state, 'exec'),
      pidfile: join(state, 'pid'),
      'cgroup-parent': cgroup,
      // The build uses the host's network and the other containers use none, so Docker needs no bridge.
      bridge: 'none',
      iptables: false,
      features: { 'containerd-snapshotter': store === 'containerd' },
    }),
  });
  const start = (name: string, option: string) =>
    startServer(name, ['env', `PATH=${env.PATH}`, name, option], join(directory, `${name}.log`));
  const containerd = start('containerd', `--config=${directory}/containerd.toml`);
  const dockerd = start('dockerd', `--config-file=${directory}/daemon.json`);
  const run: Engine['run'] = async (...args) => await runHostCommand(['docker', ...args], { env });
  await eventually('Docker answers', async () => await run('version')).catch(async (cause: unknown) => {
    throw new Error(`${await containerd.logTail()}\n${await dockerd.logTail()}`, { cause });
  });
  expect(await run('info', '--format={{.Driver}}')).toBe(`${DOCKER_DRIVERS[store]}\n`);
  return {
    env,
    run,
    async stop() {
      await dockerd.stop();
      await containerd.stop();
    },
  };
}

/** Starts a Docker that stops at the end of the current test. */
export async function startDockerForTest(store: DockerStore): Promise<Engine> {
  const docker = await startDocker(store);
  onTestFinished(async () => await docker.stop());
  return docker;
}

export async function createPodman(): Promise<Engine> {
  const root = await podmanRoot();
  const [directory, state] = [await mkdtemp(join(tmpdir(), 'podman-')), await mkdtemp('/run/podman-')];
  await writeFiles(directory, {
    // Podman's default limits can exceed those of the host.
    'containers.conf': `[containers]
default_ulimits = ['nofile=4096:4096', 'nproc=4096:4096']
seccomp_profile = '${root}/share/containers/seccomp.json'
[engine]
runtime = 'runc'
runtimes.runc = ['${await runcBinary()}']
conmon_path = ['${root}/bin/conmon']
helper_binaries_dir = ['${root}/lib/podman']
cgroup_manager = 'cgroupfs'
events_logger = 'none'
tmp_dir = '${state}/tmp'
[network]
network_config_dir = '${directory}/networks'
`,
    'storage.conf': `[storage]\ndriver = 'overlay'\ngraphroot = '${directory}/data'\nrunroot = '${state}/run'\n`,
    '.config/containers/policy.json': JSON.stringify({ default: [{ type: 'insecureAcceptAnything' }] }),
  });
  const env = {
    HOME: directory,
    CONTAINERS_CONF: join(directory, 'containers.conf'),
    CONTAINERS_STORAGE_CONF: join(directory, 'storage.conf'),
  };
  return { env, run: async (...args) => await runHostCommand([join(root, 'bin/podman'), ...args], { env }) };
}

/** Checks that the engine's store has the image for this architecture, and that the image's program starts. */
export async function expectImageRuns(
  engine: Engine,
  ref: string,
  architecture: ArchitectureName,
): Promise<void> {
  const run = [
    'run',
    '--rm',
    '--pull=never',
    '--network=none',
    '--read-only',
    `--platform=linux/${architecture}`,
    `--cgroup-parent=${containerCgroup()}`,
  ];
  let [plain, node] = [[ref], [`--entrypoint=${NODE_IN_IMAGE}`, ref]];
  if (architecture === 'arm64') {
    // The emulator is started explicitly, because registering it with binfmt_misc would change the host.
    const emulated = [
      `--volume=${await dockerRoot()}/usr/bin/qemu-aarch64:/qemu:ro`,
      '--entrypoint=/qemu',
      ref,
    ];
    const entrypoint = await engine.run('image', 'inspect', '--format={{json .Config.Entrypoint}}', ref);
    plain = [...emulated, ...(JSON.parse(entrypoint) as string[])];
    node = [...emulated, NODE_IN_IMAGE];
  }
  expect(await engine.run(...run, ...plain, '--version'), ref).toBe(`${PRODUCT_VERSION}\n`);
  if (!ref.includes('/agent:')) return;
  // `--version` does not load the agent's addon, which needs more libraries than Node.
  const script = "require('/opt/runtime-enforcer/enforcer_native.node'); process.arch";
  expect(await engine.run(...run, ...node, '--print', script)).toBe(
    architecture === 'amd64' ? 'x64\n' : 'arm64\n',
  );
}
