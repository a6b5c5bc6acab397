import { describe, expect, it } from 'vitest';
import type { Pod } from '../base/kube-types.ts';
import { toComponents } from '../cluster/components.ts';
import { findings, known, node, pod } from '../testing/doctor-facts.ts';

const containing = (text: string) => expect.stringContaining(text) as unknown;
const OLD = '2026-05-01T00:00:00Z';
const NOW = '2026-05-31T23:59:59Z';
const RUNNING = { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] };
const PENDING = { phase: 'Pending' };
const EVICTED = {
  phase: 'Failed',
  reason: 'Evicted',
  message: 'Pod was rejected: The node had condition: [DiskPressure]. ',
};
const UNSCHEDULED = {
  affinity: {
    nodeAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: {
        nodeSelectorTerms: [{ matchFields: [{ key: 'metadata.name', operator: 'In', values: ['n2'] }] }],
      },
    },
  },
};

function agent(
  name: string,
  status: object,
  creationTimestamp = NOW,
  spec: object = { nodeName: 'n2' },
): Pod {
  const labels = { 'app.kubernetes.io/component': 'agent' };
  const base = pod(name, '', status);
  return { ...base, metadata: { ...base.metadata, creationTimestamp, labels }, spec } as Pod;
}

/** Examines a healthy node, and the node n2 with these agent pods and this condition. */
async function examine(pods: readonly Pod[], type = 'DiskPressure') {
  const sick = { ...node('n2'), status: { conditions: [{ type, status: 'True' }] } };
  const all = [agent('agent-1', RUNNING, OLD, { nodeName: 'n1' }), ...pods];
  return await findings({ agents: known(toComponents(all, []).agent), nodes: known([node('n1'), sick]) });
}

const REJECTED = [agent('a', EVICTED, OLD), agent('b', EVICTED), agent('c', EVICTED)];
const MOMENTS: [string, Pod[]][] = [
  ['rejected', REJECTED],
  ['pending', [...REJECTED, agent('d', PENDING)]],
  ['not scheduled yet', [...REJECTED, agent('d', PENDING, NOW, UNSCHEDULED)]],
];

describe('a full disk', () => {
  it.each([...MOMENTS, ['pending, and the others were deleted', [agent('d', PENDING)]]])(
    'is named once while the newest pod is %s',
    async (_, pods) => {
      expect(await examine(pods)).toEqual([
        {
          check: 'agents',
          severity: 'error',
          subject: 'node n2',
          message: expect.stringMatching(/^The node's disk is full.*may run unchecked/) as unknown,
          repair:
            'kubectl delete pods -n runtime-enforcer -l app.kubernetes.io/part-of=runtime-enforcer,app.kubernetes.io/component=agent --field-selector status.phase=Failed',
        },
      ]);
    },
  );

  it('is named if it only keeps an upgrade from starting', async () => {
    expect(await examine([agent('old', RUNNING, '2026-04-01T00:00:00Z'), ...REJECTED])).toMatchObject([
      { severity: 'error', message: containing('The previous agent still serves the node.') },
      { severity: 'warning', message: containing('A reboot would remove that agent') },
    ]);
  });

  it.each([
    [1_000_000, true],
    [2_000_000_000, false],
  ])('is a note while an agent with the priority %d runs', async (priority, isAtRisk) => {
    const found = await examine([agent('a', RUNNING, OLD, { nodeName: 'n2', priority })]);
    expect(found).toMatchObject([{ severity: 'note', message: containing('disk is full') }]);
    expect(found[0]?.message.includes('can evict the agent')).toBe(isAtRisk);
  });
});

it('names a shortage of process IDs', async () => {
  expect(await examine(REJECTED, 'PIDPressure')).toMatchObject([{ message: containing('process IDs') }]);
});

it.each(MOMENTS)(
  "gives the kubelet's reason without a shortage, while the newest pod is %s",
  async (_, pods) => {
    expect(await examine(pods, 'Ready')).toMatchObject([
      { message: containing('(Evicted: Pod was rejected') },
    ]);
  },
);

it('forgets the evicted pods once the kubelet has accepted a pod', async () => {
  expect(await examine([...REJECTED, agent('d', { ...PENDING, startTime: NOW })], 'Ready')).toEqual([]);
});
