// What users see if the container runtime disconnects, or behaves as CRI-O does. The runtime is emulated.
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';

const PROTECT = 'protect cluster --mode protect --yes';
const MINER = '/tmp/miner';
const DROPPED = { fileState: 'Created' } as const;

const listViolations = async (cluster: MemoryCluster): Promise<unknown> =>
  JSON.parse((await cluster.tryRun('violations -o json')).stdout);

it('keeps the last counts of a container that ends while the runtime is disconnected', async () => {
  const cluster = await startCluster();
  const { pod } = await cluster.deploy('web');
  await cluster.run(PROTECT);
  pod.exec(MINER, DROPPED);
  await cluster.untilQuiet();

  const { runtime } = pod.node;
  for (let repeat = 0; repeat < 4; repeat++) pod.exec(MINER, DROPPED);
  runtime.disconnect();
  await pod.restartContainer();
  await cluster.advance('1m');
  expect(await listViolations(cluster)).toMatchObject([{ executablePath: MINER, occurrences: 5 }]);
});

it('does not blame a policy for the denials in a container that starts although it was refused', async () => {
  const cluster = await startCluster();
  await cluster.run(PROTECT);
  const { pod } = await cluster.deploy('web');
  pod.node.runtime.ignoresRefusedStarts = true;
  pod.node.runtime.hasOverlayRoots = false;
  await pod.restartContainer();
  await cluster.advance('8s');

  const messagesOf = (reason: string) =>
    cluster.events().flatMap((event) => (event['reason'] === reason ? [event['message']] : []));
  expect(messagesOf('ContainerRefused')).toEqual([
    expect.stringMatching(/root file system is not an overlay.*containerd.*storage driver overlay.*CRI-O/),
  ]);
  expect(messagesOf('ExecutableDenied')).toEqual([
    'The agent denied "/app/server" in container app. The container runtime started the container although the ' +
      'agent had refused it, so the agent denies all of its programs. Allowing the file does not help. Fix the ' +
      'cause that the Event ContainerRefused names.',
  ]);
});

it.each([
  ['web:1', 'docker.io/library/web:1', 'docker.io/library/web:1'],
  ['example.org/web:1', 'example.org/web:stable', 'example.org/web:1'],
])('names the image %s, which the runtime reports as %s, %s', async (image, reported, expected) => {
  const cluster = await startCluster({ learning: true });
  await cluster.run(PROTECT);
  for (const { runtime } of cluster.nodes) runtime.imageNames.set(image, reported);
  const web = await cluster.deploy('web', { containers: [{ name: 'app', image }] });
  web.exec(MINER, DROPPED);
  await cluster.advance('2m');
  expect(await listViolations(cluster)).toMatchObject([{ image: expected }]);
  const path =
    '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicyproposals/deploy-web';
  expect(cluster.api.get(path)).toMatchObject({ status: { observations: [{ images: [expected] }] } });
});
