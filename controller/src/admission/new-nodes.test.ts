import {
  collectionPath,
  NODES,
  objectPath,
  type ObjectReference,
  PODS,
} from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { SILENT_LOG } from '../testing/silent.ts';
import { NewNodes } from './new-nodes.ts';
import { Watches } from '../watches.ts';

const MINUTE_MS = 60_000;

beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'] }));
afterEach(() => vi.useRealTimers());

const skip = (minutes: number) => vi.setSystemTime(Date.now() + minutes * MINUTE_MS);

function readyStatus(inMinutes = 0) {
  const lastTransitionTime = new Date(Date.now() + inMinutes * MINUTE_MS).toISOString();
  return { conditions: [{ type: 'Ready', status: 'True', lastTransitionTime }] };
}

function createCluster() {
  const api = createMemoryApi();
  const { client } = api;
  const watches = new Watches({ client, log: SILENT_LOG });
  const nodes = new NewNodes({
    watches,
    client,
    namespace: 'own',
    agentSelector: 'a=b',
    placement: undefined,
  });
  onTestFinished(() => watches.stop());
  const awaits = (name: string) => nodes.awaitsAgent(name, new AbortController().signal);
  const join = (name: string, status: object) =>
    client.request({ method: 'POST', path: collectionPath(NODES), body: { metadata: { name }, status } });
  return {
    api,
    awaits,
    join,
    async setStatus(name: string, status: object, kind: Omit<ObjectReference, 'name'> = { resource: NODES }) {
      const path = objectPath({ ...kind, name, subresource: 'status' });
      await client.request({
        method: 'PATCH',
        path,
        patchType: 'application/merge-patch+json',
        body: { status },
      });
    },
    async start() {
      await join('first', {});
      // This view shares the watch of nodes. `awaits` also answers before that watch has listed them.
      const { synced } = watches.view({ resource: NODES, transform: () => undefined });
      watches.start();
      await synced;
      expect(await awaits('first')).toBe(true);
    },
  };
}

it('counts the three minutes from the readiness of the node, and not from its creation', async () => {
  const cluster = createCluster();
  await cluster.join('slow', {});
  skip(10);
  await cluster.setStatus('slow', readyStatus());
  await cluster.start();
  skip(2.5);
  expect(await cluster.awaits('slow')).toBe(true);
  skip(1);
  expect(await cluster.awaits('slow')).toBe(false);
});

it('does not take an old node for a new one after its reboot', async () => {
  const cluster = createCluster();
  await cluster.join('old', {});
  skip(60);
  await cluster.setStatus('old', readyStatus());
  await cluster.start();
  expect(await cluster.awaits('old')).toBe(false);
});

it("does not wait longer because the node's clock is ahead", async () => {
  const cluster = createCluster();
  await cluster.join('ahead', readyStatus(20));
  await cluster.start();
  skip(3.5);
  expect(await cluster.awaits('ahead')).toBe(false);
});

it('reads a node that the watch has not delivered yet, and does not wait for one that does not exist', async () => {
  const cluster = createCluster();
  await cluster.start();
  cluster.api.holdEvents(() => true);
  await cluster.join('unseen', readyStatus());
  expect(await cluster.awaits('unseen')).toBe(true);
  expect(await cluster.awaits('missing')).toBe(false);
});

it('does not wait again when the agent goes away, but does for another node of the same name', async () => {
  const cluster = createCluster();
  const { client } = cluster.api;
  const addReadyAgent = async (name: string) => {
    const body = { metadata: { name, labels: { a: 'b' } }, spec: { nodeName: name } };
    await client.request({ method: 'POST', path: collectionPath(PODS, 'own'), body });
    await cluster.setStatus(name, readyStatus(), { resource: PODS, namespace: 'own' });
  };
  await cluster.join('served', readyStatus());
  await cluster.start();
  expect(await cluster.awaits('served')).toBe(true);
  await addReadyAgent('served');
  await expect.poll(() => cluster.awaits('served')).toBe(false);

  const path = objectPath({ resource: PODS, namespace: 'own', name: 'served' });
  await client.request({ method: 'DELETE', path });
  // The watch delivers this pod after the deletion.
  await addReadyAgent('first');
  await expect.poll(() => cluster.awaits('first')).toBe(false);
  expect(await cluster.awaits('served')).toBe(false);

  await client.request({ method: 'DELETE', path: objectPath({ resource: NODES, name: 'served' }) });
  await cluster.join('served', readyStatus());
  await expect.poll(() => cluster.awaits('served')).toBe(true);
});

it('does not credit a node with the ready agent of a deleted node of the same name', async () => {
  const cluster = createCluster();
  const { client } = cluster.api;
  const agents = { resource: PODS, namespace: 'own' };
  await cluster.join('reused', readyStatus());
  const body = { metadata: { name: 'agent', labels: { a: 'b' } }, spec: { nodeName: 'reused' } };
  await client.request({ method: 'POST', path: collectionPath(PODS, 'own'), body });
  await cluster.setStatus('agent', readyStatus(), agents);
  await cluster.start();
  await expect.poll(() => cluster.awaits('reused')).toBe(false);

  skip(1);
  await client.request({ method: 'DELETE', path: objectPath({ resource: NODES, name: 'reused' }) });
  await cluster.join('reused', readyStatus());
  await expect.poll(() => cluster.awaits('reused')).toBe(true);

  // The new node's kubelet starts the pod again.
  skip(0.5);
  await cluster.setStatus('agent', readyStatus(), agents);
  await expect.poll(() => cluster.awaits('reused')).toBe(false);
});

it("waits on a new node, but not on an old one, while the agents' pods are not listed yet", async () => {
  const cluster = createCluster();
  await cluster.join('old', readyStatus());
  skip(60);
  cluster.api.hold(({ path }) => path.endsWith('/pods'));
  await cluster.start();
  expect([await cluster.awaits('first'), await cluster.awaits('old')]).toEqual([true, false]);
});
