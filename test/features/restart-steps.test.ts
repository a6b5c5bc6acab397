// A NEXT STEP that begins with kubectl asks no question, so it must be a rollout that leaves a pod running.
import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import type { ListedWorkload } from '../../kubectl-plugin/src/forecast/listed-workload.ts';
import { type MemoryCluster, startCluster } from '../harness/memory-cluster/cluster.ts';
import type { DeployOptions } from '../harness/memory-cluster/workload-manifest.ts';
import { monitor, viewOf } from './rounds/scene.ts';

const ROUND = 'protect cluster --name only-images --mode protect --ready-after 7d';
const ON_DELETE = { updateStrategy: { type: 'OnDelete' } };
const SURGE = { updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } } };
const RULES = { defaultRules: { executables: { imageFiles: 'All' } } };
const OWNER = { apiVersion: 'example.org/v1', kind: 'Database', name: 'main' };

/** Each workload is named after what it shows. */
const STOPPED: Readonly<Record<string, DeployOptions>> = {
  'one-replica': { kind: 'StatefulSet' },
  recreate: { replicas: 2, spec: { strategy: { type: 'Recreate' } } },
  unavailable: { replicas: 2, spec: { strategy: { rollingUpdate: { maxUnavailable: '100%' } } } },
  'no-surge': { spec: { strategy: { rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } } } },
  'one-node': { kind: 'DaemonSet', nodeName: 'node-1' },
  'on-delete': { kind: 'StatefulSet', spec: ON_DELETE },
  paused: { spec: { paused: true } },
};
const AVAILABLE: Readonly<Record<string, DeployOptions>> = {
  rolling: {},
  'two-replicas': { kind: 'StatefulSet', replicas: 2 },
  'two-nodes': { kind: 'DaemonSet' },
  surge: { kind: 'DaemonSet', nodeName: 'node-1', spec: SURGE },
};
/** Only a deletion replaces a pod of these workloads. */
const REDUCED: Readonly<Record<string, DeployOptions>> = {
  'two-on-delete': { kind: 'StatefulSet', replicas: 2, spec: ON_DELETE },
};
const ALL = Object.entries({ ...STOPPED, ...REDUCED, ...AVAILABLE });

async function listRows(cluster: MemoryCluster): Promise<ListedWorkload[]> {
  await cluster.untilQuiet();
  return JSON.parse((await cluster.tryRun('workloads -o json')).stdout) as ListedWorkload[];
}

async function bindAutomatically(cluster: MemoryCluster, name: string, kind = 'Deployment'): Promise<void> {
  const spec = { mode: 'monitor', binding: { autoBind: true, workload: { kind, name } }, ...RULES };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name }, spec });
}

async function leaveInMonitorMode(cluster: MemoryCluster): Promise<void> {
  await monitor(cluster);
  await cluster.run(ROUND);
}

it.each<[string, (cluster: MemoryCluster) => Promise<void>, string]>([
  ['--ready-after has left in monitor mode', leaveInMonitorMode, `${ROUND} --dry-run`],
  [
    'are older than the policy of their namespace',
    (cluster) => monitor(cluster, 'namespace shop'),
    'protect namespace shop --mode protect --ready-after 7d --dry-run',
  ],
  [
    'autoBind has missed',
    async (cluster) => {
      for (const [name, { kind }] of ALL) await bindAutomatically(cluster, name, kind);
    },
    'workloads -o wide -n shop',
  ],
])('restarts workloads that %s only if a pod stays', async (_, prepare, harmless) => {
  const cluster = await startCluster();
  await Promise.all(ALL.map(([name, options]) => cluster.deploy(name, options)));
  await cluster.advance('5s');
  await prepare(cluster);
  const rows = await listRows(cluster);
  const lines = (await cluster.run('workloads -o wide')).split('\n');
  const shownByStep = await cluster.run(harmless);
  expect(rows).toHaveLength(ALL.length);
  for (const { name, nextStep } of rows) {
    const restart = `kubectl (rollout restart \\w+/${name}|delete pod ${name}-\\S+) -n shop`;
    const line = lines.find((each) => each.includes(` ${name} `));
    if (name in AVAILABLE) {
      expect(nextStep).toMatch(new RegExp(`^kubectl rollout restart \\w+/${name} -n shop$`));
      expect(line).not.toContain('outage');
      continue;
    }
    const outage = name in REDUCED ? 'one pod stops' : 'all pods stop';
    const warning = new RegExp(`${outage}.*${restart}`);
    expect(nextStep, name).toBe(harmless);
    expect(line).toMatch(warning);
    expect(line).not.toContain('without --dry-run');
    expect(JSON.stringify(await viewOf(cluster, ''))).toMatch(warning);
    expect(shownByStep).toMatch(new RegExp(`${outage}.*(\\n +kubectl .*)*\\s+${restart}`));
  }
});

it.each<[string, Record<string, unknown>]>([
  ['delete pod db-\\S+', ON_DELETE],
  ['rollout restart statefulset/db', { podManagementPolicy: 'Parallel' }],
])('has no step "%s" for a database with just enough pods for its quorum', async (restart, spec) => {
  const cluster = await startCluster();
  const db = await cluster.deploy('db', { kind: 'StatefulSet', replicas: 3, spec });
  await cluster.advance('5s');
  await monitor(cluster, 'namespace shop');
  await db.pods[2]?.finish('Failed');
  expect(await listRows(cluster)).toMatchObject([
    {
      nextStep: 'protect namespace shop --mode protect --ready-after 7d --dry-run',
      note: expect.stringMatching(new RegExp(`quorum.*kubectl ${restart} -n shop$`)) as string,
    },
  ]);
});

it('names the outage of each restart that doctor suggests for pods that autoBind has missed', async () => {
  const cluster = await startCluster();
  await Promise.all(ALL.map(([name, options]) => cluster.deploy(name, options)));
  await cluster.advance('5s');
  for (const [name, { kind }] of ALL) await bindAutomatically(cluster, name, kind);
  await cluster.untilQuiet();
  const findings = JSON.parse((await cluster.tryRun('doctor -o json')).stdout) as Record<string, string>[];
  for (const [name, { kind = 'Deployment' }] of ALL) {
    const { message, repair } =
      findings.find(({ check, subject }) => check === 'auto-bind' && subject === `${kind} shop/${name}`) ??
      {};
    expect(repair, name).toMatch(/^kubectl (rollout restart|delete pod) /);
    if (name in AVAILABLE) expect(message, name).toMatch(/so replace the pods:$/);
    else expect(message, name).toContain(name in REDUCED ? 'one pod stops' : 'all pods stop');
  }
});

describe('a workload that --ready-after has left in monitor mode', () => {
  it('keeps its only ready pod if it does not wait for ready pods', async () => {
    const cluster = await startCluster();
    const spec = { podManagementPolicy: 'Parallel' };
    const db = await cluster.deploy('db', { kind: 'StatefulSet', replicas: 2, spec });
    await cluster.advance('5s');
    await leaveInMonitorMode(cluster);
    expect(await listRows(cluster)).toMatchObject([
      { nextStep: expect.stringMatching(/^kubectl /) as string },
    ]);
    await db.pods[1]?.finish('Failed');
    expect(await listRows(cluster)).toMatchObject([{ nextStep: `${ROUND} --dry-run` }]);
  });

  it('gets no deletion if it is a bare pod, which nothing would replace', async () => {
    const cluster = await startCluster();
    await cluster.deploy('tool', { kind: 'Pod', podSpec: { restartPolicy: 'Always' } });
    await cluster.advance('5s');
    await leaveInMonitorMode(cluster);
    expect(await listRows(cluster)).toMatchObject([
      { nextStep: expect.stringMatching(/^policy protect .* --dry-run$/) as string },
    ]);
    expect(await cluster.run('workloads -o wide')).not.toContain('delete pod');
  });

  it('keeps the only pod that an operator runs', async () => {
    const cluster = await startCluster();
    await cluster.deploy('db', { owner: OWNER });
    await cluster.advance('5s');
    await leaveInMonitorMode(cluster);
    expect(await listRows(cluster)).toMatchObject([{ nextStep: `${ROUND} --dry-run` }]);
    expect(await cluster.run('workloads')).toMatch(/no other pod that is ready.*kubectl delete pod db-/);
  });

  it('suggests no rollout for the pod of an operator that autoBind has missed', async () => {
    const cluster = await startCluster();
    await cluster.deploy('db', { kind: 'StatefulSet', replicas: 2, owner: OWNER });
    await bindAutomatically(cluster, 'db', 'StatefulSet');
    expect(await cluster.run('workloads -o wide')).toMatch(/one pod stops at once.*kubectl delete pod db-/);
  });
});

it.each(ALL)('bind says whether all pods of %s stop', async (name, options) => {
  const cluster = await startCluster();
  const { kind } = await cluster.deploy(name, options);
  const spec = { mode: 'monitor', ...RULES };
  await cluster.apply({ apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: { name: 'own' }, spec });
  await cluster.untilQuiet();
  const { stderr } = await cluster.tryRun(`bind ${kind}/${name} own`, { answer: 'n' });
  // With OnDelete, or while the rollout is paused, the command replaces no pod.
  const stops = name in STOPPED && name !== 'on-delete' && name !== 'paused';
  expect(stderr).toContain('This will bind');
  expect(stderr.includes('warning: all pods stop during the rollout')).toBe(stops);
});
