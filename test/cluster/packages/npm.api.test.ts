import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { NODE_BINARY, REPOSITORY } from '../../../tools/host/repository.ts';
import { expectWorkingPlugin } from './installed-plugin.ts';

const SYSTEM_PATH = (process.env['PATH'] ?? '')
  .split(delimiter)
  .filter((path) => !path.includes('node_modules'));
const NO_COMPILER = { CLANG: '/nonexistent' };

let directory: string;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-npm-'));
});
afterAll(async () => await rm(directory, { recursive: true }));

const pathWith = (...directories: string[]): string => [...directories, ...SYSTEM_PATH].join(delimiter);

async function npm(
  cwd: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
): Promise<string> {
  return await runHostCommand(['npm', ...args, '--prefer-offline', '--no-audit'], { cwd, env });
}

// The tests clone the repository, so they see only what is committed.
it('installs the plugin and the agent from a git URL, on Node 20', async () => {
  const oldNode = join(directory, 'node-20');
  await npm(directory, ['install', '--prefix', oldNode, `node-linux-${process.arch}@20`], {});
  const project = join(directory, 'project');
  const commands = join(project, 'node_modules/.bin');
  const env = { PATH: pathWith(commands, join(oldNode, 'node_modules/.bin')) };
  await mkdir(project);
  await writeFile(join(project, 'package.json'), '{}');
  await npm(project, ['install', `git+file://${REPOSITORY}`], env);

  expect(await runHostCommand(['node', '--version'], { env })).toMatch(/^v20\./);
  await expectWorkingPlugin(env.PATH);
  // The host-package suite enforces with this agent. Here it loads its addon and finds no runtime.
  const check = runHostCommand(['runtime-enforcer-agent', 'check', '--nri-socket-path', 'nri.sock'], {
    cwd: project,
    env,
  });
  await expect(check).rejects.toHaveProperty('stdout', expect.stringMatching(/^ok +kernel/m));
});

it('installs globally from a git URL', async () => {
  const prefix = join(directory, 'global-git');
  const env = { PATH: pathWith(join(prefix, 'bin')), ...NO_COMPILER };
  await npm(directory, ['install', '--global', '--prefix', prefix, `git+file://${REPOSITORY}`], env);
  await expectWorkingPlugin(env.PATH);
});

it('installs a tarball globally that was packed without a compiler', async () => {
  const clone = join(directory, 'clone');
  const prefix = join(directory, 'global');
  const env = { PATH: pathWith(join(prefix, 'bin'), dirname(NODE_BINARY)), ...NO_COMPILER };
  await runHostCommand(['git', 'clone', '--quiet', REPOSITORY, clone]);
  await npm(clone, ['ci'], env);
  expect(existsSync(join(clone, 'dist')), 'npm ci builds nothing').toBe(false);
  const tarball = await npm(clone, ['pack', '--silent', '--pack-destination', directory], env);
  await rm(clone, { recursive: true });
  await npm(directory, ['install', '--global', '--offline', '--prefix', prefix, tarball.trim()], env);

  await expectWorkingPlugin(env.PATH);
  await expect(runHostCommand(['runtime-enforcer-agent', '--version'], { env })).rejects.toThrow(
    'libbpf-dev',
  );
  await npm(directory, ['uninstall', '--global', '--prefix', prefix, 'runtime-enforcer'], env);
  expect(await readdir(join(prefix, 'bin'))).toEqual([]);
});
