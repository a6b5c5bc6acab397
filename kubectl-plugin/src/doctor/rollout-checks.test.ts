import { API_VERSION, CLUSTER_POLICY_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { expect, it } from 'vitest';
import type { Pod } from '../base/kube-types.ts';
import { policyOf } from '../cluster/objects.ts';
import { Namespace } from '../model/namespace.ts';
import { findings, healthy, known, METRICS, node, pod } from '../testing/doctor-facts.ts';
import type { ClusterFacts } from './facts.ts';
import { servedNodes } from './progress.ts';

const base = await healthy();
const ago = (seconds: number) => new Date(base.nowMs - seconds * 1_000).toISOString();
const NAMES = ['web', 'db', 'managed'];
const OLD = node('n2');
const NEW = { ...OLD, metadata: { name: 'n2', creationTimestamp: ago(60) } };
const tainted = (key: string, from = OLD) => ({ ...from, spec: { taints: [{ key, effect: 'NoSchedule' }] } });

/** An agent on n2 that has not been ready since it was created. */
function agent(ageSeconds: number, restartCount = 0) {
  const startTime = ago(ageSeconds);
  const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: startTime }];
  const created = pod('agent-2', 'n2', {
    phase: 'Running',
    startTime,
    conditions,
    containerStatuses: [{ restartCount }],
  });
  return { ...created, metadata: { ...created.metadata, creationTimestamp: startTime } };
}

/** Three policies, one of them of a cluster policy, report an issue for node n2, where each has a pod. */
async function subjectsWith(
  issue: object,
  nodes: readonly object[],
  agents: readonly object[],
  more: Partial<ClusterFacts> = {},
) {
  const policies = NAMES.map((name) =>
    policyOf({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: {
        namespace: 'shop',
        name,
        generation: 1,
        labels: name === 'managed' ? { [CLUSTER_POLICY_LABEL]: 'images' } : {},
      },
      spec: { mode: 'protect', defaultRules: {} },
      status: { phase: 'Failed', observedGeneration: 1, nodesWithIssues: { n2: issue } },
    }),
  );
  const clusterPolicy = {
    apiVersion: API_VERSION,
    kind: 'ClusterWorkloadPolicy',
    metadata: { name: 'images' },
    spec: { mode: 'protect', executables: { imageFiles: 'All' } },
    status: {
      observedGeneration: 1,
      phase: 'Failed',
      selectedNamespaces: 1,
      failedNamespaces: 1,
      namespacesWithIssues: [{ namespace: 'shop', code: 'Failed', message: 'see its nodes' }],
    },
  };
  const facts = {
    ...base,
    nodes: known([node('n1'), ...nodes]),
    agents: known([pod('agent-1', 'n1'), ...agents]),
    policies: known(policies),
    clusterPolicies: known([clusterPolicy]),
    ...more,
  } as ClusterFacts;
  const pods = NAMES.map((name): Pod => ({
    metadata: { name, namespace: 'shop', labels: { [POLICY_LABEL]: name } },
    spec: { nodeName: 'n2', containers: [{ name: 'app' }] },
  }));
  const shop = new Namespace({ name: 'shop', policies, agents: { agentNodes: servedNodes(facts) } });
  const judged = shop.statesOf(pods).filter(({ isBound }) => isBound);
  return (await findings({ ...facts, pods: known(judged) })).map(({ subject }) => subject);
}

const missing = (seconds: number) => ({
  code: 'Missing',
  message: 'the agent cannot be reached',
  since: ago(seconds),
});
const READY_AGENT = pod('agent-2', 'n2');
const OF_AGENT = ['agent runtime-enforcer/agent-2 on node n2'];

it.each<[string, object, object[], object[], string[]]>([
  ['an agent in a rollout', missing(20), [OLD], [agent(20)], []],
  ['an agent that has just become ready', missing(20), [OLD], [READY_AGENT], []],
  ['a node that joins', missing(60), [tainted('node.kubernetes.io/not-ready', NEW)], [], []],
  [
    'a node that an autoscaler removes',
    missing(600),
    [tainted('ToBeDeletedByClusterAutoscaler')],
    [agent(9_000)],
    [],
  ],
  ['a node that was deleted', missing(600), [], [agent(9_000)], []],
  ['an agent that was restarted', missing(20), [OLD], [agent(20, 1)], OF_AGENT],
  ['a rollout that is stuck', missing(600), [OLD], [agent(600)], OF_AGENT],
  ['a new node whose taint the agent does not tolerate', missing(60), [tainted('gpu', NEW)], [], ['node n2']],
  ['a ready agent that the controller cannot reach', missing(600), [OLD], [READY_AGENT], ['node n2']],
  [
    'policies that a node cannot load',
    { code: 'Failed', message: 'too many paths' },
    [OLD],
    [READY_AGENT],
    ['WorkloadPolicy shop/web', 'WorkloadPolicy shop/db', 'ClusterWorkloadPolicy images'],
  ],
])('gives one finding for each cause: %s', async (_, issue, nodes, agents, subjects) => {
  expect(await subjectsWith(issue, nodes, agents)).toEqual(subjects);
});

it('reports an override once, also if the metrics cannot be read', async () => {
  const issue = {
    code: 'Failed',
    message: 'nothing is denied on the node: it was set to monitor with agent override',
  };
  const agentMetrics = new Map([['runtime-enforcer/agent-2', known(METRICS.replace('"none"', '"monitor"'))]]);
  expect(await subjectsWith(issue, [OLD], [READY_AGENT], { agentMetrics })).toEqual(['agent on node n2']);
  expect(await subjectsWith(issue, [OLD], [READY_AGENT])).toEqual(['node n2']);
});

it('reports a controller that is down, and not the statuses that it left', async () => {
  const controllers = known([pod('controller-1', 'n1', {})]);
  expect(await subjectsWith(missing(600), [OLD], [READY_AGENT], { controllers })).toEqual(['controller']);
});

it.each([
  [20, []],
  [
    600,
    [
      'The controller has not reported the latest change of these policies for more than two minutes, so their statuses are out of date: shop/web. To find the cause, read the log of the controller.',
    ],
  ],
])('judges a policy that has no status after %i s', async (seconds, messages) => {
  const policy = policyOf({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { namespace: 'shop', name: 'web', generation: 1, creationTimestamp: ago(seconds) },
    spec: { mode: 'protect', binding: { allPods: true }, defaultRules: {} },
  });
  expect((await findings({ policies: known([policy]) })).map(({ message }) => message)).toEqual(messages);
});

it('names every node of a finding about many', async () => {
  const names = ['n2', 'n3', 'n4', 'n5'];
  const nodesWithIssues = Object.fromEntries(names.map((name) => [name, missing(3_600)]));
  const policy = policyOf({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { namespace: 'shop', name: 'web', generation: 1 },
    spec: { mode: 'protect', defaultRules: {} },
    status: { phase: 'Failed', observedGeneration: 1, nodesWithIssues },
  });
  const found = await findings({
    ...base,
    nodes: known(names.map((name) => node(name))),
    agents: known(names.map((name) => pod(`agent-${name}`, name))),
    policies: known([policy]),
  });
  expect(found.find(({ subject }) => subject === '4 nodes, such as n2')?.message).toContain(
    'The other nodes are n3, n4, n5.',
  );
});
