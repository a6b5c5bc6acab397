import { expect, it } from 'vitest';
import { WORKLOADS } from '../cluster/workloads.ts';
import { findings, known, node, pod, withObjects } from '../testing/doctor-facts.ts';
import type { ClusterFacts } from './facts.ts';

const DESCRIBE = 'kubectl describe pod agent-2 -n runtime-enforcer';
const LOGS = 'kubectl logs -n runtime-enforcer agent-2 --all-containers --tail=50';
const UNREACHABLE = {
  metadata: { name: 'n2' },
  status: { conditions: [{ type: 'Ready', status: 'Unknown' }] },
};
const UNREADY = { phase: 'Running', conditions: [{ type: 'Ready', status: 'False' }] };
const containing = (text: string) => expect.stringContaining(text) as unknown;

function withSecondAgent(status: object, creationTimestamp = '2026-05-31T00:00:00Z'): Partial<ClusterFacts> {
  const agent = pod('agent-2', 'n2', status);
  return {
    agents: known([pod('agent-1', 'n1'), { ...agent, metadata: { ...agent.metadata, creationTimestamp } }]),
    nodes: known([node('n1'), node('n2')]),
  };
}

it.each([
  [
    {
      phase: 'Failed',
      reason: 'Evicted',
      message: 'Pod was rejected: The node had condition: [DiskPressure]. ',
    },
    '(Evicted: Pod was rejected: The node had condition: [DiskPressure]).',
    DESCRIBE,
  ],
  [
    {
      phase: 'Pending',
      conditions: [
        { type: 'PodScheduled', status: 'False', reason: 'Unschedulable', message: 'Insufficient cpu.' },
      ],
    },
    '(Unschedulable: Insufficient cpu).',
    DESCRIBE,
  ],
  [
    { phase: 'Pending', containerStatuses: [{ state: { waiting: { reason: 'ContainerCreating' } } }] },
    '(ContainerCreating).',
    DESCRIBE,
  ],
  [
    {
      phase: 'Pending',
      initContainerStatuses: [{ restartCount: 2, state: { waiting: { reason: 'CrashLoopBackOff' } } }],
    },
    '(CrashLoopBackOff).',
    LOGS,
  ],
  [UNREADY, '(Running).', LOGS],
])(
  'gives the reason for an agent with the status %j, and asks for a log only if there is one',
  async (status, reason, repair) => {
    expect(await findings(withSecondAgent(status))).toMatchObject([
      { check: 'agents', severity: 'error', message: containing(reason), repair },
    ]);
  },
);

it('does not mistake an agent that was evicted at its start for a rollout', async () => {
  const now = '2026-05-31T23:59:59Z';
  const conditions = [{ type: 'Ready', status: 'False', lastTransitionTime: now }];
  const status = { phase: 'Failed', reason: 'Evicted', startTime: now, conditions };
  expect(await findings(withSecondAgent(status, now))).toMatchObject([{ message: containing('(Evicted)') }]);
});

it('names an unreachable node once, and asks for no log of a pod there', async () => {
  const found = await findings({
    ...withSecondAgent(UNREADY),
    nodes: known([node('n1'), UNREACHABLE]),
    controllers: known([pod('controller-1', 'n2', UNREADY)]),
  });
  expect(found).toMatchObject([
    { check: 'controller', repair: 'kubectl describe pod controller-1 -n runtime-enforcer' },
    {
      subject: 'node n2',
      message: containing('The node is unreachable.'),
      repair: 'kubectl describe node n2',
    },
  ]);
});

/** The DaemonSet wants two agents, and the API server has refused its latest pod. */
function withRefusal(message: string, updatedNumberScheduled: number): Partial<ClusterFacts> {
  const labels = { 'app.kubernetes.io/part-of': 'runtime-enforcer' };
  const metadata = { name: 'agent', namespace: 'runtime-enforcer', uid: 'u', labels };
  const object = { metadata, status: { desiredNumberScheduled: 2, updatedNumberScheduled } };
  const resource = WORKLOADS.find(({ kind }) => kind === 'DaemonSet') ?? expect.fail();
  const event = {
    metadata: { name: 'e' },
    involvedObject: { uid: 'u' },
    message,
    lastTimestamp: '2026-05-31T23:30:00Z',
  };
  return { ...withObjects([{ resource, object }]), creationFailures: known([event]) };
}

const LIMITS = 'kubectl describe limitrange,resourcequota -n runtime-enforcer';

it.each([
  ['pods "agent-x" is forbidden: maximum cpu usage per Container is 1, but limit is 2', LIMITS],
  ['pods "agent-x" is forbidden: exceeded quota: compute, requested: limits.cpu=2', LIMITS],
  ['insufficient quota to match these scopes: [{PriorityClass In [system-node-critical]}]', LIMITS],
  [
    'admission webhook "example.org" denied the request',
    'kubectl describe daemonset agent -n runtime-enforcer',
  ],
])('reports the refusal "%s" although other agents run', async (reason, repair) => {
  const expected = [
    { check: 'agents', subject: 'DaemonSet runtime-enforcer/agent', message: containing(reason), repair },
  ];
  expect(await findings(withRefusal(reason, 0))).toMatchObject(expected);
  expect(await findings({ ...withRefusal(reason, 1), nodes: known([node('n1'), node('n2')]) })).toMatchObject(
    expected,
  );
});

it("names the values for both containers of the agent's pod if a LimitRange refuses it", async () => {
  const refusal = withRefusal('minimum memory usage per Container is 64Mi, but request is 4Mi', 0);
  expect(await findings(refusal)).toMatchObject([
    { message: containing('agent.resources and agent.gate.resources'), repair: LIMITS },
  ]);
});

it('names the nodes that a quota leaves without an agent', async () => {
  const refusal = withRefusal('exceeded quota', 1);
  expect(await findings({ ...refusal, nodes: known([node('n1'), node('n2')]) })).toMatchObject([
    {
      message: containing('There is no agent on node n2, so containers that start there may run unchecked.'),
    },
  ]);
  expect(await findings(refusal)).toMatchObject([{ message: containing('so a new node gets no agent') }]);
});

it('ignores a refusal once the rollout has continued or finished', async () => {
  const ready = { conditions: [{ type: 'Ready', status: 'True' }] };
  expect(await findings(withRefusal('exceeded quota', 2))).toEqual([]);
  expect(
    await findings({
      ...withRefusal('exceeded quota', 1),
      ...withSecondAgent(ready, '2026-05-31T23:40:00Z'),
    }),
  ).toEqual([]);
});
