import { once } from 'node:events';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { eventually } from '../testing/eventually.ts';
import {
  advance,
  createCluster,
  INTERVAL_MS,
  MADE,
  NOW,
  pod,
  POLICIES,
  putPolicy,
  useFakeClock,
  violation,
} from '../testing/status-cluster.ts';
import type { StatusLoop } from './status-loop.ts';

const PROPOSAL =
  '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicyproposals/deploy-web';
const LEARNED = {
  apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
  kind: 'WorkloadPolicyProposal',
  spec: {},
};
const observation = (executablePath: string) => ({
  namespace: 'shop',
  proposal: 'deploy-web',
  containerName: 'app',
  executablePath: executablePath as ExecutablePath,
  count: 1,
  firstSeen: NOW,
  lastSeen: NOW,
  origins: [],
  pods: ['web-n1'],
  nodes: [],
});

let cluster: ReturnType<typeof createCluster>;
afterEach(async () => await cluster.stop());

describe('nodes', () => {
  it('are ready, failing or not confirmed, and their states are written once', async () => {
    useFakeClock();
    cluster = createCluster(['n1', 'n2', 'n3', 'n4']);
    const { api, agent } = cluster;
    putPolicy(api);
    agent('n1').setPolicy('shop/web', {});
    agent('n2').setPolicy('shop/web', { state: 'error', message: 'no room' });
    agent('n3').setPolicy('shop/web', { mode: 'monitor' });
    agent('n4').setReachable(false);
    cluster.start();
    while (cluster.status().totalNodes !== 4) await advance(10);
    const { nodesWithIssues, nodesTransitioning, phase, successfulNodes } = cluster.status();
    expect({ phase, successfulNodes }).toEqual({ phase: 'Failed', successfulNodes: 1 });
    expect(nodesWithIssues.get('n2')).toMatchObject({ code: 'Failed', message: 'no room' });
    expect(nodesTransitioning).toMatchObject([
      { nodeName: 'n3', message: 'the node has the mode monitor' },
      { nodeName: 'n4', message: 'the agent agent-n4 cannot be reached' },
    ]);
    const writes = (): number => api.requests.filter((request) => !request.startsWith('GET')).length;
    const before = writes();
    await advance(2_000);
    expect(writes()).toBe(before);

    agent('n2').setPolicy('shop/web', {});
    agent('n3').setPolicy('shop/web', {});
    agent('n4').setPolicy('shop/web', {});
    agent('n4').setReachable(true);
    while (cluster.status().phase !== 'Ready') await advance(10);
    expect(cluster.status().conditions).toMatchObject([
      { type: 'Ready', status: 'True' },
      { type: 'Progressing', status: 'False' },
      { type: 'Degraded', status: 'False' },
    ]);
    expect(cluster.events.notes.map(({ reason }) => reason)).toEqual(['PolicyFailed', 'PolicyReady']);
  });

  it('whose agent hangs cause no write when the next leader starts', async () => {
    cluster = createCluster(['n1']);
    putPolicy(cluster.api);
    const agent = cluster.agent('n1');
    agent.setReachable(false);
    const previous = cluster.start();
    await eventually('the node is not confirmed', () => cluster.status().transitioningNodes === 1);
    await previous.stop();
    const client = agent.connect();
    vi.spyOn(agent, 'connect').mockReturnValue({
      ...client,
      async *watch(options) {
        await once(options.signal, 'abort');
        yield* client.watch(options);
      },
    });
    cluster.outcomes.length = 0;
    cluster.start();
    await eventually('the policy is reconciled', () => cluster.outcomes.length > 0);
    expect(cluster.outcomes).not.toContain('written');
  });

  it('that run pods of the policy without an agent are not confirmed, and no others', async () => {
    cluster = createCluster(['n1']);
    const { api, agent } = cluster;
    putPolicy(api);
    agent('n1').setPolicy('shop/web', {});
    api.put('/api/v1/namespaces/shop/pods/web-far', pod('far'));
    api.put('/api/v1/namespaces/shop/pods/other-far', pod('elsewhere', 'other'));
    cluster.start();
    await eventually('there is a status', () => cluster.status().totalNodes === 2);
    expect(cluster.status().nodesTransitioning).toMatchObject([{ nodeName: 'far' }]);
    api.remove('/api/v1/namespaces/shop/pods/web-far');
    await eventually('the node does not count any more', () => cluster.status().phase === 'Ready');
  });

  it('whose agent reports another node name are missing', async () => {
    cluster = createCluster(['n1']);
    putPolicy(cluster.api);
    cluster.agent('n1').setPolicy('shop/web', {});
    cluster.agent('n1').setNode({ nodeName: 'n9' });
    cluster.agent('n1').violate(violation('n9', { podName: 'web-n1' }), 1);
    cluster.start();
    await eventually('there is a status', () => cluster.status().totalNodes === 1);
    expect(cluster.status().nodesWithIssues.get('n1')?.message).toContain('reports another node name');
    expect(cluster.status().violationCount).toBe(0);
  });
});

describe('scheduling', () => {
  /** A loop with an interval of 1 s on a fake clock, after its first write. */
  async function startOnFakeClock(nodeNames: readonly string[]): Promise<void> {
    useFakeClock();
    cluster = createCluster(nodeNames);
    putPolicy(cluster.api);
    cluster.start(1_000);
    while (cluster.outcomes.length === 0) await advance(10);
    await advance(2_000);
    expect(cluster.outcomes.splice(0)).toEqual(['written']);
  }

  it("reconciles after a write by another client, but not after the controller's own", async () => {
    await startOnFakeClock(['n1']);
    const path = `${POLICIES}/web`;
    cluster.api.put(path, { ...cluster.api.get(path), status: {} });
    await advance(3_000);
    expect([cluster.outcomes, cluster.status().totalNodes]).toEqual([['written'], 1]);
  });

  it('writes once for a change that nodes report one after the other', async () => {
    const nodeNames = Array.from({ length: 15 }, (_, index) => `n${index}`);
    await startOnFakeClock(nodeNames);
    for (const nodeName of nodeNames) {
      cluster.agent(nodeName).setPolicy('shop/web', {});
      await advance(200);
    }
    await advance(3_000);
    expect([cluster.outcomes, cluster.status().phase]).toEqual([['written'], 'Ready']);
  });

  it('writes violations once per interval, even while node reports are debounced', async () => {
    await startOnFakeClock(['n1']);
    for (let count = 0; count < 30; count++) {
      cluster.agent('n1').setPolicy('shop/web', { state: 'error', message: String(count) });
      cluster.agent('n1').violate(violation('n1'), 1);
      await advance(100);
    }
    expect(cluster.outcomes).toEqual(['written', 'written', 'written']);
    await advance(1_000);
    expect(cluster.status().violationCount).toBe(30);
  });
});

describe('violations', () => {
  it('are acknowledged to the agent after they are written, and to the user by an annotation', async () => {
    cluster = createCluster(['n1', 'n2']);
    const { api, agent } = cluster;
    putPolicy(api);
    let isRefusing = true;
    api.intercept = (moment, { path, method }) => {
      if (isRefusing && moment === 'before' && method === 'PUT') throw new Error(`refused: ${path}`);
    };
    agent('n1').violate(violation('n1'), 3);
    agent('n2').violate(violation('n2', { executablePath: '/bin/ls' }), 2);
    cluster.start();
    await eventually('writes have failed repeatedly', () => cluster.outcomes.length >= 10);
    expect(agent('n1').acknowledged.sequence).toBe(0);
    isRefusing = false;
    await eventually('it is stored', () => cluster.status().violationCount === 5);
    await eventually('it is acknowledged', () => agent('n1').acknowledged.sequence === 1);
    const { violations } = cluster.status();
    expect(new Map(violations.map(({ podName, occurrences }) => [podName, occurrences]))).toEqual(
      new Map([
        ['web-n1', 3],
        ['web-n2', 2],
      ]),
    );
    const id = violations.find(({ podName }) => podName === 'web-n1')?.id ?? -1;
    const annotations = {
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}${id}`]: 'a test',
      [`${ACKNOWLEDGE_ANNOTATION_PREFIX}99`]: 'none',
    };
    putPolicy(api, 'web', { annotations });
    await eventually('it is acknowledged', () => cluster.status().acknowledgedViolations.length === 1);
    expect(cluster.status()).toMatchObject({ activeViolationCount: 1, violationCount: 5 });
    await eventually(
      'the annotations are removed',
      () => Object.keys(api.get(`${POLICIES}/web`)?.metadata.annotations ?? {}).length === 0,
    );
    expect(cluster.emitted).toMatchObject([
      {
        name: 'policy_violation_acknowledged',
        attributes: { id, reason: 'a test', 'k8s.pod.name': 'web-n1', 'k8s.node.name': 'n1' },
      },
    ]);
    const reasons = cluster.events.notes.map(({ reason }) => reason);
    expect(reasons).toContain('PolicyViolation');
    expect(reasons).toContain('ViolationAcknowledged');
    expect(reasons).toContain('NoSuchViolation');
  });

  it('that do not exist cannot be acknowledged, and an Event reports it', async () => {
    cluster = createCluster(['n1']);
    const { api, agent, events, status } = cluster;
    putPolicy(api);
    agent('n1').setPolicy('shop/web', {});
    cluster.start();
    await eventually('it is ready', () => status().phase === 'Ready');
    putPolicy(api, 'web', { annotations: { [`${ACKNOWLEDGE_ANNOTATION_PREFIX}99`]: 'none' } });
    await eventually(
      'the annotation is removed',
      () => Object.keys(api.get(`${POLICIES}/web`)?.metadata.annotations ?? {}).length === 0,
    );
    const reported = events.notes.filter(({ reason }) => reason === 'NoSuchViolation');
    expect(reported).toMatchObject([{ message: expect.stringContaining('acknowledge-99') as string }]);
  });

  it('are accepted only for pods on the reporting node', async () => {
    cluster = createCluster(['n1', 'n2']);
    const { api, agent } = cluster;
    putPolicy(api);
    putPolicy(api, 'other');
    api.put('/api/v1/namespaces/shop/pods/other-n1', pod('n1', 'other'));
    agent('n1').violate(violation('n1', { podName: 'web-n2' }), 100);
    agent('n1').violate(violation('n2'), 100);
    agent('n1').violate(violation('n1', { podName: 'other-n1' }), 100);
    agent('n1').violate(violation('n1'), 1);
    // A deleted pod counts, because the node runs pods of the policy.
    agent('n1').violate(violation('n1', { podName: 'web-deleted' }), 1);
    cluster.start();
    await eventually('the valid entries are stored', () => cluster.status().violationCount === 2);
    await eventually('all is acknowledged', () => agent('n1').acknowledged.sequence === 5);
    expect(cluster.status('other').violationCount).toBe(0);
  });

  it('are accepted for a pod that was recreated on another node', async () => {
    cluster = createCluster(['n1', 'n2']);
    const { api, agent, status } = cluster;
    putPolicy(api);
    api.put('/api/v1/namespaces/shop/pods/web-0', pod('n2', 'web', new Date().toISOString()));
    const before = { firstObservedTimestamp: MADE, lastObservedTimestamp: MADE };
    agent('n1').violate(violation('n1', { podName: 'web-0', ...before }), 5);
    // Not on that node.
    agent('n1').violate(violation('n1', { podName: 'web-n2' }), 100);
    cluster.start();
    await eventually('all is acknowledged', () => agent('n1').acknowledged.sequence === 2);
    expect(status().violationCount).toBe(5);
  });

  it('of a policy whose status is rejected do not delay other policies', async () => {
    cluster = createCluster(['n1']);
    const { api, agent } = cluster;
    for (const name of ['bad', 'web']) putPolicy(api, name);
    api.put('/api/v1/namespaces/shop/pods/bad-n1', pod('n1', 'bad'));
    api.intercept = (moment, { path, method }) => {
      if (moment === 'before' && method === 'PUT' && path.includes('/bad/')) throw new Error('refused');
    };
    agent('n1').violate(violation('n1', { policyName: 'bad', podName: 'bad-n1' }), 1);
    agent('n1').violate(violation('n1'), 1);
    cluster.start();
    await eventually('the other is stored', () => cluster.status().violationCount === 1);
    expect(agent('n1').acknowledged.sequence).toBe(0);
  });
});

describe('an invalid policy that the API server accepts', () => {
  /** Few characters, and too many bytes. */
  const allowed = `/${'€'.repeat(2_000)}`;

  it.each(['made', 'edited'])('fails with a reason when it is %s', async (how) => {
    cluster = createCluster(['n1']);
    const { api, agent, status, events } = cluster;
    agent('n1').setPolicy('shop/web', {});
    if (how === 'edited') {
      putPolicy(api);
      cluster.start();
      await eventually('it is ready', () => status().phase === 'Ready');
    }
    putPolicy(api, 'web', { allowed });
    if (how === 'made') cluster.start();
    agent('n1').violate(violation('n1'), 2);
    await eventually('it has failed', () => status().phase === 'Failed');
    await eventually('what it denies is counted', () => status().violationCount === 2);
    const why = expect.stringMatching(/^spec\.rulesByContainer.* 6001 bytes/) as string;
    expect(status().conditions).toContainEqual(
      expect.objectContaining({ type: 'Ready', status: 'False', message: why }),
    );
    expect(status().nodesWithIssues.get('n1')).toMatchObject({ code: 'Failed', message: why });
    expect(events.notes).toContainEqual(expect.objectContaining({ reason: 'PolicyFailed', message: why }));
    putPolicy(api);
    await eventually('it is ready', () => status().phase === 'Ready');
  });
});

describe("a backlog above an agent's limit", () => {
  const MANY = 6_000;
  const tooLarge = (path: string): ApiError =>
    new ApiError(path, 500, { message: 'etcdserver: request is too large' });

  it('for a policy whose status is too large does not block other policies', async () => {
    cluster = createCluster(['n1']);
    const { api, agent, status, events } = cluster;
    for (const name of ['large', 'web']) putPolicy(api, name);
    api.put('/api/v1/namespaces/shop/pods/large-n1', pod('n1', 'large'));
    api.intercept = (moment, { path, method }) => {
      if (moment === 'before' && method === 'PUT' && path.includes('/large/')) throw tooLarge(path);
    };
    const denied = violation('n1', { policyName: 'large', podName: 'large-n1' });
    agent('n1').violate({ ...denied, workloadKind: 'Deployment', workloadName: 'rejected' }, 1);
    for (let at = 0; at < MANY; at++) agent('n1').violate({ ...denied, executablePath: `/bin/${at}` }, 1);
    agent('n1').violate(violation('n1'), 1);
    cluster.start();
    await eventually('the other is stored', () => status().violationCount === 1);
    expect(events.notes.map(({ reason }) => reason)).toContain('StatusNotStored');

    api.intercept = () => undefined;
    await eventually('the status is written', () => status('large').phase !== undefined);
    expect(status('large').lostEvidence?.map(({ workload }) => workload?.name)).toContain('rejected');
  });

  it('for an invalid proposal does not block policies', async () => {
    cluster = createCluster(['n1']);
    const { api, agent, status } = cluster;
    putPolicy(api);
    api.put(PROPOSAL, { ...LEARNED, spec: { rulesByContainer: { 'No Name': {} } } });
    for (let at = 0; at < MANY; at++) agent('n1').observe(observation(`/bin/${at}`));
    const loop = cluster.start();
    await eventually('they are read', () => loop.gauges().pending === MANY);
    agent('n1').violate(violation('n1'), 1);
    await eventually('the violation is stored', () => status().violationCount === 1);
  });

  it('is kept while all writes fail', async () => {
    cluster = createCluster(['n1']);
    const { api, agent, status } = cluster;
    putPolicy(api);
    let isOver = false;
    let refused = 0;
    api.intercept = (moment, { path, method }) => {
      if (isOver || moment === 'after' || method !== 'PUT') return;
      refused++;
      throw new ApiError(path, 500, { message: 'etcdserver: no leader' });
    };
    for (let at = 0; at < MANY; at++)
      agent('n1').violate(violation('n1', { executablePath: `/bin/${at}` }), 1);
    cluster.start();
    await eventually('many writes have failed', () => refused > 20);
    isOver = true;
    await eventually('all is stored', () => status().violationCount === MANY);
  });
});

it('computes the statuses of many policies in different turns of the event loop, also early ones', async () => {
  cluster = createCluster(['n1']);
  const { api, agent, status } = cluster;
  const names = Array.from({ length: 10 }, (_, index) => `policy-${index}`);
  for (const name of names) {
    putPolicy(api, name);
    api.put(`/api/v1/namespaces/shop/pods/${name}`, pod('n1', name));
  }
  let turn = 0;
  let immediate = setImmediate(function count() {
    turn++;
    immediate = setImmediate(count);
  });
  onTestFinished(() => clearImmediate(immediate));
  const turnsOfWrites: number[] = [];
  api.intercept = (moment, { method }) => {
    if (method === 'PUT' && moment === 'before') turnsOfWrites.push(turn);
  };
  cluster.start(3_600_000);
  await eventually('all are written', () => names.every((name) => status(name).phase !== undefined));
  for (const name of names) agent('n1').violate(violation('n1', { policyName: name, podName: name }), 1);
  await eventually('all are written early', () => names.every((name) => status(name).violationCount === 1));
  expect(new Set(turnsOfWrites).size).toBe(2 * names.length);
});

describe('a storm in one policy', () => {
  const NODES = Array.from({ length: 5 }, (_, index) => `n${index}`);
  const HOUR_MS = 3_600_000;

  async function start(): Promise<StatusLoop> {
    cluster = createCluster(NODES);
    putPolicy(cluster.api);
    const loop = cluster.start(HOUR_MS);
    await eventually('the first status is written', () => cluster.status().phase !== undefined);
    return loop;
  }

  function repeat(): void {
    for (const node of NODES)
      for (let at = 0; at < 1_000; at++) cluster.agent(node).violate(violation(node), 1);
  }

  it('is stored after a new violation of a quiet workload', async () => {
    const loop = await start();
    const { api, agent, status } = cluster;
    api.put('/api/v1/namespaces/shop/pods/quiet', pod('n4'));
    for (const node of NODES) agent(node).violate(violation(node), 1);
    await eventually('the first violations are stored', () => status().violationCount === NODES.length);
    repeat();
    await eventually('the repeats are read', () => loop.gauges().pending === 5_000);
    const written = Promise.withResolvers<string[]>();
    api.intercept = (moment, { method }) => {
      if (method === 'PUT' && moment === 'after')
        written.resolve(status().violations.map(({ podName }) => podName));
    };
    agent('n4').violate(violation('n4', { podName: 'quiet', executablePath: '/tmp/miner' }), 1);
    expect(await written.promise).toContain('quiet');
  });

  it('is stored in several writes at once, and what follows waits for the interval', async () => {
    const loop = await start();
    const { api, status } = cluster;
    const counts: number[] = [];
    api.intercept = async (moment, { method }) => {
      if (method !== 'PUT' || moment !== 'after') return;
      counts.push(status().violationCount);
      if (counts.length > 1) return;
      repeat();
      await eventually('the repeats are read', () => loop.gauges().pending === 10_000);
    };
    repeat();
    await eventually('the first entries of every node are stored', () => status().mergedFrom.length === 5);
    for (let turn = 0; turn < 100; turn++) await nextTurn();
    expect(counts).toEqual([2_000, 4_000, 6_000, 8_000]);
    expect(loop.gauges().pending).toBe(2_000);
  });
});

describe('a violation is counted once if its agent starts two further logs', () => {
  /** Reports 1, 10 and 100 occurrences, each in a new log, and checks the count when nothing is pending any more. */
  async function play(intercept: (moment: string, reportNext: () => boolean) => void): Promise<void> {
    useFakeClock();
    cluster = createCluster(['n1']);
    putPolicy(cluster.api);
    const loop = cluster.start(1_000);
    while (cluster.outcomes.length === 0) await advance(10);
    const remaining = [1, 10, 100];
    const reportNext = (): boolean => {
      const times = remaining.shift();
      if (times === undefined) return false;
      cluster.agent('n1').restart();
      cluster.agent('n1').violate(violation('n1'), times);
      return true;
    };
    cluster.api.intercept = (moment, { method }) => {
      if (method === 'PUT') intercept(moment, reportNext);
    };
    reportNext();
    await advance(10_000);
    expect([cluster.status().violationCount, loop.gauges().pending]).toEqual([111, 0]);
  }

  it('while the responses to three writes are lost', async () => {
    let lost = 0;
    await play((moment, reportNext) => {
      if (moment !== 'after' || ++lost > 3) return;
      reportNext();
      throw new Error('lost');
    });
  });

  it('while writes are refused, and the response to the next write is lost', async () => {
    let lost = 0;
    await play((moment, reportNext) => {
      if (moment === 'before' && reportNext()) throw new Error('refused');
      if (moment === 'after' && ++lost === 1) throw new Error('lost');
    });
  });
});

/** A step of the random fault scenario. */
type Step =
  | { readonly kind: 'violation'; readonly node: number; readonly path: number; readonly times: number }
  | { readonly kind: 'waits'; readonly ms: number }
  /** The next writes fail before or after they take effect. */
  | { readonly kind: 'writesFail'; readonly moment: 'before' | 'after'; readonly times: number }
  | { readonly kind: 'controllerDies' }
  | { readonly kind: 'agentRestarts'; readonly node: number };

const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('violation' as const),
      node: fc.nat(1),
      path: fc.nat(2),
      times: fc.integer({ min: 1, max: 9 }),
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('waits' as const), ms: fc.nat(INTERVAL_MS * 3) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('writesFail' as const),
      moment: fc.constantFrom('before' as const, 'after' as const),
      times: fc.integer({ min: 1, max: 3 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('controllerDies' as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('agentRestarts' as const), node: fc.nat(1) }) },
);

it('counts every violation once across restarts and failed writes', async () => {
  const nodes = ['n1', 'n2'];
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 30 }), async (steps) => {
      cluster = createCluster(nodes);
      const { api } = cluster;
      putPolicy(api);
      const failing = { moment: 'before' as 'before' | 'after', times: 0, isDead: false };
      api.intercept = (moment, { method }) => {
        if (method !== 'PUT') return;
        if (failing.isDead && moment === 'before') throw new Error('dead');
        if (moment !== failing.moment || failing.times === 0) return;
        failing.times--;
        throw new Error('lost');
      };
      const truth = new Map<string, number>();
      cluster.start();
      const nameOf = (node: number): string => nodes[node] ?? '';
      const isStored = (node: string): boolean =>
        cluster
          .status()
          .mergedFrom.some(
            ({ nodeName, incarnation, sequence }) =>
              nodeName === node &&
              incarnation === cluster.agent(node).end.incarnation &&
              sequence === cluster.agent(node).end.sequence,
          );
      const storeAll = async (): Promise<void> => {
        for (const node of nodes) {
          await eventually('all is stored', () => cluster.agent(node).end.sequence === 0 || isStored(node));
        }
      };
      for (const taken of steps) {
        switch (taken.kind) {
          case 'violation': {
            const node = nameOf(taken.node);
            const key = `${node} /bin/${taken.path}`;
            truth.set(key, (truth.get(key) ?? 0) + taken.times);
            cluster
              .agent(node)
              .violate(violation(node, { executablePath: `/bin/${taken.path}` }), taken.times);
            break;
          }
          case 'waits':
            await new Promise((resolve) => setTimeout(resolve, taken.ms));
            break;
          case 'writesFail':
            Object.assign(failing, { moment: taken.moment, times: taken.times });
            break;
          case 'controllerDies':
            failing.isDead = true;
            await cluster.stop();
            failing.isDead = false;
            cluster.start();
            break;
          case 'agentRestarts':
            await storeAll();
            cluster.agent(nameOf(taken.node)).restart();
        }
      }
      await storeAll();
      const { violations, violationCount } = cluster.status();
      const counted = new Map(
        violations.map(({ nodeName, executablePath, occurrences }) => [
          `${nodeName} ${executablePath}`,
          occurrences,
        ]),
      );
      expect(counted).toEqual(truth);
      expect(violationCount).toBe([...truth.values()].reduce((sum, times) => sum + times, 0));
      await cluster.stop();
    }),
    { numRuns: 40, endOnFailure: true },
  );
});

describe("a namespace's default", () => {
  it('counts pods without a label, and supersedes younger defaults until it is deleted', async () => {
    cluster = createCluster(['n1']);
    const { api, agent } = cluster;
    for (const [name, creationTimestamp] of [
      ['web', MADE],
      ['later', NOW],
    ] as const) {
      putPolicy(api, name);
      const spec = { mode: 'protect', binding: { namespaceDefault: true }, defaultRules: {} };
      api.put(`${POLICIES}/${name}`, {
        ...api.get(`${POLICIES}/${name}`),
        metadata: { creationTimestamp },
        spec,
      });
      agent('n1').setPolicy(`shop/${name}`, {});
    }
    for (const node of ['n1', 'far']) api.put(`/api/v1/namespaces/shop/pods/web-${node}`, pod(node, ''));
    agent('n1').violate(violation('n1'), 1);
    cluster.start();
    const reasonOf = (name: string) =>
      cluster.status(name).conditions.find(({ type }) => type === 'NamespaceDefault')?.reason;
    await eventually(
      'both are written',
      () => cluster.status().violationCount === 1 && reasonOf('later') !== undefined,
    );
    expect(['web', 'later'].map(reasonOf)).toEqual(['Selected', 'Superseded']);
    expect(['web', 'later'].map((name) => cluster.status(name).transitioningNodes)).toEqual([1, 0]);
    api.remove(`${POLICIES}/web`);
    await eventually('the younger one is the default', () => reasonOf('later') === 'Selected');
  });
});
