import {
  AGENT_COMPONENT,
  CONTAINER_EVENT,
  containerFieldPath,
} from '@runtime-enforcer/api/resources/container-event';
import { expect, it } from 'vitest';
import type { PrintedFinding } from '../../kubectl-plugin/src/doctor/printed-finding.ts';
import type { ListedWorkload } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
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

it('ends the refusal of an init container when it exits with 0, for the plugin and the metrics alike', async () => {
  const cluster = await startCluster();
  await cluster.run('protect cluster --mode protect --yes');
  const { pod } = await cluster.deploy('web', {
    podSpec: { initContainers: [{ name: 'setup', image: 'shop/web:1' }] },
  });
  const values = async (name: string) =>
    (await cluster.controller.series(`runtime_enforcer_${name}`)).filter(
      ({ labels, value }) => labels['k8s_namespace_name'] === 'shop' && value > 0,
    );
  // The controller notices a loss of protection only while this metric is scraped.
  const scrapeForSevenMinutes = async () => {
    for (let minute = 0; minute < 7; minute++) {
      await cluster.advance('1m');
      await values('workloads_lost_protection');
    }
  };
  await scrapeForSevenMinutes();

  const judgeAfter = async (terminated: object) => {
    const path = `/api/v1/namespaces/shop/pods/${pod.name}`;
    const stored = cluster.api.get(path) ?? expect.fail();
    const initContainerStatuses = [{ name: 'setup', state: { terminated } }];
    cluster.api.put(path, { ...stored, status: { ...(stored['status'] as object), initContainerStatuses } });
    await scrapeForSevenMinutes();
    const rows = JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
    const findings = JSON.parse((await cluster.tryRun('doctor -o json')).stdout) as PrintedFinding[];
    return {
      plugin: rows.map(({ state }) => state),
      metric: (await values('workloads')).map(({ labels }) => labels['state']),
      isLost: (await values('workloads_lost_protection')).length > 0,
      isFinding: findings.some(({ message }) => message.includes('prevented from starting')),
    };
  };

  // The agent that wrote this Event has exited since, so no later Event says that the container has started.
  cluster.api.put('/api/v1/namespaces/shop/events/refusal', {
    source: { component: AGENT_COMPONENT, host: pod.node.name },
    reason: CONTAINER_EVENT.refused,
    message: 'Container setup was prevented from starting: the agent is taking the node over.',
    involvedObject: {
      kind: 'Pod',
      namespace: 'shop',
      name: pod.name,
      fieldPath: containerFieldPath('setup'),
    },
  });
  expect(await judgeAfter({ exitCode: 128 })).toEqual({
    plugin: ['notEnforceable'],
    metric: ['notEnforceable'],
    isLost: true,
    isFinding: true,
  });
  expect(await judgeAfter({ exitCode: 0 })).toEqual({
    plugin: ['protected'],
    metric: ['protected'],
    isLost: false,
    isFinding: false,
  });
});
