// A test's API server calls only the addresses of this machine's interfaces. The other addresses of the loopback
// network stand for the outside here, so that a fault of the guard reaches nothing but the test's own listeners.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';

const REFUSED = 'tests call only the addresses of this machine';
const OUTSIDE = '127.0.0.2';
const SERVICES = '/api/v1/namespaces/default/services';

let plane: ControlPlane;
beforeAll(async () => {
  plane = await startControlPlane();
});
afterAll(async () => await plane.stop());

async function create(path: string, body: object): Promise<KubeObject> {
  return (await plane.admin.client.request({ method: 'POST', path, body })) as KubeObject;
}

/** Counts connections, and closes each at once. */
async function listenOn(address: string) {
  const listener = { port: 0, connections: 0 };
  const server = createServer((socket) => {
    listener.connections++;
    socket.destroy();
  });
  await once(server.listen(0, address), 'listening');
  onTestFinished(() => void server.close());
  listener.port = (server.address() as AddressInfo).port;
  return listener;
}

/** A Service, with a listener on its cluster IP. */
async function createService(name: string) {
  const spec = { ports: [{ port: 443 }] };
  const created = await create(SERVICES, { metadata: { name }, spec });
  const { clusterIP } = created['spec'] as { clusterIP: string };
  expect(clusterIP).toMatch(/^127\./);
  const listener = await listenOn(clusterIP);
  await plane.admin.client.request({
    method: 'PATCH',
    path: `${SERVICES}/${name}`,
    patchType: 'application/merge-patch+json',
    body: { spec: { ports: [{ port: listener.port }] } },
  });
  return { listener, service: { namespace: 'default', name, port: listener.port } };
}

/** Registers a webhook. The function that it returns makes the API server call it, and returns the error. */
async function addWebhook(name: string, clientConfig: object): Promise<() => Promise<string>> {
  const labels = { webhook: name };
  await create('/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations', {
    metadata: { name },
    webhooks: [
      {
        name: `${name}.egress.test`,
        admissionReviewVersions: ['v1'],
        sideEffects: 'None',
        clientConfig,
        objectSelector: { matchLabels: labels },
        rules: [{ apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE'], resources: ['configmaps'] }],
      },
    ],
  });
  const body = { metadata: { generateName: `${name}-`, labels } };
  return async () => await create('/api/v1/namespaces/default/configmaps', body).then(() => '', String);
}

it('calls a webhook on this machine', async () => {
  const listener = await listenOn('127.0.0.1');
  const call = await addWebhook('own', { url: `https://127.0.0.1:${listener.port}` });
  await expect.poll(call).toContain('failed calling webhook');
  expect(listener.connections).toBeGreaterThan(0);
});

it('calls no webhook at another address', async () => {
  const listener = await listenOn(OUTSIDE);
  await expect
    .poll(await addWebhook('url', { url: `https://${OUTSIDE}:${listener.port}` }))
    .toContain(REFUSED);
  expect(listener.connections).toBe(0);
});

it('calls no webhook behind a Service', async () => {
  const { listener, service } = await createService('webhook');
  await expect.poll(await addWebhook('service', { service })).toContain(REFUSED);
  expect(listener.connections).toBe(0);
});

it('calls no kubelet at another address', async () => {
  const listener = await listenOn(OUTSIDE);
  const status = {
    addresses: [{ type: 'InternalIP', address: OUTSIDE }],
    daemonEndpoints: { kubeletEndpoint: { Port: listener.port } },
  };
  await create('/api/v1/nodes', { metadata: { name: 'outside' }, status });
  await plane.serviceAccount('default', 'default');
  const spec = { nodeName: 'outside', containers: [{ name: 'app', image: 'example.invalid/app' }] };
  await create('/api/v1/namespaces/default/pods', { metadata: { name: 'web' }, spec });
  const log = plane.admin.client.request({ path: '/api/v1/namespaces/default/pods/web/log' });
  await expect(log).rejects.toThrow(REFUSED);
  expect(listener.connections).toBe(0);
});

it('calls no aggregated API', async () => {
  const listener = await listenOn(OUTSIDE);
  const service = { namespace: 'default', name: 'aggregated', port: listener.port };
  await create(SERVICES, {
    metadata: { name: service.name },
    spec: { type: 'ExternalName', externalName: OUTSIDE },
  });
  const path = '/apis/apiregistration.k8s.io/v1/apiservices';
  const spec = { group: 'egress.test', version: 'v1', groupPriorityMinimum: 1, versionPriority: 1, service };
  await create(path, { metadata: { name: 'v1.egress.test' }, spec });
  await expect
    .poll(async () => JSON.stringify(await plane.admin.client.request({ path: `${path}/v1.egress.test` })))
    .toContain(REFUSED);
  expect(listener.connections).toBe(0);
});
