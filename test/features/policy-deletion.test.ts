import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { objectPath } from '@runtime-enforcer/kube/resource-path';
import { expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import { CONTROLLER_USER } from '../harness/memory-cluster/cluster-parts.ts';

const RULES = { executables: { allowed: ['/app/server'] } };
const CACHE = { apiVersion: 'example.org/v1', kind: 'Cache', name: 'sessions', uid: 'c', controller: true };
const DEPLOYMENTS = '/apis/apps/v1/namespaces/shop/deployments';

async function applyPolicy(cluster: MemoryCluster, name: string, spec: object = {}): Promise<void> {
  await cluster.apply({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name },
    spec: { mode: 'protect', rulesByContainer: { app: RULES }, ...spec },
  });
}

/** Resolves with `deleted`, or with the refusal. */
function remove({ api }: MemoryCluster, name: string): Promise<string> {
  const path = objectPath({ resource: WORKLOAD_POLICIES, namespace: 'shop', name });
  return api.client.request({ method: 'DELETE', path }).then(() => 'deleted', String);
}

function putDeployment({ api }: MemoryCluster, name: string, policy: string, metadata: object = {}): void {
  const labels = { app: name, [POLICY_LABEL]: policy };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'app', image: 'app' }] } };
  const spec = { replicas: 0, selector: { matchLabels: { app: name } }, template };
  api.put(`${DEPLOYMENTS}/${name}`, { metadata, spec });
}

it.each([
  [['app', 'sidecar'], /still use it: web.*first remove its field/],
  [['app'], /^deleted$/],
])(
  "keeps a namespace's default only while a container of a labelled pod uses it: %j",
  async (names, result) => {
    const cluster = await startCluster();
    await applyPolicy(cluster, 'web');
    await applyPolicy(cluster, 'default', { binding: { namespaceDefault: true }, defaultRules: RULES });
    cluster.api.put('/api/v1/namespaces/shop/pods/web', {
      metadata: { labels: { [POLICY_LABEL]: 'web' } },
      spec: { containers: names.map((name) => ({ name, image: name })) },
      status: { phase: 'Pending' },
    });
    await cluster.untilQuiet();
    expect(await cluster.finish(remove(cluster, 'default'))).toMatch(result);
  },
);

it.each([0, 1])('names the object that controls a workload with %d pods', async (replicas) => {
  const cluster = await startCluster();
  await applyPolicy(cluster, 'sessions');
  const web = await cluster.deploy('web', { policy: 'sessions' });
  await web.scale(replicas);
  await cluster.untilQuiet();
  expect(await cluster.finish(remove(cluster, 'sessions'))).toContain('delete or unbind the workload first');

  const body = { metadata: { ownerReferences: [CACHE] } };
  const patchType = 'application/merge-patch+json';
  await cluster.request({ method: 'PATCH', path: `${DEPLOYMENTS}/web`, patchType, body });
  const refusal = await cluster.finish(remove(cluster, 'sessions'));
  expect(refusal).toContain(replicas === 0 ? '1 pod template(s)' : '1 pod(s)');
  expect(refusal).toContain('delete or change Cache sessions');
  expect(refusal).not.toContain('unbind');
});

it('lists the workloads at most twice for twenty simultaneous deletions, and decides each by itself', async () => {
  const cluster = await startCluster();
  const names = Array.from({ length: 20 }, (_, index) => `policy-${index}`);
  for (const name of names) await applyPolicy(cluster, name);
  putDeployment(cluster, 'idle', 'policy-7');
  await cluster.untilQuiet();
  let lists = 0;
  cluster.api.intercept = (moment, { path }, user) => {
    if (moment === 'before' && user === CONTROLLER_USER && path === DEPLOYMENTS) lists++;
  };
  const slow = cluster.api.hold(({ path }, user) => user === CONTROLLER_USER && path === DEPLOYMENTS);
  const results = Promise.all(names.map((name) => remove(cluster, name)));
  await cluster.advance('1s');
  slow.release();
  const refusals = (await cluster.finish(results)).filter((result) => result !== 'deleted');
  expect(refusals).toEqual([expect.stringMatching(/"policy-7".*Deployment idle/)]);
  expect(lists).toBeLessThanOrEqual(2);
});

it('does not decide a deletion from a list that was read before it arrived', async () => {
  const cluster = await startCluster();
  for (const name of ['first', 'freed', 'taken']) await applyPolicy(cluster, name);
  putDeployment(cluster, 'old', 'freed');
  await cluster.untilQuiet();
  const slow = cluster.api.hold(
    ({ path }, user) => user === CONTROLLER_USER && path === DEPLOYMENTS,
    'after',
  );
  const first = remove(cluster, 'first');
  await cluster.finish(slow.arrived);
  cluster.api.remove(`${DEPLOYMENTS}/old`);
  putDeployment(cluster, 'new', 'taken');
  const results = Promise.all([first, remove(cluster, 'freed'), remove(cluster, 'taken')]);
  await cluster.advance('1s');
  slow.release();
  expect(await cluster.finish(results)).toEqual([
    'deleted',
    'deleted',
    expect.stringContaining('Deployment new'),
  ]);
});
