import { findEnforcementProblem } from '@runtime-enforcer/api/status/nodes/confirmation';
import { afterEach, beforeEach, expect, it } from 'vitest';
import {
  advance,
  createCluster,
  POLICIES,
  putPolicy,
  useFakeClock,
  violation,
} from '../../testing/status-cluster.ts';
import { MAX_EARLY_WRITES } from './write-budget.ts';
import { toKnownPolicy } from '../known-policy.ts';

const INTERVAL_MS = 30_000;
const CONFIRMED_MS = 500;

let cluster: ReturnType<typeof createCluster>;
let generation: number;

/** Each test begins just after a write, when the next regular one is a whole interval away. */
beforeEach(async () => {
  useFakeClock();
  cluster = createCluster(['n1', 'n2']);
  generation = 0;
  load(edit(), 'n1', 'n2');
  cluster.start(INTERVAL_MS);
  while (cluster.outcomes.length === 0) await advance(10);
  cluster.outcomes.length = 0;
});
afterEach(async () => await cluster.stop());

/** Returns the digest of the new rules. */
function edit(): string {
  putPolicy(cluster.api, 'web', { allowed: `/app-${++generation}`, generation });
  return toKnownPolicy(cluster.api.get(`${POLICIES}/web`) ?? { metadata: { name: 'web' } }).digest;
}

function load(digest: string, ...nodeNames: readonly string[]): void {
  for (const nodeName of nodeNames) cluster.agent(nodeName).setPolicy('shop/web', { digest });
}

it('confirms twenty edits in a row at once, with one write each', async () => {
  for (let count = 0; count < 20; count++) {
    const digest = edit();
    await advance(100);
    load(digest, 'n1', 'n2');
    await advance(CONFIRMED_MS);
    expect(cluster.status()).toMatchObject({ observedGeneration: generation, phase: 'Ready' });
  }
  expect(cluster.outcomes).toHaveLength(20);
});

it('keeps the write until the last node has the edit', async () => {
  const digest = edit();
  load(digest, 'n1');
  await advance(5_000);
  expect(cluster.outcomes).toEqual([]);
  load(digest, 'n2');
  await advance(CONFIRMED_MS);
  expect(cluster.status()).toMatchObject({ observedGeneration: generation, phase: 'Ready' });
});

it('leaves other workloads confirmed while a node lacks an exception for one', async () => {
  const path = `${POLICIES}/web`;
  const stored = cluster.api.get(path);
  const exceptions = [{ workload: { kind: 'Deployment', name: 'web' }, mode: 'monitor' }];
  const spec = { ...(stored?.['spec'] as object), exceptions };
  cluster.api.put(path, { ...stored, metadata: { ...stored?.metadata, generation: 2 }, spec });
  await advance(1_100);
  const { policy, digest } = toKnownPolicy(cluster.api.get(path) ?? { metadata: { name: 'web' } });
  const findPolicyProblem = (name: string) => {
    const subjects = [{ container: 'app', workload: { kind: 'Deployment', name } }];
    const facts = { node: { name: 'n1', hasReadyAgent: true }, subjects };
    return findEnforcementProblem(facts, [
      { ...(policy ?? expect.fail('invalid')), status: cluster.status() },
    ])?.kind;
  };
  expect(['web', 'api'].map(findPolicyProblem)).toEqual(['notConfirmed', undefined]);
  load(digest, 'n1', 'n2');
  await advance(CONFIRMED_MS);
  expect(['web', 'api'].map(findPolicyProblem)).toEqual([undefined, undefined]);
  expect(cluster.outcomes).toHaveLength(2);
});

it('shows at once that a node cannot load an edit', async () => {
  load(edit(), 'n1');
  cluster.agent('n2').setPolicy('shop/web', { state: 'error', message: 'no room' });
  await advance(CONFIRMED_MS);
  expect(cluster.status()).toMatchObject({ observedGeneration: generation, phase: 'Failed' });
});

it('does not wait for a node whose agent is not ready', async () => {
  cluster.agent('n2').setReachable(false);
  await advance(10_000, 100);
  load(edit(), 'n1');
  await advance(CONFIRMED_MS);
  expect(cluster.status()).toMatchObject({ observedGeneration: generation, successfulNodes: 1 });
});

it('confirms an edit during a storm, and shows the first denial after it', async () => {
  const violate = (executablePath: string) =>
    cluster.agent('n1').violate(violation('n1', { executablePath }), 1);
  for (let path = 0; path < MAX_EARLY_WRITES + 10; path++) {
    violate(`/tmp/${path}`);
    await advance(1_100, 100);
  }
  expect(cluster.outcomes).toHaveLength(MAX_EARLY_WRITES);
  load(edit(), 'n1', 'n2');
  await advance(CONFIRMED_MS);
  expect(cluster.status()).toMatchObject({ observedGeneration: generation, phase: 'Ready' });
  violate('/tmp/after');
  await advance(1_100);
  expect(cluster.status().violations.map(({ executablePath }) => executablePath)).toContain('/tmp/after');
  expect(cluster.outcomes).toHaveLength(MAX_EARLY_WRITES + 2);
});

it('shows at once that a program is denied again after an edit has withdrawn it', async () => {
  const violate = () => cluster.agent('n1').violate(violation('n1', { executablePath: '/app-2' }), 1);
  violate();
  await advance(1_100);
  for (const active of [0, 1]) {
    load(edit(), 'n1', 'n2');
    await advance(CONFIRMED_MS);
    if (active > 0) violate();
    await advance(1_100);
    expect(cluster.status().violations).toHaveLength(active);
  }
});

it('makes no early write for a node that changes its report without an edit', async () => {
  for (let count = 0; count < 10; count++) {
    cluster.agent('n1').setPolicy('shop/web', { state: 'error', message: String(count) });
    await advance(1_000, 100);
  }
  expect(cluster.outcomes).toEqual([]);
});
