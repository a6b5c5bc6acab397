import { expect, it } from 'vitest';
import type { ExclusionReason } from '../../lib/api/src/status/nodes/agent-placement.ts';
import { POLICY_LABEL } from '../../lib/api/src/resources/api-names.ts';
import { MAX_EXCLUDED_NODES, MAX_STATUS_NODES } from '../../lib/api/src/resources/limits.ts';
import { workloadPolicyStatusObject } from '../../lib/api/src/resources/plain-object.ts';
import { NO_STATUS, type WorkloadPolicyStatus } from '../../lib/api/src/resources/workload-policy-status.ts';
import type { WorkloadPolicy } from '../../lib/api/src/resources/workload-policy.ts';
import { policyWith } from '../../lib/api/src/testing/rules-example.ts';
import { listTransitioning } from '../../lib/api/src/status/nodes/excluded-nodes.ts';
import { describeAnswer, decideExec } from '@runtime-enforcer/kubectl-plugin/explain/exec-decision';
import { policyStatus, type StatusInput } from '@runtime-enforcer/controller/status/merging/merge-status';
import { readStoredStatus } from '../../lib/api/src/status/stored-status.ts';
import { stateOfPod, type PodFacts } from '../../lib/api/src/status/workloads/workload-state.ts';

const WEB = policyWith({ executables: { allowed: ['/app'] } });
const POD = { labels: new Map([[POLICY_LABEL, 'web']]), isProductPod: false, nowMs: 0 };

const nodes = (count: number, reason: ExclusionReason = 'Fargate') =>
  new Map(Array.from({ length: count }, (_, index) => [`x${String(index).padStart(4, '0')}`, reason]));

/** The policy as a plugin reads it, with one ready node. */
function policyOn(input: Partial<StatusInput>): WorkloadPolicy & { status: WorkloadPolicyStatus } {
  const { status } = policyStatus({
    reading: { ok: true, spec: WEB.spec },
    generation: undefined,
    before: NO_STATUS,
    verdicts: [],
    readyNodes: 1,
    weaknesses: new Map(),
    pods: 1,
    podNodes: ['n1', ...(input.excluded?.keys() ?? [])],
    batches: [],
    requests: [],
    now: '2026-01-01T00:00:00Z',
    ...input,
  });
  return { ...WEB, status: readStoredStatus(workloadPolicyStatusObject(status)).status };
}

function judge(policy: WorkloadPolicy, name: string, facts: Partial<PodFacts> = {}) {
  const node = { name, hasReadyAgent: undefined };
  return stateOfPod({ ...POD, containers: ['app'], problem: undefined, node, ...facts }, policy, {});
}

it.each([1, MAX_STATUS_NODES - 1, MAX_STATUS_NODES, MAX_EXCLUDED_NODES])(
  'is Ready with %d excluded nodes, and protects only the pods of other nodes',
  (count) => {
    const excluded = nodes(count);
    const policy = policyOn({ excluded });
    const { status } = policy;
    expect(status).toMatchObject({ phase: 'Ready', totalNodes: 1, failedNodes: 0, excludedNodes: count });
    expect(status).toMatchObject({ transitioningNodes: 0, nodesTransitioning: [] });
    expect(judge(policy, 'n1').state).toBe('protected');
    for (const name of excluded.keys()) {
      expect(judge(policy, name)).toMatchObject({
        state: 'notEnforceable',
        note: 'no agent can run on Fargate',
      });
    }
  },
);

it('confirms a pod only with a ready agent if the status cannot name all excluded nodes', () => {
  const policy = policyOn({ excluded: nodes(5_000) });
  const { podNodes = '', ...others } = policy.status;
  expect(JSON.stringify(others).length).toBeLessThan(10_000);
  expect(podNodes.length).toBeLessThan(14_000);
  expect(judge(policy, 'x4999').state).toBe('unknown');
  expect(judge(policy, 'n1', { node: { name: 'n1', hasReadyAgent: true } }).state).toBe('protected');
});

it('does not list the excluded nodes that a stored status repeats as transitioning', () => {
  const { status } = policyOn({ excluded: nodes(30) });
  const nodesTransitioning = [
    { nodeName: 'x0000', code: 'Transitioning', reason: 'Excluded' },
    { nodeName: '...', code: 'Transitioning' },
  ] as const;
  expect(
    listTransitioning({
      ...status,
      nodesTransitioning: [...nodesTransitioning],
      transitioningNodes: MAX_STATUS_NODES,
    }),
  ).toEqual([]);
});

it('lets no excluded node displace one that is changing', () => {
  const changing = { nodeName: 'z', code: 'Transitioning', message: 'restarts' } as const;
  const policy = policyOn({ excluded: nodes(30), verdicts: [changing] });
  expect(policy.status.phase).toBe('Transitioning');
  expect(listTransitioning(policy.status)).toMatchObject([changing]);
  expect(judge(policy, 'z')).toMatchObject({ state: 'unknown', note: 'restarts' });
});

it('forgets the excluded nodes that have no pods any more', () => {
  const before = policyOn({ excluded: nodes(30) }).status;
  expect(policyOn({ before }).status).toEqual(policyOn({}).status);
});

it('does not confirm a pod on an excluded node that has just got an agent', () => {
  const policy = policyOn({ excluded: nodes(30, 'Affinity') });
  expect(judge(policy, 'x0029', { node: { name: 'x0029', hasReadyAgent: true } }).state).toBe('unknown');
});

it('does not confirm the first pod on a node to a user who cannot list the agents', () => {
  const policy = policyOn({});
  const note = "the policy's status does not include the node yet";
  expect(judge(policy, 'new')).toMatchObject({ state: 'unknown', note });
  const node = { name: 'new', hasReadyAgent: undefined };
  const exec = { ...POD, podName: 'web', container: 'app', path: '/x', node, policies: [policy] };
  expect(decideExec(exec).answer).toBe('notConfirmed');

  expect(judge(policy, 'new', { node: { name: 'new', hasReadyAgent: true } }).state).toBe('protected');
  expect(judge(policyOn({ podNodes: ['n1', 'new'] }), 'new').state).toBe('protected');
  expect(judge(policyOn({ pods: 0, podNodes: [] }), 'n1').state).toBe('unknown');
});

it('relies on the named nodes alone in the status of an earlier controller', () => {
  const { podNodes: _podNodes, ...status } = policyOn({}).status;
  expect(judge({ ...WEB, status }, 'new').state).toBe('protected');
});

it('finds each of the nodes of a large policy, and no other', () => {
  const names = [...nodes(600).keys()];
  const policy = policyOn({ podNodes: names.slice(0, 500) });
  const confirmed = names.filter((name) => judge(policy, name).state === 'protected');
  expect(confirmed).toEqual(names.slice(0, 500));
});

it('keeps a status readable if pods name more nodes than a cluster can have', () => {
  const { status } = policyOn({ podNodes: nodes(30_000).keys() });
  expect(status.podNodes).toBeDefined();
});

it('lets a pod declare its platform only while it has no node', () => {
  const policy = policyOn({});
  expect(judge(policy, '', { node: undefined, selectedExclusion: 'Windows' }).state).toBe('notEnforceable');
  const node = { name: 'n2', hasReadyAgent: false };
  expect(judge(policy, 'n2', { node, selectedExclusion: 'Windows' }).state).toBe('unknown');
});

it.each<[ExclusionReason, string, string]>([
  ['Windows', 'runs', 'Runs: /x is not checked. The pod is not enforceable: no agent can run on Windows.'],
  // The BPF program of an earlier agent stays in the kernel.
  ['NodeSelector', 'notConfirmed', "not enforceable, because the agent's nodeSelector excludes the node"],
])('explains an exec on a node that is excluded as %s', (reason, answer, text) => {
  const verdict = decideExec({
    ...POD,
    podName: 'web',
    container: 'app',
    path: '/x',
    node: { name: 'x0000', hasReadyAgent: false },
    policies: [policyOn({ excluded: nodes(1, reason) })],
  });
  expect(verdict.answer).toBe(answer);
  expect(describeAnswer(verdict)).toContain(text);
});
