import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { ARCHITECTURES } from '../../../tools/host/architecture.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { LOGIN, type Registries, startRegistries } from '../../cluster/registry/registry-server.ts';
import { createBuilderBase } from '../../harness/images/builder-base.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { type Docker, expectImageRuns, startDocker, startDockerForTest } from './engine.ts';
import { IMAGE_NAMES, locateImage } from './pushed-images.ts';

const BASE = 'localhost/base';
const README_COMMAND = 'npm run images -- --push "$REGISTRY"';
/** A test that runs alone must first create the builder, which takes minutes. */
const BUILDER_BUDGET_MS = 1_200_000;

let directory: string;
let registries: Registries;
let docker: Docker;
beforeAll(async () => {
  docker = await startDocker('classic');
  directory = await createRunDirectory();
  registries = await startRegistries(directory);
  const base = join(directory, 'base');
  await createBuilderBase(base);
  await docker.run('import', '--change=ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin', `${base}.tar`, BASE);
  const [user = '', password = ''] = LOGIN.split(':');
  await docker.run('login', `--username=${user}`, `--password=${password}`, registries.basic);
});
afterAll(async () => {
  await docker.stop();
  await registries.stop();
});

/** Starts the README's command in a process group of its own, as a shell on a terminal would. */
async function startBuild() {
  const temporary = await mkdtemp(join(directory, 'tmp-'));
  const child = spawn('sh', ['-c', `exec ${README_COMMAND} --output "$0"`, join(directory, 'dist')], {
    cwd: REPOSITORY,
    detached: true,
    stdio: ['ignore', 'pipe', 'pipe'],
    env: {
      ...process.env,
      ...docker.env,
      REGISTRY: `${registries.basic}/team`,
      SSL_CERT_FILE: join(registries.certificates, 'ca.crt'),
      TMPDIR: temporary,
      // On Debian, the command would otherwise build without a container.
      RUNTIME_ENFORCER_ENGINE: 'docker',
      RUNTIME_ENFORCER_BASE_IMAGE: BASE,
    },
  });
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (chunk: Buffer) => (output += chunk.toString()));
  return {
    pid: child.pid ?? expect.fail('the build did not start'),
    /** Resolves to npm's exit code, once every process that can write to the terminal has ended. */
    ended: once(child, 'close').then(([code]) => code as number | null),
    output: () => output,
    async untilPrinted(pattern: RegExp) {
      const isOver = () => pattern.test(output) || child.exitCode !== null || undefined;
      await eventually(`the build prints ${String(pattern)}`, isOver, BUILDER_BUDGET_MS);
      expect(output).toMatch(pattern);
    },
    temporaryFiles: async () =>
      (await readdir(temporary)).filter((name) => name.startsWith('runtime-enforcer-')),
  };
}

it("shows apt's progress, and can be stopped while Docker creates the builder", async () => {
  const build = await startBuild();
  await build.untilPrinted(/Get:\d+ .* clang/);
  expect(await build.temporaryFiles()).toContainEqual(expect.stringContaining('-login-'));
  process.kill(build.pid, 'SIGTERM');
  await build.ended;
  expect(await build.temporaryFiles()).toEqual([]);
  expect(await docker.run('images', '--format={{.Repository}}')).toBe(`${BASE}\n`);
});

it("builds and pushes with the README's command, and both image stores pull and run the result", async () => {
  expect((await readFile(join(REPOSITORY, 'README.md'), 'utf8')).split('\n')).toContain(README_COMMAND);
  const build = await startBuild();
  expect(await build.ended, build.output().slice(-4_000)).toBe(0);
  expect(await build.temporaryFiles()).toEqual([]);
  expect(await docker.run('ps', '--all', '--quiet')).toBe('');
  const values = await readFile(join(directory, 'dist/values.yaml'), 'utf8');
  const pushed = { registry: `${registries.open}/team`, directory };
  for (const store of ['classic', 'containerd'] as const) {
    for (const { name: architecture } of ARCHITECTURES) {
      const engine = await startDockerForTest(store);
      for (const name of IMAGE_NAMES) {
        const { ref } = locateImage(pushed, name, architecture);
        const pulled = await engine.run('pull', `--platform=linux/${architecture}`, ref);
        expect(values).toContain(/^Digest: (\S+)$/m.exec(pulled)?.[1] ?? expect.fail(pulled));
        await expectImageRuns(engine, ref, architecture);
      }
    }
  }
});

// A terminal signals every process of the command, whereas `kill` or a CI system may signal only npm.
it.each([
  ['Ctrl-C', 'SIGINT', 'group'],
  ['the closing of the terminal', 'SIGHUP', 'group'],
  ['SIGTERM to all its processes', 'SIGTERM', 'group'],
  ['SIGTERM to npm', 'SIGTERM', 'npm'],
] as const)(
  'stops a second build after %s, and leaves no container and no login',
  async (_, signal, target) => {
    const build = await startBuild();
    await build.untilPrinted(/^· building in a docker container$[^]*^· installing npm packages$/m);
    expect(await docker.run('ps', '--format={{.Image}}')).toBe('localhost/runtime-enforcer/builder\n');
    expect(await build.temporaryFiles()).toContainEqual(expect.stringContaining('-login-'));

    process.kill(target === 'group' ? -build.pid : build.pid, signal);

    expect(await build.ended).not.toBe(0);
    expect(build.output()).not.toContain('· pushing');
    expect(await docker.run('ps', '--all', '--quiet')).toBe('');
    expect(await build.temporaryFiles()).toEqual([]);
  },
);
