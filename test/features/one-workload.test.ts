// In an emergency, a command about one workload must not wait for the lists of a large namespace.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { DeployOptions } from '../harness/memory-cluster/workload-manifest.ts';

const PAUSE = '--for 1h --reason incident';
/** A real API server gives each Job a selector, but the one in memory does not. */
const OWN_SELECTOR = { manualSelector: true, selector: { matchLabels: { app: 'web' } } };
const BY_NAME = /\/(deployments|statefulsets|daemonsets|jobs)\/web$/;

async function startShop(kind: 'Deployment' | 'StatefulSet' | 'DaemonSet' | 'Job' | 'Pod' | 'CronJob') {
  const cluster = await startCluster({ learning: true });
  await cluster.run('protect cluster --restrict --mode protect --yes');
  const web = await cluster.deploy('web', { kind, jobSpec: kind === 'Job' ? OWN_SELECTOR : {} });
  if (kind === 'CronJob') await web.trigger();
  for (const neighbour of ['Deployment', 'StatefulSet', 'DaemonSet', 'Job', 'Pod'] as const)
    await cluster.deploy(`neighbour-${neighbour.toLowerCase()}`, { kind: neighbour });
  web.exec('/tmp/miner', { fileState: 'Created' });
  web.exec('/usr/bin/dash', { command: ['sh', '-c', 'uptime'] });
  await cluster.untilQuiet();
  return { cluster, web };
}

/** Runs a command, and returns the paths of the lists that it has requested from the namespace without a selector. */
async function findWholeLists(cluster: MemoryCluster, line: string): Promise<string[]> {
  const paths: string[] = [];
  cluster.api.intercept = (moment, { path, query = {} }, user) => {
    // Only the request of a list has a `limit`.
    if (moment !== 'before' || user !== 'alice' || query['limit'] === undefined) return;
    const isSelective = `${query['labelSelector']} ${query['fieldSelector']}`.includes('web');
    if (path.includes('/namespaces/') && !isSelective && !path.endsWith('/workloadpolicies'))
      paths.push(path);
  };
  expect((await cluster.tryRun(line)).stderr).not.toMatch(/^error/im);
  return paths;
}

describe.each(['Deployment', 'StatefulSet', 'DaemonSet', 'Job', 'Pod'] as const)('for a %s', (kind) => {
  const operand = `${kind.toLowerCase()}/web`;
  const questions = [`explain ${operand} /tmp/miner`, `explain ${operand} /usr/bin/dash -o wide`];

  it('explain and unprotect --for list no other workload, and the pause works', async () => {
    const { cluster, web } = await startShop(kind);
    for (const line of [
      ...questions,
      `explain ${web.pods[0]?.name} /tmp/miner`,
      `unprotect ${operand} ${PAUSE}`,
    ])
      expect(await findWholeLists(cluster, line), line).toEqual([]);
    expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('reported');
    expect(await findWholeLists(cluster, `unprotect ${operand} --for 0`)).toEqual([]);
    expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('denied');
  });

  it('a user who may only list gets the same answers', async () => {
    const { cluster } = await startShop(kind);
    const lines = [`unprotect ${operand} ${PAUSE} --dry-run=client`, ...questions];
    const answers = [];
    for (const line of lines) answers.push(await cluster.tryRun(line));
    cluster.api.intercept = (moment, { path }, user) => {
      // `explain` has always needed to get a pod that the user names.
      if (moment === 'before' && user === 'alice' && BY_NAME.test(path)) throw new ApiError(path, 403, {});
    };
    for (const [index, line] of lines.entries()) expect(await cluster.tryRun(line)).toEqual(answers[index]);
  });
});

describe('for a pod that controls other pods, as a Spark driver does', () => {
  async function startDriver(operator?: { apiVersion: string; kind: string; name: string }) {
    const cluster = await startCluster();
    await cluster.run('protect cluster --restrict --mode protect --yes');
    await cluster.apply({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'executors' },
      spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: ['/app/server'] } } } },
    });
    await cluster.deploy('web', { kind: 'Pod', ...(operator && { owner: operator }) });
    const owner = { apiVersion: 'v1', kind: 'Pod', name: 'web' };
    const addExecutor = async (name: string) =>
      await cluster.deploy(name, { kind: 'Pod', owner, policy: 'executors' });
    return { cluster, addExecutor };
  }

  it.each(['runs', 'was replaced'])('pauses the policy of a denied pod that %s', async (state) => {
    const { cluster, addExecutor } = await startDriver();
    let executor = await addExecutor('executor');
    expect(executor.exec('/usr/bin/id')).toBe('denied');
    await cluster.untilQuiet();
    if (state === 'was replaced') {
      await executor.delete();
      executor = await addExecutor('successor');
      await cluster.untilQuiet();
    }
    await cluster.run(`unprotect pod/web ${PAUSE}`);
    expect(executor.exec('/usr/bin/id')).toBe('reported');
  });

  it.each([undefined, { apiVersion: 'sparkoperator.k8s.io/v1beta2', kind: 'SparkApplication', name: 'pi' }])(
    'pauses the policy of pods without a violation, if the owner of the driver is %j',
    async (operator) => {
      const { cluster, addExecutor } = await startDriver(operator);
      const executor = await addExecutor('executor');
      await cluster.run(`unprotect pod/web ${PAUSE}`);
      expect(executor.exec('/usr/bin/id')).toBe('reported');
    },
  );
});

describe("pauses the policy of a pod without a violation that a Deployment's selector misses", () => {
  const deployment = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
  const oldReplicaSet = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: 'web-5d59d67564' };

  it.each<[string, string, DeployOptions]>([
    ['the Deployment controls the pod', 'worker', { owner: deployment, policy: 'workers' }],
    ['that pod has the default policy', 'worker', { owner: deployment }],
    [
      'the pod was left behind by a change of the selector',
      'web-5d59d67564-x7k2p',
      { owner: oldReplicaSet, policy: 'workers', labels: { 'pod-template-hash': '5d59d67564' } },
    ],
  ])('if %s', async (_, name, options) => {
    const cluster = await startCluster();
    for (const policy of ['web', 'workers']) {
      const binding = { namespaceDefault: policy === 'workers' && options.policy === undefined };
      const rulesByContainer = { app: { executables: { allowed: ['/app/server'] } } };
      const spec = { mode: 'protect', binding, rulesByContainer };
      await cluster.apply({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name: policy },
        spec,
      });
    }
    await cluster.deploy('web', { policy: 'web' });
    await cluster.deploy('web-admin', { policy: 'workers' });
    const stray = await cluster.deploy(name, { kind: 'Pod', ...options });
    const paths = new Set<string>();
    cluster.api.intercept = (_moment, { path, query, as }, user) => {
      const isSelective = as !== undefined || String(query?.['labelSelector']).includes('web');
      if (user === 'alice' && path.includes('/shop/pods') && !isSelective) paths.add(path);
    };
    await cluster.run(`unprotect deploy/web ${PAUSE}`);
    expect(stray.exec('/usr/bin/id')).toBe('reported');
    expect([...paths]).toEqual([`/api/v1/namespaces/shop/pods/${name}`]);
  });
});

it("explain finds a pod that the workload's selector misses, also after its violation was acknowledged", async () => {
  const { cluster } = await startShop('StatefulSet');
  const owner = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'web' };
  (await cluster.deploy('stray', { kind: 'Pod', owner })).exec('/tmp/tool', { fileState: 'Created' });
  await cluster.untilQuiet();
  const explain = async () => (await cluster.tryRun('explain sts/web /tmp/tool')).stderr;
  expect(await explain()).toContain('kubectl delete pod stray');
  await cluster.run('policy ack only-images --all --reason seen --yes');
  await cluster.untilQuiet();
  expect(await explain()).toContain('kubectl delete pod stray');
});

it('a CronJob, which has no selector, is found in the lists of the namespace', async () => {
  const { cluster, web } = await startShop('CronJob');
  expect(await findWholeLists(cluster, `unprotect cronjob/web ${PAUSE}`)).toContain(
    '/api/v1/namespaces/shop/pods',
  );
  expect(web.exec('/tmp/miner', { fileState: 'Created' })).toBe('reported');
});
