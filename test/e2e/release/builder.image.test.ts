import { existsSync } from 'node:fs';
import { chmod, readdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it, onTestFinished } from 'vitest';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { LOGIN, startRegistries } from '../../cluster/registry/registry-server.ts';
import { createBuilderBase } from '../../harness/images/builder-base.ts';
import { writeFiles } from '../../harness/images/debian-layer.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { unpackImage } from '../images/unpacked-image.ts';

const BASE = 'localhost/base';
const UID = '61000';
/** The user exists only in the mount namespace of its commands. */
const ACCOUNT_FILES = {
  passwd: `root:x:0:0::/root:/bin/sh\ntester:x:${UID}:${UID}::/:/bin/sh\n`,
  subuid: 'tester:200000:65536\n',
  subgid: 'tester:200000:65536\n',
};
const AS_USER = `for file in ${Object.keys(ACCOUNT_FILES).join(' ')}; do mount --bind "$0/$file" /etc/$file; done
exec setpriv --reuid=${UID} --regid=${UID} --clear-groups env -i "$@"`;
/** The variables of this host that the user needs to reach the package registries. */
const INHERITED = /^(?:(?:https?|no)_proxy|NODE_EXTRA_CA_CERTS|RUNTIME_ENFORCER_DEBIAN_MIRROR)$/i;
/** crun rejects hybrid cgroups, and Podman's default limits can exceed those of the host. */
const PODMAN_CONFIG = `[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
`;
/** Pushes to `$0`, sends SIGTERM to npm once the build's container runs, and prints npm's exit code. */
const INTERRUPTED_BUILD = `mkdir ~/tmp
TMPDIR=~/tmp npm run images -- --push "$0" > ~/log 2>&1 &
until grep -qs 'installing npm packages' ~/log; do kill -0 $!; sleep 0.2; done
kill $!
wait $! || echo $?`;

async function installPodman(): Promise<void> {
  if (['/usr/bin/podman', '/usr/sbin/runc', '/usr/bin/newuidmap'].every((file) => existsSync(file))) return;
  const flags = ['-qq', '-y', '--no-remove', '--no-install-recommends'];
  await runHostCommand(['apt-get', 'install', ...flags, 'podman', 'runc', 'uidmap'], {
    env: { DEBIAN_FRONTEND: 'noninteractive' },
  });
}

/** Gives a user `home`, with a copy of the sources. Returns a function that runs a command there as that user. */
async function createUser(
  home: string,
  variables: Readonly<Record<string, string>>,
): Promise<(...argv: readonly string[]) => Promise<string>> {
  await writeFiles(home, { ...ACCOUNT_FILES, '.config/containers/containers.conf': PODMAN_CONFIG });
  const script = `mkdir "$0/clone" "$0/run"
    git ls-files -z | xargs -0 cp --parents --preserve=mode -t "$0/clone"
    chown -R ${UID}:${UID} "$0"`;
  await runHostCommand(['sh', '-ec', script, home], { cwd: REPOSITORY });
  const registry = (await runHostCommand(['npm', 'config', 'get', 'registry'])).trim();
  const settings = [
    ...Object.entries(process.env).filter(([name]) => INHERITED.test(name)),
    ...Object.entries({
      ...variables,
      HOME: home,
      XDG_RUNTIME_DIR: `${home}/run`,
      npm_config_registry: registry,
    }),
  ].map((pair) => pair.join('='));
  return async (...argv) =>
    await runHostCommand(['unshare', '--mount', 'sh', '-ec', AS_USER, home, ...settings, ...argv], {
      cwd: join(home, 'clone'),
    });
}

it('builds and pushes with Podman as a user without root, with the login and the authorities of the host', async () => {
  await installPodman();
  const directory = await createRunDirectory();
  await chmod(directory, 0o755);
  const registries = await startRegistries(directory);
  onTestFinished(async () => {
    await registries.stop();
    await rm(directory, { recursive: true });
  });
  const [home, base] = [join(directory, 'home'), join(directory, 'base')];
  await createBuilderBase(base);
  const auths = { [registries.basic]: { auth: btoa(LOGIN) } };
  await writeFiles(home, { '.docker/config.json': JSON.stringify({ auths }) });
  const asUser = await createUser(home, {
    PATH: `${base}/usr/local/bin:/usr/sbin:/usr/bin`,
    SSL_CERT_FILE: join(registries.certificates, 'ca.crt'),
    RUNTIME_ENFORCER_ENGINE: 'podman',
    RUNTIME_ENFORCER_BASE_IMAGE: BASE,
  });
  // This ends the process that holds Podman's user namespace.
  onTestFinished(async () => {
    await asUser('podman', 'system', 'migrate');
  });
  expect(await asUser('podman', 'info', '--format={{.Host.Security.Rootless}}')).toBe('true\n');
  await asUser(
    'podman',
    'import',
    '--change=ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin',
    `${base}.tar`,
    BASE,
  );

  const output = join(home, 'with space');
  const printed = await asUser(
    'npm',
    'run',
    'images',
    '--',
    '--push',
    `${registries.basic}/built`,
    '--output',
    output,
    'agent',
  );

  expect(printed).toContain(`-f '${output}/values.yaml'`);
  const [digest = ''] = /sha256:\w+/.exec(await readFile(join(output, 'values.yaml'), 'utf8')) ?? [];
  expect(JSON.parse(await readFile(registries.blobFile(digest), 'utf8'))).toHaveProperty(
    'manifests.length',
    2,
  );
  const archive = join(output, `agent_${PRODUCT_VERSION}_linux-${hostArchitecture().name}.oci.tar`);
  expect((await stat(archive)).uid).toBe(Number(UID));
  const script = "require('/opt/runtime-enforcer/enforcer_native.node'); console.log('loaded')";
  const { root } = unpackImage(archive, directory);
  expect(await runHostCommand(['chroot', root, '/usr/local/bin/node', '-e', script])).toBe('loaded\n');
  expect(await asUser('podman', 'ps', '--all', '--quiet')).toBe('');
  const cache = await asUser(
    'podman',
    'volume',
    'inspect',
    '--format={{.Mountpoint}}',
    'runtime-enforcer-cache',
  );
  expect(await readdir(join(cache.trim(), 'npm'))).toContain('_cacache');

  expect(await asUser('sh', '-ec', INTERRUPTED_BUILD, `${registries.basic}/built`)).toBe('143\n');
  expect(await asUser('podman', 'ps', '--all', '--quiet')).toBe('');
  expect(await readdir(join(home, 'tmp'))).not.toContainEqual(expect.stringMatching(/^runtime-enforcer-/));
});
