import { expect, it } from 'vitest';
import { Printer } from '../base/line.ts';
import type { CommandContext, RunCommand } from '../cluster/command-context.ts';
import { listObjects, PODS } from '../cluster/objects.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { runProgram } from './program.ts';

it('lets a command see its own write, also without a terminal', async () => {
  const cluster = createFakeCluster();
  cluster.put(PODS, { metadata: { namespace: 'shop', name: 'web' } });
  const counts: number[] = [];
  const run: RunCommand = async ({ connect }) => {
    const { client, reader } = await connect();
    counts.push((await listObjects(reader, PODS, 'shop')).length);
    await client.request({ method: 'DELETE', path: '/api/v1/namespaces/shop/pods/web' });
    counts.push((await listObjects(reader, PODS, 'shop')).length);
  };
  const subcommands = [{ name: 'remove', summary: '', load: () => Promise.resolve(run) }];
  const { client } = cluster.api;
  const context = { connect: () => Promise.resolve({ client }) };
  await runProgram(
    { name: 'plugin', summary: '', subcommands },
    ['remove'],
    { write: () => undefined, printer: new Printer() },
    () => context as unknown as CommandContext,
  );
  expect(counts).toEqual([1, 0]);
});
