import {
  createFakeKernel,
  fakeReporting,
  type FakeKernel,
} from '@runtime-enforcer/agent/testing/fake-kernel';
import { createPolicyApplier } from '@runtime-enforcer/agent/node/policy-applier';
import { PolicyWatch } from '@runtime-enforcer/agent/cluster/policy-watch';
import { POLICY_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { agentGrants } from '../../harness/chart/agent-rules.ts';
import {
  type ControlPlane,
  type ServiceAccountClient,
  startControlPlane,
} from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { type FaultProxy, startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';

const NAMESPACE = 'shop';
const BUDGET = { timeout: 60_000 };
/** The API server sends a bookmark two seconds before a watch ends. */
const TIMINGS = { backOff: { baseMs: 50, maxMs: 500, jitter: 0.5 }, watchSeconds: 3, stableMs: 1_000 };
const podOf = (policy: string) => ({ namespace: NAMESPACE, labels: new Map([[POLICY_LABEL, policy]]) });

let plane: ControlPlane;
let proxy: FaultProxy;
let account: ServiceAccountClient;
beforeAll(async () => {
  plane = await startControlPlane();
  await installCustomResources(plane.admin.client);
  proxy = await startFaultProxy(plane);
  account = await plane.serviceAccount(NAMESPACE, 'agent', {
    server: proxy.url,
    ...(await agentGrants()),
  });
});
afterAll(async () => {
  await proxy.stop();
  await plane.stop();
});

let kernel: FakeKernel;
let failures: string[];
let revisions: Map<string, string | undefined>;
let watch: PolicyWatch;
beforeEach(() => {
  kernel = createFakeKernel();
  failures = [];
  revisions = new Map();
  const { log, counters } = fakeReporting();
  const { table, binder } = kernel;
  watch = new PolicyWatch({
    client: account.client,
    table,
    log,
    timings: TIMINGS,
    applier: createPolicyApplier({ table, binder, log, counters, onBoundLate: () => undefined }),
    users: () => [],
    onUnloaded: (key, state) => revisions.set(key, state?.revision),
    failures: (place) => failures.push(place),
  });
  void watch.prepareRunning(['web', 'db', 'stays', 'goes', 'comes'].map(podOf));
  watch.onPodsKnown();
});
afterEach(async () => {
  proxy.setFault(undefined);
  await watch.stop();
  await plane.admin.client.request({
    method: 'DELETE',
    path: collectionPath(WORKLOAD_POLICIES, NAMESPACE),
  });
});

const collection = collectionPath(WORKLOAD_POLICIES, NAMESPACE);
const pathOf = (name: string): string =>
  objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name });
const specOf = (...allowed: readonly string[]) => ({
  mode: 'protect',
  rulesByContainer: { main: { executables: { allowed } } },
});

async function create(name: string, spec: object): Promise<void> {
  const { group, version } = WORKLOAD_POLICIES;
  const body = { apiVersion: `${group}/${version}`, kind: 'WorkloadPolicy', metadata: { name }, spec };
  await plane.admin.client.request({ method: 'POST', path: collection, body });
}
async function patch(name: string, body: object, suffix = ''): Promise<void> {
  const patchType = 'application/merge-patch+json';
  await plane.admin.client.request({ method: 'PATCH', path: pathOf(name) + suffix, patchType, body });
}
async function remove(name: string): Promise<void> {
  await plane.admin.client.request({ method: 'DELETE', path: pathOf(name) });
}
const stateOf = (name: string) => kernel.table.state(`${NAMESPACE}/${name}`);
const appliedNames = (): string[] => kernel.applied.map(({ metadata }) => metadata.name);

it('loads the policies of its pods, and each relevant change once', async () => {
  await create('web', specOf('/bin/a'));
  watch.start();
  await watch.complete;
  await create('db', specOf('/bin/b'));
  await expect.poll(() => stateOf('db')?.state, BUDGET).toBe('ready');
  await patch('web', { status: { phase: 'Ready', totalNodes: 3 } }, '/status');
  await patch('web', { metadata: { annotations: { note: 'x' } } });
  await patch('web', { spec: { mode: 'monitor' } });
  await expect.poll(() => stateOf('web')?.mode, BUDGET).toBe('monitor');
  expect(appliedNames()).toEqual(['web', 'db', 'web']);
  expect(watch.policy(`${NAMESPACE}/web`)?.metadata.generation).toBe(2);
  await remove('db');
  await expect.poll(() => stateOf('db'), BUDGET).toBeUndefined();
});

it('starts while the API server is unavailable, and syncs when it returns', async () => {
  await create('web', specOf('/bin/a'));
  proxy.setFault(() => 'cut');
  proxy.cutAll();
  watch.start();
  await watch.catalog.failed;
  expect(kernel.applied).toEqual([]);
  expect(watch.waitingFor()).toBeDefined();
  proxy.setFault(undefined);
  await watch.complete;
  expect(stateOf('web')?.state).toBe('ready');
});

it('relists after a restart of the API server has expired its resource version', async () => {
  for (const name of ['stays', 'goes']) await create(name, specOf('/bin/a'));
  watch.start();
  await watch.complete;
  proxy.setFault(() => 'cut');
  proxy.cutAll();
  await remove('goes');
  await create('comes', specOf('/bin/a'));
  await plane.compact();
  await plane.restartApiServer();
  proxy.setFault(undefined);
  await expect
    .poll(() => [...kernel.table.states().keys()].toSorted(), BUDGET)
    .toEqual([`${NAMESPACE}/comes`, `${NAMESPACE}/stays`]);
  expect(appliedNames().filter((name) => name === 'stays')).toHaveLength(1);
});

it('reads rows, gets only needed policies, and reads whole ones if the definition loses its columns', async () => {
  await create('unused', specOf('/bin/a'));
  await create('all', { ...specOf('/bin/a'), binding: { allPods: true } });
  await create('default', { ...specOf('/bin/a'), binding: { namespaceDefault: true } });
  watch.start();
  await watch.complete;
  const before = proxy.requests.length;
  await patch('all', { status: { phase: 'Ready', totalNodes: 3 } }, '/status');
  await patch('unused', {
    metadata: { labels: { [PROMOTED_FROM_LABEL]: 'deploy-x' } },
    spec: { mode: 'monitor' },
  });
  await expect.poll(() => revisions.get(`${NAMESPACE}/unused`), BUDGET).toMatch(/^[\da-f-]{36}\/2$/);
  expect(watch.catalog.isPromoted(NAMESPACE, 'deploy-x')).toBe(true);
  await expect.poll(() => watch.catalog.reflector.counters().bookmarks, BUDGET).toBeGreaterThan(0);
  expect(proxy.requests.slice(before).filter((each) => !each.includes('watch=true'))).toEqual([]);
  expect([appliedNames().toSorted(), failures]).toEqual([['all', 'default'], []]);

  await plane.admin.client.request({
    method: 'PATCH',
    path: `/apis/apiextensions.k8s.io/v1/customresourcedefinitions/workloadpolicies.${WORKLOAD_POLICIES.group}`,
    patchType: 'application/json-patch+json',
    body: [{ op: 'remove', path: '/spec/versions/0/additionalPrinterColumns' }],
  });
  let totalNodes = 3;
  const readAfterWrite = async () => {
    await patch('unused', { status: { totalNodes: ++totalNodes } }, '/status');
    return stateOf('unused')?.state;
  };
  await expect.poll(readAfterWrite, { ...BUDGET, interval: 500 }).toBe('ready');
});
