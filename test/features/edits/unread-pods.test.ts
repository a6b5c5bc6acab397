// A switch to protect mode spares a workload also if the node has not yet read the owners of its pod.

import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';

/** By the name of its pod alone, this Job belongs to a CronJob. */
const JOB = { kind: 'Job', name: 'migrate-29990000' } as const;
const SWITCH = { mode: 'protect', exceptions: [{ workload: JOB, mode: 'monitor' }] };

async function applyPolicy(cluster: MemoryCluster, spec: object): Promise<void> {
  await cluster.apply({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'all' },
    spec: {
      binding: { allPods: true },
      defaultRules: { executables: { allowed: ['/app/server'] } },
      ...spec,
    },
  });
}

async function startWithUnreadPod(agents: 'running' | 'stopped') {
  const cluster = await startCluster();
  await applyPolicy(cluster, { mode: 'monitor' });
  await cluster.advance('1s');
  if (agents === 'stopped') for (const { agent } of cluster.nodes) await agent.stop();
  const reads = cluster.api.hold(({ method = 'GET', path }) => method === 'GET' && path.includes('/pods/'));
  const { pod } = await cluster.deploy(JOB.name, { kind: 'Job' });
  return { cluster, reads, pod };
}

it.each(['running', 'stopped'] as const)(
  'spares a pod that has started while the agent was %s',
  async (agents) => {
    const { cluster, reads, pod } = await startWithUnreadPod(agents);
    const verdicts = new Set<string>();
    const timer = setInterval(() => verdicts.add(pod.decide('/bin/tool').verdict), 20);
    await applyPolicy(cluster, SWITCH);
    void reads.arrived.then(() => setTimeout(() => reads.release(), 300));
    await pod.node.agent.start();
    await cluster.advance('2s');
    clearInterval(timer);
    expect([...verdicts]).not.toContain('denied');

    await applyPolicy(cluster, { ...SWITCH, exceptions: [] });
    await cluster.advance('1s');
    expect(pod.exec('/bin/tool')).toBe('denied');
  },
);

it('applies an edit although a pod cannot be read', async () => {
  const { cluster, reads, pod } = await startWithUnreadPod('running');
  await applyPolicy(cluster, { mode: 'protect', exceptions: [{ image: 'other', mode: 'monitor' }] });
  await cluster.advance('1s');
  expect(pod.exec('/bin/tool')).toBe('denied');
  reads.release();
});
