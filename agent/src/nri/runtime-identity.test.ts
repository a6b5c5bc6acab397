import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { startFakeRuntime } from '../testing/fake-runtime.ts';
import { readRuntimeIdentity } from './runtime-identity.ts';
import { NriSocketError } from './socket.ts';
import { shortTmpdir } from '../testing/short-tmpdir.ts';

let directory = '';
let socketPath = '';
beforeEach(async () => {
  directory = await mkdtemp(join(shortTmpdir(), 'runtime-enforcer-nri-'));
  socketPath = join(directory, 'nri.sock');
});
afterEach(async () => await rm(directory, { recursive: true, force: true }));

it('reads the name and version without becoming a plugin', async () => {
  const runtime = await startFakeRuntime({
    socketPath,
    requestTimeoutMs: 60_000,
    name: 'containerd',
    version: 'v2.1.9',
  });
  try {
    const asked = readRuntimeIdentity(socketPath);
    const plugin = await runtime.accept();
    await expect(plugin.configure()).rejects.toThrow('only asked for the name and version');
    expect(await asked).toEqual({ name: 'containerd', version: '2.1.9' });
    await plugin.closed;
  } finally {
    await runtime.close();
  }
});

it('times out if the runtime accepts no plugins', async () => {
  const runtime = await startFakeRuntime({ socketPath, requestTimeoutMs: 60_000 });
  try {
    expect(await readRuntimeIdentity(socketPath, 50)).toBeUndefined();
  } finally {
    await runtime.close();
  }
});

it('rejects if the socket has no listener', async () => {
  await expect(readRuntimeIdentity(socketPath)).rejects.toThrow(NriSocketError);
});
