// Containers that start while the agent is too slow to bind them, or without an event of the runtime.
import { ContainerSlots } from '@runtime-enforcer/agent/containers/container-slots';
import { PolicyEntries } from '@runtime-enforcer/agent/policies/policy-entry';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, it, onTestFinished, vi } from 'vitest';
import { startCluster } from '../harness/memory-cluster/cluster.ts';
import { AGENT_USER } from '../harness/memory-cluster/cluster-parts.ts';

const DROPPED = { fileState: 'Created' } as const;
const SYNCHRONIZATION_MS = 6_000;

function readCounter(metrics: string, sample: string): number {
  const line = metrics.split('\n').find((each) => each.startsWith(`runtime_enforcer_${sample} `));
  return Number(line?.split(' ')[1] ?? 0);
}

/** Restarts the container of a pod while its agent binds the containers of the node. */
async function restartDuringSynchronization(commands: readonly string[]) {
  const cluster = await startCluster({ learning: true });
  const { pod } = await cluster.deploy('web');
  for (const command of commands) await cluster.run(command);
  await cluster.advance('5s');
  const { agent } = pod.node;
  await agent.stop();
  // This is the last step of a synchronization.
  const slow = vi
    .spyOn(ContainerSlots.prototype, 'removeStrays')
    .mockImplementationOnce(() => delay(SYNCHRONIZATION_MS, 0));
  onTestFinished(() => slow.mockRestore());
  const starting = agent.start();
  await cluster.until(() => slow.mock.calls.length > 0);
  await pod.restartContainer();
  await starting;
  await cluster.advance('1m');
  const metrics = await agent.metrics();
  const counts = {
    lateStarts: readCounter(metrics, 'nri_deadline_exceeded_total{method="StartContainer"}'),
    refusedStarts: readCounter(metrics, 'nri_errors_total{method="StartContainer"}'),
    refusedCreations: readCounter(metrics, 'nri_errors_total{method="CreateContainer"}'),
    boundLate: readCounter(metrics, 'containers_bound_late_total'),
  };
  return { pod, counts };
}

it('starts a container without a policy at the deadline, and raises no alert', async () => {
  const { counts } = await restartDuringSynchronization([]);
  expect(counts).toEqual({ lateStarts: 1, refusedStarts: 0, refusedCreations: 0, boundLate: 0 });
});

it('starts a container in monitor mode at the deadline, and binds it afterwards', async () => {
  const { pod, counts } = await restartDuringSynchronization(['protect cluster --yes']);
  expect(counts).toEqual({ lateStarts: 1, refusedStarts: 0, refusedCreations: 0, boundLate: 1 });
  expect(pod.exec('/tmp/miner', DROPPED)).toBe('reported');
});

it('refuses the creation of a protected container and not its start, and binds the retry', async () => {
  const { pod, counts } = await restartDuringSynchronization(['protect cluster --mode protect --yes']);
  expect(counts).toEqual({ lateStarts: 0, refusedStarts: 0, refusedCreations: 1, boundLate: 0 });
  expect(pod.exec('/tmp/miner', DROPPED)).toBe('denied');
});

it('refuses the creation and not the start while a policy for all pods loads for the first time', async () => {
  const cluster = await startCluster();
  const { pod } = await cluster.deploy('web');
  await cluster.advance('5s');
  // The first operation on the policy's entry loads the policy, and all later operations wait for it.
  const slow = vi.spyOn(PolicyEntries.prototype, 'serialized');
  slow.mockImplementationOnce(function (this: PolicyEntries, entry, work) {
    return this.serialized(entry, () => delay(SYNCHRONIZATION_MS).then(work));
  });
  onTestFinished(() => slow.mockRestore());
  await cluster.apply({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'all' },
    spec: {
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: { allowed: ['/app/server'] } },
    },
  });
  await cluster.until(() => slow.mock.calls.length > 0);
  await pod.restartContainer();
  await cluster.advance('1m');
  const metrics = await pod.node.agent.metrics();
  expect({
    refusedCreations: readCounter(metrics, 'nri_errors_total{method="CreateContainer"}'),
    refusedStarts: readCounter(metrics, 'nri_errors_total{method="StartContainer"}'),
  }).toEqual({ refusedCreations: 1, refusedStarts: 0 });
  expect(pod.exec('/tmp/miner', DROPPED)).toBe('denied');
});

it('gives a container that a scan has found the exception for its image from the first exec on', async () => {
  const cluster = await startCluster();
  const { pod } = await cluster.deploy('web', {
    containers: [{ name: 'app', image: 'registry.example/web:1' }],
  });
  await cluster.apply({
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { name: 'all' },
    spec: {
      mode: 'protect',
      binding: { allPods: true },
      defaultRules: { executables: { allowed: ['/app/server'] } },
      exceptions: [{ image: 'registry.example/web', executables: { allowed: ['/app/tool'] } }],
    },
  });
  await cluster.advance('5s');
  const reads = cluster.api.hold(({ path }, username) => username === AGENT_USER && path.includes('/pods/'));
  pod.node.runtime.sendsEvents = false;
  await pod.restartContainer();
  await cluster.until(() => reads.count() > 0);
  await cluster.advance('100ms');
  expect(pod.decide('/app/tool').verdict).toBe('allowed');

  reads.release();
  await cluster.advance('5s');
  expect([pod.exec('/app/tool'), pod.exec('/bin/other')]).toEqual(['allowed', 'denied']);
});
