import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { findScript, resolveCommands } from './path-resolution.ts';
import { readMountNamespace } from './running-programs.ts';

const DATED = '..2026_03_01_08_00_00.1111111111';
let root: string;
let child: ChildProcess;
let container: Parameters<typeof resolveCommands>[0];

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'container-files-'));
  await cp('/usr/bin/busybox', `${root}/usr/bin/busybox`);
  await mkdir(`${root}/health/${DATED}`, { recursive: true });
  await writeFile(`${root}/health/${DATED}/ping`, '#!/bin/sh\necho ready; read line\n', { mode: 0o755 });
  await writeFile(`${root}/health/sh`, '', { mode: 0o644 });
  const links = {
    bin: 'usr/bin',
    'usr/bin/sh': '/bin/busybox',
    'health/..data': DATED,
    'health/ping': '..data/ping',
    loop: 'loop',
    out: '../../../usr/bin/env',
  };
  for (const [name, target] of Object.entries(links)) await symlink(target, join(root, name));
  const started = spawn('chroot', [root, '/health/ping']);
  child = started;
  await once(started.stdout, 'data');
  const { pid = 0 } = child;
  container = { pid, mountNamespace: await readMountNamespace(pid), searchPath: '/missing:/health:/bin' };
});
afterAll(async () => {
  child.kill();
  await rm(root, { recursive: true });
});

it("resolves commands through PATH and links, within the container's root", async () => {
  expect(await resolveCommands(container, ['sh', '/health/ping', 'env', '/out', '/loop', '/usr'])).toEqual([
    { command: 'sh', executablePath: '/usr/bin/busybox' },
    { command: '/health/ping', executablePath: '/health/ping' },
    ...['env', '/out', '/loop', '/usr'].map((command) => ({ command })),
  ]);
});

it('resolves nothing in the process of another container', async () => {
  expect(await resolveCommands({ ...container, mountNamespace: 1 }, ['sh'])).toBeUndefined();
});

it('finds a running script only behind its own interpreter', async () => {
  const readFacts = (link: string) => readFile(link, 'utf8');
  expect(await findScript(container.pid, '/usr/bin/busybox', readFacts)).toEqual({
    path: '/health/ping',
    facts: '#!/bin/sh\necho ready; read line\n',
  });
  expect(await findScript(container.pid, '/usr/bin/other', readFacts)).toBeUndefined();
});
