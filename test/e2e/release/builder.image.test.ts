import { existsSync } from 'node:fs';
import { cp, mkdir, readFile, realpath, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { expect, it, onTestFinished } from 'vitest';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { bootstrapDebian } from '../../../tools/host/debian.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { LOGIN, startRegistries } from '../../cluster/registry/registry-server.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { unpackImage } from '../images/unpacked-image.ts';

const BASE = 'localhost/base';
const AUTHORITIES = '/etc/ssl/certs/ca-certificates.crt';

/** Like the Dockerfile's default base: Debian 12 with Node and npm. It also trusts what this host trusts. */
async function importBase(root: string, env: Readonly<Record<string, string>>): Promise<void> {
  const architecture = hostArchitecture().name;
  await bootstrapDebian({
    suite: 'bookworm',
    variant: 'minbase',
    architecture,
    packages: ['ca-certificates'],
    target: root,
  });
  const npm = await realpath((await runHostCommand(['sh', '-c', 'command -v npm'])).trim());
  await cp(dirname(dirname(npm)), join(root, 'usr/local/lib/npm'), { recursive: true });
  await symlink('../lib/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));
  await cp(NODE_BINARY, join(root, 'usr/local/bin/node'));
  await cp(AUTHORITIES, join(root, 'etc/host-authorities.crt'), { dereference: true });
  await runHostCommand(['tar', '-C', root, '-cf', `${root}.tar`, '.']);
  const changes = ['PATH=/usr/local/bin:/usr/sbin:/usr/bin', 'NODE_EXTRA_CA_CERTS=/etc/host-authorities.crt'];
  await runHostCommand(
    ['podman', 'import', ...changes.map((each) => `--change=ENV ${each}`), `${root}.tar`, BASE],
    { env },
  );
}

it('builds and pushes in a container of Podman, with the login of the host', async () => {
  if (!existsSync('/usr/bin/podman') || !existsSync('/usr/sbin/runc')) {
    const flags = ['-qq', '-y', '--no-remove', '--no-install-recommends'];
    await runHostCommand(['apt-get', 'install', ...flags, 'podman', 'runc'], {
      env: { DEBIAN_FRONTEND: 'noninteractive' },
    });
  }
  const directory = await createRunDirectory();
  const registries = await startRegistries(directory);
  const env = {
    CONTAINERS_STORAGE_CONF: join(directory, 'storage.conf'),
    CONTAINERS_CONF: join(directory, 'containers.conf'),
    DOCKER_CONFIG: join(directory, 'docker-config'),
    SSL_CERT_FILE: join(registries.certificates, 'ca.crt'),
    RUNTIME_ENFORCER_ENGINE: 'podman',
    RUNTIME_ENFORCER_BASE_IMAGE: BASE,
  };
  onTestFinished(async () => {
    await registries.stop();
    await runHostCommand(['sh', '-c', 'umount "$0/storage/overlay" || true', directory]);
    await rm(directory, { recursive: true });
  });
  await writeFile(
    env.CONTAINERS_STORAGE_CONF,
    `[storage]\ndriver = "overlay"\ngraphroot = "${directory}/storage"\nrunroot = "${directory}/run"\n`,
  );
  // crun rejects hybrid cgroups, and Podman's default limits can exceed those of the host.
  await writeFile(
    env.CONTAINERS_CONF,
    '[engine]\nruntime = "runc"\n[containers]\ndefault_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\n',
  );
  await mkdir(env.DOCKER_CONFIG);
  const auths = { [registries.basic]: { auth: btoa(LOGIN) } };
  await writeFile(join(env.DOCKER_CONFIG, 'config.json'), JSON.stringify({ auths }));
  await importBase(join(directory, 'base'), env);

  const output = join(directory, 'with space');
  const args = ['--push', `${registries.basic}/built`, '--output', output, 'agent'];
  const printed = await runHostCommand(['npm', 'run', 'images', '--', ...args], { cwd: REPOSITORY, env });

  expect(printed).toContain(`-f '${output}/values.yaml'`);
  const [digest = ''] = /sha256:\w+/.exec(await readFile(join(output, 'values.yaml'), 'utf8')) ?? [];
  expect(JSON.parse(await readFile(registries.blobFile(digest), 'utf8'))).toHaveProperty(
    'manifests.length',
    2,
  );
  const archive = join(output, `agent_${PRODUCT_VERSION}_linux-${hostArchitecture().name}.oci.tar`);
  const script = "require('/opt/runtime-enforcer/enforcer_native.node'); console.log('loaded')";
  const { root } = unpackImage(archive, directory);
  expect(await runHostCommand(['chroot', root, '/usr/local/bin/node', '-e', script])).toBe('loaded\n');
  expect(await runHostCommand(['podman', 'ps', '--all', '--quiet'], { env })).toBe('');
});
