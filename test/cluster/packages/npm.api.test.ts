import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import lock from '../../../package-lock.json' with { type: 'json' };
import { ARCHITECTURES } from '../../../tools/host/architecture.ts';
import { cachedAsset, contentKey } from '../../../tools/host/cache.ts';
import { HostCommandError, runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { createShopImage } from '../../harness/images/shop.ts';
import { expectWorkingPlugin } from './installed-plugin.ts';

const NPM_VERSIONS = { 11: '11.19.1', 12: '12.2.3' } as const;
const SYSTEM_PATH = (process.env['PATH'] ?? '')
  .split(delimiter)
  .filter((path) => !path.includes('node_modules'));
// The tests clone the repository, so they see only what is committed.
const GIT_URL = `git+file://${REPOSITORY}`;
const POD = `apiVersion: v1
kind: Pod
metadata: { name: shop, labels: { runtimeenforcer.kubewarden.io/policy: shop } }
spec: { containers: [{ name: app, image: 'example.org/shop:1.0', command: [/usr/bin/ls] }] }
---
apiVersion: runtimeenforcer.kubewarden.io/v1alpha1
kind: WorkloadPolicy
metadata: { name: shop }
spec: { mode: protect, rulesByContainer: { app: { executables: { allowed: [/usr/bin/ls] } } } }
`;

let directory: string;
let tools: string;
let imageArchive: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-npm-'));
  const specs = Object.entries(NPM_VERSIONS).map(([major, version]) => [`npm-${major}`, `npm@${version}`]);
  specs.push(['node-24', `node-linux-${process.arch}@24`]);
  const make = async (target: string): Promise<void> => {
    for (const [name = '', spec = ''] of specs) {
      await runHostCommand(['npm', 'install', '--prefer-offline', '--prefix', join(target, name), spec]);
    }
  };
  const key = contentKey(specs.flat());
  tools = await cachedAsset({ kind: 'npm-versions', key, title: 'npm 11, npm 12 and Node 24', make });
  // No installation may compile anything.
  await mkdir(join(directory, 'no-compiler'));
  for (const name of ['make', 'clang', 'g++']) {
    await writeFile(join(directory, 'no-compiler', name), `#!/bin/sh\ntouch ${directory}/compiled; exit 1`, {
      mode: 0o755,
    });
  }
  imageArchive = (await createShopImage(directory, '1.0')).tarPath;
  await writeFile(join(directory, 'pod.yaml'), POD);
});
afterAll(async () => await rm(directory, { recursive: true }));

/** A user with these versions, no compiler, and an empty directory for global packages. */
function createUser(name: string, npm: keyof typeof NPM_VERSIONS, node: 24 | 26 = 26) {
  const prefix = join(directory, name);
  const commands = [
    join(prefix, 'bin'),
    join(prefix, 'node_modules/.bin'),
    join(tools, `npm-${npm}/node_modules/.bin`),
    node === 26 ? dirname(NODE_BINARY) : join(tools, 'node-24/node_modules/.bin'),
  ];
  const path = [...commands, ...SYSTEM_PATH].join(delimiter);
  // The npm that runs the tests exports its own settings.
  const inherited = Object.keys(process.env).filter((key) => /^npm_(?!config_(registry|cache)$)/.test(key));
  const variables = [
    `PATH=${join(directory, 'no-compiler')}:${path}`,
    `XDG_CACHE_HOME=${join(prefix, 'cache')}`,
    `npm_config_prefix=${prefix}`,
    'npm_config_prefer_offline=true',
  ];
  const shell = ['env', ...inherited.map((key) => `--unset=${key}`), ...variables] as const;
  /** Returns both output streams. */
  const run = async (script: string, cwd = directory): Promise<string> =>
    await runHostCommand([...shell, 'sh', '-ec', `exec 2>&1; ${script}`], { cwd }).catch((error: unknown) =>
      expect.fail(`${script}\n${error instanceof HostCommandError ? error.stdout : String(error)}`),
    );
  return {
    prefix,
    path,
    run,
    /** Runs an installation, and then `check` outside any checkout. */
    async install(script: string, cwd = directory): Promise<void> {
      expect(await run(script, cwd)).not.toContain('EBADENGINE');
      expect(existsSync(join(directory, 'compiled')), 'a compiler ran').toBe(false);
      const check = `kubectl-runtime_enforcer check -f pod.yaml --image-archive ${imageArchive}`;
      await run(`${check}; sed 's|\\[/usr/bin/ls\\] } } }|[/usr/bin/id] } } }|' pod.yaml > denied.yaml`);
      expect(await run(`${check.replace('pod.yaml', 'denied.yaml')} || echo "exit $?"`)).toMatch(
        /\/usr\/bin\/ls.*exit 1/s,
      );
    },
  };
}

it('npm 11 installs into a project from a git URL; the agent compiles at its first use', async () => {
  const user = createUser('project', 11);
  await user.install(
    `mkdir ${user.prefix}; cd ${user.prefix}; echo {} > package.json; npm install ${GIT_URL}`,
  );
  expect(await user.run('node --version; npm --version')).toMatch(/^v26\..*\n11\./);
  await expectWorkingPlugin(user.path);

  expect(await user.run(`runtime-enforcer-agent --version || rm compiled`)).toContain('libbpf-dev');
  // The host-package suite enforces with this agent. Here it loads its addon and finds no runtime.
  const check = `PATH=${user.path} runtime-enforcer-agent check --nri-socket-path nri.sock || true`;
  expect(await user.run(check)).toMatch(/compiling the native addon.*^ok +kernel/ms);
  expect(await user.run(check)).not.toContain('compiling');
});

it.each([
  [11, ''],
  [12, '--allow-git=all'],
] as const)('npm %d installs globally from a git URL', async (npm, flags) => {
  await createUser(`git-${npm}`, npm).install(`npm install -g ${flags} ${GIT_URL}`);
});

it('npm 12 installs from a fresh clone, which the commands do not need afterwards', async () => {
  const clone = join(directory, 'clone');
  await runHostCommand(['git', 'clone', '--quiet', REPOSITORY, clone]);
  const user = createUser('from-clone', 12);
  await user.install('npm install -g --install-links .', clone);
  await user.run('rm -r dist; npm ci; test -x node_modules/node/bin/node; test ! -e dist', clone);
  await rm(clone, { recursive: true });
  await user.run('wpgen --help');
});

it('npm 12 packs a tarball that every npm installs', async () => {
  await createUser('packer', 12).run(`npm pack --pack-destination ${directory}`, REPOSITORY);
  const install = 'npm install -g --offline ./runtime-enforcer-*.tgz';
  for (const npm of [11, 12] as const) {
    const user = createUser(`tarball-${npm}`, npm);
    await user.install(install);
    await user.run('npm uninstall -g runtime-enforcer');
    expect(await readdir(join(user.prefix, 'bin'))).toEqual([]);
  }

  expect(await createUser('old-node', 11, 24).run(`${install}; wpgen --help || echo "exit $?"`)).toMatch(
    /needs Node 26\.10 or later, but this is v24.*exit 1/s,
  );
});

describe.each(['arm64', 'x64'])('on macOS for %s, where the pinned Node does not exist', (arch) => {
  /** Only the script that chooses a package of Node sees macOS. It finds no version, whatever is pinned. */
  const preload = `const script = require('node:path').basename(process.argv[1] ?? '');
    if (script.startsWith('installArchSpecificPackage')) {
      Object.defineProperties(process, { platform: { value: 'darwin' }, arch: { value: '${arch}' } });
      process.env.npm_config_before = '2020-01-01';
    }`;
  const onMac = (script: string): string =>
    `export NODE_OPTIONS=--require=${directory}/${arch}.cjs; ${script}`;

  it("the plugin and npm run images use the user's Node 26, and refuse an older one", async () => {
    const clone = join(directory, `clone-${arch}`);
    await runHostCommand(['git', 'clone', '--quiet', REPOSITORY, clone]);
    await writeFile(join(directory, `${arch}.cjs`), preload);
    const user = createUser(`mac-${arch}`, 11);
    await user.install(onMac('npm install -g --install-links .'), clone);
    expect(existsSync(join(clone, 'node_modules/node/bin/node'))).toBe(false);
    expect(await user.run(onMac('RUNTIME_ENFORCER_ENGINE=true npm run images -- --help'), clone)).toContain(
      'usage: npm run images',
    );
    expect(lock.packages).toHaveProperty([`node_modules/@esbuild/darwin-${arch}`]);

    const setup = onMac('tools/host/with-setup.sh --for npm true || true');
    expect(await createUser(`old-mac-${arch}`, 11, 24).run(setup, clone)).toContain('install Node 26');
    await rm(clone, { recursive: true });
  });
});

it.each(ARCHITECTURES)('the pinned Node exists for the images of $name', async ({ nodePackage }) => {
  const { version } = lock.packages['node_modules/node'];
  expect((await runHostCommand(['npm', 'view', `${nodePackage}@${version}`, 'version'])).trim()).toBe(
    version,
  );
});
