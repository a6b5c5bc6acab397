import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { Readable } from 'node:stream';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { expect, it } from 'vitest';
import type { Pod } from '../base/kube-types.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { runPlugin } from '../testing/run-plugin.ts';
import { agentStandings } from './agent-standings.ts';
import { PODS, POLICIES } from './objects.ts';

function agentPod(name: string, creationTimestamp: string, isReady: boolean) {
  const { metadata, spec, status } = componentPod('agent', { isReady });
  return {
    metadata: { ...metadata, name, creationTimestamp },
    spec: { ...spec, containers: [{ name: 'agent', ports: [{ name: 'metrics', containerPort: 8080 }] }] },
    status: { ...status, phase: 'Running' },
  };
}

const OLD = agentPod('old', '2026-01-01T00:00:00Z', true);
const NEW = agentPod('new', '2026-02-01T00:00:00Z', false);

function withRole(current: string): string {
  const lines = ['owner', 'standby'].map(
    (role) => `runtime_enforcer_role{role="${role}"} ${Number(role === current)}\n`,
  );
  return lines.join('');
}

/** Runs `status` for one protected pod. The previous agent has `role`, or its metrics cannot be read. */
async function runStatus(agents: readonly (typeof OLD)[], role: string | undefined) {
  const cluster = createFakeCluster();
  for (const agent of agents) cluster.put(PODS, agent);
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name: 'web' },
    spec: { mode: 'protect', defaultRules: {} },
    status: { phase: 'Ready', observedGeneration: 1, totalNodes: 1 },
  });
  cluster.put(PODS, {
    metadata: { name: 'web', labels: { [POLICY_LABEL]: 'web' } },
    spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
  });
  let scrapes = 0;
  const client: ApiClient = {
    request: (request) => cluster.api.client.request(request),
    stream() {
      scrapes++;
      if (role === undefined) return Promise.reject(new Error('the connection was refused'));
      return Promise.resolve(Readable.from([Buffer.from(withRole(role))]));
    },
  };
  const { stdout } = await runPlugin(['status', '-o', 'json'], { connect: () => client, answer: undefined });
  return { ...(JSON.parse(stdout) as object), scrapes };
}

it('status does not count an agent on standby', async () => {
  expect(await runStatus([OLD, NEW], 'standby')).toMatchObject({
    agents: { ready: 0 },
    pods: { protected: 0, unknown: 1 },
  });
});

it('status counts the previous agent while it owns the node', async () => {
  expect(await runStatus([OLD, NEW], 'owner')).toMatchObject({
    agents: { ready: 1 },
    pods: { protected: 1 },
  });
});

it("status does not count an agent that may be on standby, and follows the policy's status for the pods", async () => {
  expect(await runStatus([OLD, NEW], undefined)).toMatchObject({
    agents: { ready: 0 },
    pods: { protected: 1 },
  });
});

it('status reads no metrics outside an upgrade', async () => {
  expect(await runStatus([OLD], undefined)).toMatchObject({ agents: { ready: 1 }, scrapes: 0 });
});

it('finds a barred pod in the metrics of the previous agent', () => {
  const value = `${withRole('owner')}runtime_enforcer_barred_agent_info{barred_pod="runtime-enforcer/new"} 1\n`;
  const standings = agentStandings([OLD, NEW], new Map([['runtime-enforcer/old', { ok: true, value }]]));
  expect([...standings.values()]).toEqual(['serving', 'barred']);
});

it('a crashed agent does not count as running because its gate runs', () => {
  const crashed = (others: readonly object[]) => {
    const containerStatuses = [
      { name: 'agent', state: { waiting: { reason: 'CrashLoopBackOff' } } },
      ...others,
    ];
    const pods = [OLD, { ...NEW, status: { ...NEW.status, containerStatuses } }] as Pod[];
    return [...agentStandings(pods, new Map()).values()];
  };
  expect(crashed([{ name: 'gate', state: { running: {} } }])).toEqual(crashed([]));
  expect(crashed([])).not.toContain('undetermined');
});

/** What an agent's pod and metrics show. */
type Shown = Partial<{ role: string; barredPod: string; isReady: boolean; isRunning: boolean }>;

it.each<[string, Shown, Shown, string]>([
  ['the new agent waits', { role: 'owner' }, { role: 'standby' }, 'serving unready'],
  ['the new agent has the node', { role: 'standby' }, { role: 'owner' }, 'standby unready'],
  ['the new agent works', { role: 'standby' }, { role: 'owner', isReady: true }, 'standby serving'],
  ['the previous agent takes the node back', { role: 'starting' }, {}, 'serving unready'],
  ['the new agent is barred', { role: 'owner', barredPod: objectKey(NEW) }, {}, 'serving barred'],
  ['an earlier pod was barred', { role: 'owner', barredPod: 'enforcer/gone' }, {}, 'serving unready'],
  ['no role is known', {}, {}, 'undetermined unready'],
  ['no role is known, and both are ready', {}, { isReady: true }, 'undetermined serving'],
  ['no role is known, and the new agent does not run', {}, { isRunning: false }, 'serving unready'],
  ['only the new agent is known to be on standby', {}, { role: 'standby' }, 'serving unready'],
])('tells the two agents of a node apart when %s', (_title, previous, next, expected) => {
  const metrics = new Map<string, { ok: true; value: string }>();
  const toPod = (
    { metadata }: typeof OLD,
    { role, barredPod, isReady = false, isRunning = true }: Shown,
  ): Pod => {
    const pod = agentPod(metadata.name, metadata.creationTimestamp, isReady);
    const barring = barredPod ? `runtime_enforcer_barred_agent_info{barred_pod="${barredPod}"} 1\n` : '';
    if (role)
      metrics.set(objectKey(pod), { ok: true, value: `runtime_enforcer_role{role="${role}"} 1\n${barring}` });
    return { ...pod, status: { ...pod.status, phase: isRunning ? 'Running' : 'Pending' } };
  };
  const agents = [toPod(OLD, { isReady: true, ...previous }), toPod(NEW, next)];
  expect([...agentStandings(agents, metrics).values()].join(' ')).toBe(expected);
});
