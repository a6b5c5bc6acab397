import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const REFUSES = 'protect mode refuses to start its pods, because the agent cannot check them';

async function runExemptions(cluster: MemoryCluster, preview: string): Promise<void> {
  const commands = Array.from(
    preview.matchAll(/^ {2}kubectl runtime-enforcer (policy monitor .*)/gm),
    ([, line]) => line,
  );
  expect(commands).toHaveLength(1);
  await cluster.run(`${commands.join('')} --wait`);
}

it.each(['cluster', 'namespace shop'])(
  'protect %s names a sandboxed workload, and its command lets it start',
  async (scope) => {
    const cluster = await startCluster();
    cluster.api.put('/apis/node.k8s.io/v1/runtimeclasses/isolated', { metadata: {}, handler: 'runsc' });
    const web = await cluster.deploy('web');
    const builder = await cluster.deploy('builder', { runtimeClassName: 'isolated' });
    const preview = await cluster.run(`protect ${scope} --mode protect --yes`);
    expect(preview).toContain(
      `Deployment shop/builder: ${REFUSES} (RuntimeClass isolated has a kernel of its own)`,
    );
    const startsAgain = async () => {
      builder.pod.delete();
      await cluster.advance('30s');
      return builder.pod.isRunning;
    };
    expect(await startsAgain()).toBe(false);

    await runExemptions(cluster, preview);
    expect(await startsAgain()).toBe(true);
    expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
    expect(await cluster.run(`protect ${scope} --mode protect --yes`)).not.toContain(REFUSES);

    const policy = scope === 'cluster' ? 'cluster-policy' : 'only-images';
    expect(await cluster.run(`policy protect ${policy} --workload deploy/builder --wait`)).toContain(REFUSES);
    expect(await startsAgain()).toBe(false);
  },
);

it("knows a sandbox of any name from the agent's Event, and exempts a bare pod by its image", async () => {
  const cluster = await startCluster();
  expect(await cluster.run('protect namespace shop --yes')).not.toContain(REFUSES);
  const start = async (name: string) => {
    const spec = { runtimeClassName: 'strong', containers: [{ name: 'app', image: 'shop/task:1' }] };
    await cluster.request({
      method: 'POST',
      path: '/api/v1/namespaces/shop/pods',
      body: { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec },
    });
    await cluster.untilQuiet();
    return cluster.pods().find((pod) => pod.name === name)?.isRunning;
  };
  expect(await start('first')).toBe(true);
  const preview = await cluster.run('policy protect only-images --wait');
  expect(preview).toMatch(new RegExp(`Pod shop/first: ${REFUSES} .*kernel of their own.*\\n.* --image `));
  await runExemptions(cluster, preview);
  expect(await start('second')).toBe(true);
});
