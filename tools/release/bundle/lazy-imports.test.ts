import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startFakeApiServer } from '@runtime-enforcer/kube/testing/fake-api-server';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { runHostCommand } from '../../host/host-command.ts';
import { bundleProgram } from './program-bundle.ts';

let directory: string;
let api: Awaited<ReturnType<typeof startFakeApiServer>>;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'lazy-imports-'));
  api = await startFakeApiServer(({ reply }) => reply(200, { major: '1' }));
  const entryPoints = { client: join(import.meta.dirname, 'testing/client-program.ts') };
  await bundleProgram({ name: 'client', entryPoints, builtFiles: [] }, directory);
});

afterAll(async () => {
  await api.stop();
  await rm(directory, { recursive: true });
});

async function runClient(cluster: object): Promise<unknown> {
  const kubeconfig = JSON.stringify({
    'current-context': 'test',
    contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
    users: [{ name: 'test', user: {} }],
    clusters: [{ name: 'test', cluster: { server: api.url, 'insecure-skip-tls-verify': true, ...cluster } }],
  });
  return JSON.parse(await runHostCommand([process.execPath, join(directory, 'client.mjs'), kubeconfig]));
}

it("a bundled client works without loading Node's own undici", async () => {
  expect(await runClient({})).toEqual({ version: { major: '1' }, hasNodeUndici: false });
});

it("the bundle has none of the client library's generated API classes", async () => {
  const bundle = await readFile(join(directory, 'client.mjs'), 'utf8');
  expect(['createDispatcherOptions', 'listNamespacedPod'].filter((name) => bundle.includes(name))).toEqual([
    'createDispatcherOptions',
  ]);
});

it('a bundled client loads the SOCKS package when a kubeconfig needs it', async () => {
  const granted = Buffer.from([0, 0x5a, 0, 0, 0, 0, 0, 0]);
  const tunnels: Socket[] = [];
  const proxy = createServer((socket) => {
    socket.once('data', () => {
      const tunnel = connect(Number(new URL(api.url).port), '127.0.0.1');
      tunnels.push(tunnel);
      for (const end of [socket, tunnel]) end.on('error', () => end.destroy());
      socket.write(granted);
      socket.pipe(tunnel).pipe(socket);
    });
  });
  onTestFinished(() => void proxy.close());
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const { port } = proxy.address() as AddressInfo;
  expect(await runClient({ 'proxy-url': `socks4://127.0.0.1:${port}` })).toMatchObject({
    version: { major: '1' },
  });
  expect(tunnels).toHaveLength(1);
});
