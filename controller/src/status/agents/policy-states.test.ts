import { digestWithRoles } from '@runtime-enforcer/api/policy/policy-digest';
import { afterEach, describe, expect, it } from 'vitest';
import {
  advance,
  createCluster,
  MADE,
  NOW,
  pod,
  POLICIES,
  putPolicy,
  useFakeClock,
} from '../../testing/status-cluster.ts';
import { AGENT_GRACE_MS } from './agent-fleet.ts';
import { toKnownPolicy } from '../known-policy.ts';
import type { StatusLoop } from '../status-loop.ts';

const SPEC = { mode: 'protect', defaultRules: { executables: { allowed: ['/app'] } } };

let cluster: ReturnType<typeof createCluster>;
let loop: StatusLoop;
let digest: string;
afterEach(async () => await cluster.stop());

const reconcile = (): Promise<void> => advance(8_000, 100);

function putSpec(changes: object, name = 'web', creationTimestamp = NOW): void {
  const path = `${POLICIES}/${name}`;
  if (cluster.api.get(path) === undefined) putPolicy(cluster.api, name);
  const stored = cluster.api.get(path);
  const metadata = {
    ...stored?.metadata,
    creationTimestamp,
    generation: Number(stored?.metadata['generation']) + 1,
  };
  cluster.api.put(path, { ...stored, metadata, spec: { ...SPEC, ...changes } });
}

/** Starts with a policy that the node `n1` has confirmed. */
async function start(changes: object = {}): Promise<void> {
  useFakeClock();
  cluster = createCluster(['n1']);
  putSpec(changes);
  const known = toKnownPolicy(cluster.api.get(`${POLICIES}/web`) ?? expect.fail());
  ({ digest } = known);
  cluster.agent('n1').setPolicy('shop/web', { digest, mode: known.policy?.spec.mode ?? 'unknown' });
  loop = cluster.start();
  await reconcile();
  expect(cluster.status().phase).toBe('Ready');
}

async function replaceLeader(): Promise<void> {
  await cluster.stop();
  loop = cluster.start();
  await reconcile();
}

async function stateOfWorkload(): Promise<string[]> {
  return [...((await loop.gauges().workloads()).get('shop')?.state.keys() ?? [])];
}

describe('a change of binding', () => {
  it.each([
    ['allPods', 'namespaceWide'],
    ['namespaceDefault', 'namespaceDefault'],
  ] as const)('to and from %s is in force when the node confirms it', async (field, role) => {
    await start();
    for (const isSet of [true, false]) {
      putSpec({ binding: { [field]: isSet } });
      await reconcile();
      expect(cluster.status()).toMatchObject({ phase: 'Transitioning', successfulNodes: 0 });
      expect(await stateOfWorkload()).toEqual(['unknown']);
      cluster.agent('n1').setPolicy('shop/web', { digest: digestWithRoles(digest, isSet ? [role] : []) });
      await reconcile();
      expect(cluster.status().phase).toBe('Ready');
    }
  });

  it('that frees a pod leaves it not confirmed until the node has followed', async () => {
    await start();
    cluster.api.put('/api/v1/namespaces/shop/pods/web-n1', { ...pod('n1'), metadata: {} });
    putSpec({ binding: { allPods: true } });
    cluster.agent('n1').setPolicy('shop/web', { digest: digestWithRoles(digest, ['namespaceWide']) });
    await reconcile();
    expect(await stateOfWorkload()).toEqual(['protected']);
    putSpec({});
    await reconcile();
    expect(await stateOfWorkload()).toEqual(['unknown']);
    cluster.agent('n1').setPolicy('shop/web', { digest });
    await reconcile();
    expect(await stateOfWorkload()).toEqual(['withoutPolicy']);
  });

  it('includes the deletion of the older policy that applied instead', async () => {
    await start();
    putSpec({ binding: { allPods: true } }, 'older', MADE);
    putSpec({ binding: { allPods: true } });
    await reconcile();
    expect(cluster.status().phase).toBe('Ready');
    cluster.api.remove(`${POLICIES}/older`);
    await reconcile();
    expect(cluster.status().phase).toBe('Transitioning');
    cluster.agent('n1').setPolicy('shop/web', { digest: digestWithRoles(digest, ['namespaceWide']) });
    await reconcile();
    expect(cluster.status().phase).toBe('Ready');
  });
});

describe('an agent', () => {
  it.each([
    [{ runtimeConnected: false }, 'is not connected to the container runtime'],
    [{ policiesLoaded: false }, 'has not loaded its policies'],
  ])('with %j confirms nothing, and its pods are not counted as protected', async (state, why) => {
    await start();
    expect(await stateOfWorkload()).toEqual(['protected']);
    cluster.agent('n1').setNode(state);
    await reconcile();
    expect(cluster.status().nodesTransitioning).toMatchObject([{ message: `the agent agent-n1 ${why}` }]);
    expect(await stateOfWorkload()).toEqual(['unknown']);
  });

  it('that restarts is not a failure', async () => {
    await start();
    for (const isReachable of [false, true, false, true]) {
      cluster.agent('n1').setReachable(isReachable);
      await advance(0.6 * AGENT_GRACE_MS, 1_000);
      expect(cluster.status().phase).toBe(isReachable ? 'Ready' : 'Transitioning');
    }
    expect(cluster.events.notes.map(({ reason }) => reason)).not.toContain('PolicyFailed');
  });

  it('that does not come back is missing, also under the next leader', async () => {
    await start();
    cluster.agent('n1').setReachable(false);
    await advance(AGENT_GRACE_MS + 20_000, 1_000);
    expect(cluster.status().phase).toBe('Failed');
    await replaceLeader();
    expect(cluster.status().nodesWithIssues.get('n1')?.code).toBe('Missing');
  });

  it.each([
    ['one protected container', { rulesByContainer: { app: { mode: 'protect' } } }],
    ['an exception for protect mode', { exceptions: [{ container: 'app', mode: 'protect' }] }],
  ])('that is overridden fails a monitored policy with %s', async (_, changes) => {
    await start({ mode: 'monitor', ...changes });
    cluster.agent('n1').setNode({ override: 'monitor' });
    await reconcile();
    expect(cluster.status().nodesWithIssues.get('n1')?.message).toContain(
      'set to monitor with agent override',
    );
    expect(await stateOfWorkload()).not.toContain('protected');
  });
});

describe('a node that joins', () => {
  function join(): void {
    cluster.putAgent('n2', { creationTimestamp: new Date().toISOString() }).setReachable(false);
    cluster.agent('n2').setPolicy('shop/web', { digest });
  }

  it('and leaves does not change the phase', async () => {
    await start();
    const steps = [
      join,
      () => cluster.agent('n2').setReachable(true),
      () => cluster.putAgent('n2', { creationTimestamp: MADE, deletionTimestamp: NOW }).setReachable(false),
      () => cluster.api.remove('/api/v1/namespaces/runtime-enforcer/pods/agent-n2'),
    ];
    const nodes: number[] = [];
    for (const step of [...steps, ...steps]) {
      step();
      await reconcile();
      nodes.push(cluster.status().totalNodes);
    }
    expect(nodes).toEqual([1, 2, 1, 1, 1, 2, 1, 1]);
    expect(cluster.events.notes.map(({ reason }) => reason)).toEqual(['PolicyReady']);
  });

  it('is not confirmed as soon as it has a pod of the policy', async () => {
    await start();
    join();
    await reconcile();
    cluster.api.put('/api/v1/namespaces/shop/pods/web-n2', pod('n2'));
    await reconcile();
    expect(cluster.status()).toMatchObject({ failedNodes: 0, nodesTransitioning: [{ nodeName: 'n2' }] });
  });

  it('is missing if its agent never gets ready', async () => {
    await start();
    join();
    await advance(AGENT_GRACE_MS + 20_000, 1_000);
    expect(cluster.status().nodesWithIssues.get('n2')?.code).toBe('Missing');
  });
});
