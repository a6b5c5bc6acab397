import { existsSync } from 'node:fs';
import { mkdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { LOGIN, type Registries, startRegistries } from '../../cluster/registry/registry-server.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { workloadOf } from '../../harness/chart/rendered-pods.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';

let directory: string;
let registries: Registries;
beforeAll(async () => {
  directory = await createRunDirectory();
  registries = await startRegistries(directory);
});
afterAll(async () => {
  await registries.stop();
  await rm(directory, { recursive: true });
});

async function write(name: string, text: string): Promise<void> {
  await mkdir(dirname(join(directory, name)), { recursive: true });
  await writeFile(join(directory, name), text, { mode: 0o755 });
}

/** Runs the command as a user whose logins are in the given subdirectory. */
async function images(user: string, ...args: readonly string[]): Promise<string> {
  const home = join(directory, user);
  const env = {
    DOCKER_CONFIG: home,
    XDG_RUNTIME_DIR: home,
    XDG_CONFIG_HOME: home,
    SSL_CERT_FILE: join(registries.certificates, 'ca.crt'),
    PATH: `${home}:${process.env['PATH'] ?? ''}`,
  };
  const main = join(REPOSITORY, 'tools/release/images/main.ts');
  return await runHostCommand([NODE_BINARY, main, '--output', home, ...args, 'controller'], { env });
}

/** The controller's image in the chart, with the values that a push wrote. */
async function selectedImage(user: string, more: object = {}): Promise<string> {
  const values = parse(await readFile(join(directory, user, 'values.yaml'), 'utf8')) as object;
  return workloadOf(await renderChart({ values: { ...values, ...more } }), 'controller').container.image;
}

it("pushes one index over both architectures with the login of Docker's credential helper", async () => {
  const [Username, Secret] = LOGIN.split(':');
  await write(
    'docker/docker-credential-desktop',
    `#!/bin/sh\necho '${JSON.stringify({ Username, Secret })}'`,
  );
  await write('docker/config.json', '{ "credsStore": "desktop" }');
  await images('docker', '--push', `${registries.basic}/team/enforcer/`);

  const [name, digest = ''] = (await selectedImage('docker')).split('@');
  expect(name).toBe(`${registries.basic}/team/enforcer/controller:${PRODUCT_VERSION}`);
  const stored = `docker://${registries.open}/team/enforcer/controller:${PRODUCT_VERSION}`;
  const index = await runHostCommand(['skopeo', 'inspect', '--raw', '--tls-verify=false', stored]);
  expect(index).toBe(await readFile(registries.blobFile(digest), 'utf8'));
  expect(JSON.parse(index)).toMatchObject({
    manifests: [{ platform: { architecture: 'amd64' } }, { platform: { architecture: 'arm64' } }],
  });
  expect(await selectedImage('docker', { global: { imageRegistry: 'mirror.example' } })).toBe(
    `mirror.example/team/enforcer/controller:${PRODUCT_VERSION}@${digest}`,
  );
});

it('names the missing login, and pushes the same index after it', async () => {
  const target = `${registries.basic}/team.a`;
  await expect(images('podman', '--push', target)).rejects.toThrow(`podman login ${registries.basic}`);
  expect(existsSync(join(directory, 'podman')), 'an image was built').toBe(false);
  const auths = { [registries.basic]: { auth: btoa(LOGIN) } };
  await write('podman/containers/auth.json', JSON.stringify({ auths }));
  await images('podman', '--push', target);
  const [, digest = ''] = (await selectedImage('docker')).split('@');
  expect(await selectedImage('podman')).toBe(`${target}/controller:${PRODUCT_VERSION}@${digest}`);
});

it('uses plain HTTP only on request', async () => {
  await expect(images('plain', '--push', `${registries.open}/plain`)).rejects.toThrow('add --plain-http');
  expect(await images('plain', '--push', `${registries.open}/plain`, '--plain-http')).toContain(
    'values.yaml',
  );
});

it.each(['', 'team/enforcer', 'https://registry.example/a', 'registry.example/Team', 'registry.example/a:1'])(
  'rejects --push %j before it builds',
  async (target) => {
    await expect(images('none', '--push', target)).rejects.toThrow(
      /code 2:\nimages: --push .* expected a host/,
    );
  },
);

it('prints how to load the archives without --push', async () => {
  const [, archives = ''] = /k3d image import (.*)/.exec(await images('with space')) ?? [];
  expect(await runHostCommand(['sh', '-c', `ls ${archives}`])).toContain('with space/controller_');
});

it('states in its first line what a host without Debian and without an engine lacks', async () => {
  await write('mac/uname', '#!/bin/sh\necho Darwin');
  await symlink('/usr/bin/dirname', join(directory, 'mac/dirname'));
  const script = join(REPOSITORY, 'tools/release/images/images.sh');
  await expect(runHostCommand([script], { env: { PATH: join(directory, 'mac') } })).rejects.toThrow(
    'code 1:\nimages: neither Docker nor Podman answers, and this host cannot build without them: it is not Debian',
  );
  await write('mac/docker', '#!/bin/sh\necho permission denied >&2; exit 1');
  await expect(runHostCommand([script], { env: { PATH: join(directory, 'mac') } })).rejects.toThrow(
    'docker info: permission denied',
  );
});

it("gives the builder the proxies, npm's registry with its login and no other, and the authorities", async () => {
  const home = join(directory, 'proxied');
  await write(
    'proxied/engine',
    `#!/bin/sh\necho "$@" >> ${home}/calls; [ "$1" != cp ] || [ ! -f "$2" ] || cat "$2" >> ${home}/copied`,
  );
  await write('proxied/ca.crt', await readFile(join(registries.certificates, 'ca.crt'), 'utf8'));
  const login = '//npm.example/team/:_authToken=';
  const lines = [
    'registry=https://npm.example/team',
    `${login}\${TOKEN}`,
    '//npm.example/te/:_authToken=other',
    '//npm.example.org/:_auth=other',
  ];
  await write('proxied/npmrc', [...lines, `cafile=${home}/ca.crt`, 'noproxy=npm.example'].join('\n'));
  const env = [
    `PATH=${process.env['PATH'] ?? ''}`,
    `RUNTIME_ENFORCER_ENGINE=${home}/engine`,
    `npm_config_userconfig=${home}/npmrc`,
    'http_proxy=http://proxy.example',
    'HTTPS_PROXY=http://proxy.example',
    'TOKEN=secret',
  ];
  const script = join(REPOSITORY, 'tools/release/images/in-container.ts');
  await runHostCommand(['env', '-i', ...env, NODE_BINARY, script, '--output', home]);
  const [build, create] = (await readFile(join(home, 'calls'), 'utf8')).split('\n');
  expect(build).toContain('--build-arg=http_proxy --build-arg=HTTPS_PROXY');
  expect(build).toMatch(/--build-arg=ARCHIVE_ARCHITECTURE=(amd64|arm64) /);
  for (const name of [
    'http_proxy',
    'HTTPS_PROXY',
    'npm_config_userconfig',
    'NODE_EXTRA_CA_CERTS',
    'SSL_CERT_FILE',
  ])
    expect(create).toContain(`--env=${name}`);
  const copied = await readFile(join(home, 'copied'), 'utf8');
  expect(copied).toContain(
    `registry=https://npm.example/team\nnoproxy=npm.example\n${login}secret\n-----BEGIN CERTIFICATE`,
  );
});
