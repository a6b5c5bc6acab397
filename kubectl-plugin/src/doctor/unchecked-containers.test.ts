import { expect, it } from 'vitest';
import type { ClusterFacts } from './facts.ts';
import { checkUncheckedContainers } from './unchecked-containers.ts';
import { toPrintedFinding } from './printed-finding.ts';

const known = (...value: object[]) => ({ ok: true, value });
const agent = (status: string) => ({
  metadata: { namespace: 'system', name: 'agent-1' },
  spec: { nodeName: 'node-1' },
  status: {
    phase: 'Running',
    conditions: [{ type: 'Ready', status, lastTransitionTime: '2026-01-01T10:00:00Z' }],
  },
});
const sample = (pod: string, cause: string): string =>
  `runtime_enforcer_unchecked_container_info{pod_uid="uid-${pod}",container="app",cause="${cause}"} 1`;
const reportedPods = new Map(
  ['dns', 'a', 'b', 'web'].map((name) => [`uid-${name}`, { namespace: 'shop', name }]),
);

function check(metrics: readonly string[] | undefined, more: object = {}) {
  const agentMetrics = new Map(metrics && [['system/agent-1', { ok: true, value: metrics.join('\n') }]]);
  const facts = {
    agents: known(agent('False')),
    agentMetrics,
    reportedPods,
    pods: known(),
    boundPods: known(),
    ...more,
  };
  return checkUncheckedContainers(facts as unknown as ClusterFacts);
}

it('names the containers that an agent reports, also one that is not ready, with a finding for each cause', () => {
  const samples = [sample('dns', 'policyUnread'), sample('a', 'other'), sample('b', 'other')];
  expect(check(samples).map((each) => toPrintedFinding(each))).toEqual([
    {
      check: 'unchecked-containers',
      severity: 'error',
      subject: 'container shop/dns/app on node node-1',
      message:
        "A policy is not enforced in this container, because the agent could not get a policy of the namespace from the API server. The agent's log has the details:",
      repair: expect.stringMatching(/^kubectl logs .*agent-1/) as unknown,
    },
    expect.objectContaining({
      subject: expect.stringMatching(/^2 containers: shop\/a\/app on node node-1.* shop\/b\/app/) as unknown,
      message:
        "A policy is not enforced in these containers, because the agent reports the cause other. The agent's log has the details:",
    }),
  ]);
});

it('omits a pod that has a finding of its own', () => {
  const pods = known({ namespace: 'shop', podName: 'web', enforcement: { state: 'notEnforced' } });
  expect(check([sample('web', 'policyNotLoaded')], { pods })).toEqual([]);
});

it('names the containers that started after the agent of their node failed', () => {
  const running = (name: string, time: string) => ({
    name,
    state: { running: { startedAt: `2026-01-01T${time}Z` } },
  });
  const boundPods = known({
    metadata: { namespace: 'shop', name: 'web' },
    spec: { nodeName: 'node-1' },
    status: { containerStatuses: [running('old', '09:00:00'), running('new', '10:05:00')] },
  });
  expect(check(undefined, { boundPods })).toMatchObject([
    { subject: 'container shop/web/new on node node-1' },
  ]);
  const severityIn = (mode: string) => {
    const pods = known({ namespace: 'shop', podName: 'web', mode, enforcement: { state: 'enforced' } });
    return check(undefined, { boundPods, pods }).map(({ severity }) => severity);
  };
  expect([severityIn('protect'), severityIn('monitor')]).toEqual([['error'], ['warning']]);
  expect(check([], { boundPods })).toEqual([]);
  expect(check(undefined, { boundPods, agents: known(agent('True')) })).toEqual([]);
});
