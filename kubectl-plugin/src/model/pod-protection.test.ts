import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import type { Pod } from '../base/kube-types.ts';
import type { AgentFacts } from '../cluster/agent-standings.ts';
import { Namespace, type NamespaceContents } from './namespace.ts';
import { describe, expect, it } from 'vitest';

function policy(status?: object): WorkloadPolicy {
  const parsed = parseWorkloadPolicy({
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web', namespace: 'shop' },
    spec: { mode: 'protect' },
    ...(status && { status }),
  });
  if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
  return parsed.value;
}

const pod = (more: { label?: string; node?: string; phase?: string } = {}): KubeObject => ({
  metadata: {
    name: 'web-0',
    namespace: 'shop',
    labels: {
      ...(more.label !== undefined && { [POLICY_LABEL]: more.label }),
    },
    ownerReferences: [{ apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'web', controller: true }],
  },
  spec: { nodeName: more.node ?? 'n1' },
  status: { phase: more.phase ?? 'Running' },
});

type Facts = AgentFacts &
  Pick<NamespaceContents, 'containerEvents'> & {
    pods: readonly Pod[];
    policies: ReadonlyMap<string, WorkloadPolicy>;
  };

/** Returns the states of the pods that have a policy. */
function podProtections({ pods, policies, containerEvents, ...agents }: Facts) {
  const namespace = new Namespace({
    name: 'shop',
    policies: [...policies.values()],
    containerEvents,
    agents,
  });
  return namespace.statesOf(pods).filter(({ isBound }) => isBound);
}

function enforcement(
  given: Parameters<typeof pod>[0],
  status: object | undefined,
  agents?: readonly string[],
) {
  const [found] = podProtections({
    pods: [pod(given)],
    policies: new Map([['shop/web', policy(status)]]),
    agentNodes: agents && new Set(agents),
  });
  return found?.enforcement;
}

describe('podProtections', () => {
  const ready = { phase: 'Ready', totalNodes: 1, successfulNodes: 1 };

  it.each<[string, Parameters<typeof pod>[0], object | undefined, readonly string[] | undefined, string]>([
    ['agent and policy are ready', { label: 'web' }, ready, ['n1'], 'enforced'],
    ['agents are unknown', { label: 'web' }, ready, undefined, 'enforced'],
    ['the pod has ended', { label: 'web', phase: 'Succeeded' }, ready, [], 'finished'],
    ['the pod has no node', { label: 'web', node: '' }, ready, [], 'pending'],
    ['the policy is missing', { label: 'other' }, ready, ['n1'], 'notEnforced'],
    ['the label is invalid', { label: 'A B' }, ready, ['n1'], 'notEnforced'],
    ['the agent is elsewhere', { label: 'web' }, ready, ['n2'], 'notEnforced'],
    ['no node has reported', { label: 'web' }, undefined, ['n1'], 'notEnforced'],
    [
      'the node reports a failure',
      { label: 'web' },
      { ...ready, nodesWithIssues: { n1: { code: 'Failed', message: 'full' } } },
      ['n1'],
      'notEnforced',
    ],
    [
      'too many nodes have failed to name them',
      { label: 'web' },
      { ...ready, failedNodes: 20 },
      ['n1'],
      'notEnforced',
    ],
    [
      'all other nodes that have failed are named',
      { label: 'web' },
      { ...ready, failedNodes: 19 },
      ['n1'],
      'enforced',
    ],
  ])('when %s', (_, given, status, agents, state) => {
    expect(enforcement(given, status, agents)?.state).toBe(state);
  });

  it('shows a pod with a RuntimeClass as enforced only if Events can be listed', () => {
    const pods: KubeObject[] = [
      { ...pod({ label: 'web' }), spec: { nodeName: 'n1', runtimeClassName: 'gvisor' } },
    ];
    const facts = { pods, policies: new Map([['shop/web', policy(ready)]]), agentNodes: undefined };
    expect(podProtections(facts)[0]?.enforcement.state).toBe('notEnforced');
    expect(podProtections({ ...facts, containerEvents: [] })[0]?.enforcement.state).toBe('enforced');
  });

  it('reports why a container was refused', () => {
    const facts = { policies: new Map([['shop/web', policy(ready)]]), agentNodes: new Set(['n1']) };
    const labelled = pod({ label: 'web' });
    const message =
      'failed to create containerd container: container web-0/app was prevented from starting by runtime-enforcer: pod ' +
      "shop/web-0 has policy web associated, but the policy does not exist; NRI_FAILOPEN=true in the agent's environment";
    const state = { waiting: { reason: 'CreateContainerError', message } };
    const refused: KubeObject = {
      ...labelled,
      status: { phase: 'Pending', containerStatuses: [{ name: 'app', state }] },
    };
    expect(podProtections({ ...facts, pods: [refused] })[0]?.enforcement).toEqual({
      state: 'notEnforced',
      why: `container app was refused: ${message}`,
    });
  });

  it('uses the latest agent Event of each container', () => {
    const running = { name: 'app', state: { running: { startedAt: '2026-01-01T00:00:00Z' } } };
    const found = (reason: string, status: object, podUid = 'u1', nodeName = 'n1') => {
      const labelled = pod({ label: 'web' });
      const [only] = podProtections({
        policies: new Map([['shop/web', policy(ready)]]),
        agentNodes: new Set(['n1']),
        pods: [{ ...labelled, metadata: { ...labelled.metadata, uid: 'u1' }, status }],
        containerEvents: [
          {
            podNamespace: 'shop',
            podName: 'web-0',
            podUid,
            nodeName,
            fieldPath: 'spec.containers{app}',
            reason,
            message: 'Container app runs unchecked.',
          },
        ],
      });
      return only?.enforcement.state;
    };
    const status = { phase: 'Running', containerStatuses: [running] };
    for (const reason of ['ContainerNotEnforceable', 'ContainerUnchecked', 'ContainerUnenforced'])
      expect(found(reason, status)).toBe('notEnforced');
    expect(found('ContainerNotEnforceable', status, 'of another pod')).toBe('enforced');
    for (const node of ['n2', ''])
      expect(found('ContainerNotEnforceable', status, 'u1', node)).toBe('enforced');
    expect(found('ContainerBoundLate', status)).toBe('enforced');
    expect(found('ContainerRefused', status)).toBe('enforced');
    const failing = { phase: 'Running', containerStatuses: [{ name: 'app', state: { waiting: {} } }] };
    expect(found('ContainerRefused', failing)).toBe('notEnforced');
    expect(found('ContainerBound', failing)).toBe('enforced');
    expect(found('ContainerNotEnforceable', { phase: 'Succeeded' })).toBe('finished');
  });

  it('derives the workload and omits pods without a policy', () => {
    const facts = { policies: new Map(), agentNodes: undefined };
    expect(podProtections({ ...facts, pods: [pod(), pod({ label: '' })] })).toEqual([]);
    expect(podProtections({ ...facts, pods: [pod({ label: 'web' })] })[0]).toMatchObject({
      workloadKind: 'StatefulSet',
      workloadName: 'web',
      policyName: 'web',
    });
  });
});
