import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { eventually } from '../../testing/eventually.ts';
import { type MemoryApi, createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { SILENT_LOG } from '../../testing/silent.ts';
import { type AgentFleet, createAgentFleet } from './agent-fleet.ts';
import { createPolicyReports } from './policy-reports.ts';
import { createFakeAgent } from '../../testing/fake-agent.ts';
import { Watches } from '../../watches.ts';

const NAMESPACE = 'runtime-enforcer';
const HOUR_MS = 3_600_000;

let api: MemoryApi;
let fleet: AgentFleet;
const agents = { old: createFakeAgent('n1'), new: createFakeAgent('n1') };
type Name = keyof typeof agents;

beforeEach(async () => {
  api = createMemoryApi();
  const watches = new Watches({ client: api.client, log: SILENT_LOG });
  fleet = createAgentFleet({
    watches,
    namespace: NAMESPACE,
    selector: 'app=agent',
    log: SILENT_LOG,
    intake: {
      violation: () => undefined,
      observation: () => undefined,
      rejected: () => undefined,
      pending: () => 0,
    },
    reports: createPolicyReports(),
    onChange: () => undefined,
    connect: ({ name, nodeName }) =>
      (name in agents ? agents[name as Name] : createFakeAgent(nodeName)).connect(),
  });
  onTestFinished(async () => await watches.stop());
  for (const name of ['old', 'new'] as const) {
    agents[name].setReachable(true);
    putPod(name);
  }
  watches.run(fleet);
  watches.start();
  await eventually('the pods are cached', () => fleet.nodes().pods.size > 0);
});

/** The agent's pod on the one node; the new one is an hour younger. */
function putPod(name: Name, metadata: object = {}): void {
  const creationTimestamp = new Date(name === 'old' ? 0 : HOUR_MS).toISOString();
  api.put(`/api/v1/namespaces/${NAMESPACE}/pods/${name}`, {
    metadata: { labels: { app: 'agent' }, creationTimestamp, ...metadata },
    spec: { nodeName: 'n1' },
    status: { phase: 'Running', podIP: '127.0.0.1' },
  });
}

const activeAgent = (): string | undefined => fleet.nodes().byName.get('n1')?.pod.name;

it('prefers the newer of two agents on a node', async () => {
  await eventually('both report', () => fleet.counts().reporting === 2);
  expect(activeAgent()).toBe('new');
  expect(fleet.nodes().healthy).toHaveLength(1);
});

it('uses the older agent while the newer one is not reporting', async () => {
  await eventually('both report', () => fleet.counts().reporting === 2);
  api.remove(`/api/v1/namespaces/${NAMESPACE}/pods/new`);
  agents.new.setReachable(false);
  putPod('new');
  await eventually('there are two again', () => fleet.counts().silent === 1);
  expect(activeAgent()).toBe('old');
  agents.new.setReachable(true);
  await eventually('the newer agent is used', () => activeAgent() === 'new');
});

it('prefers the agent that is not being deleted', async () => {
  await eventually('both report', () => fleet.counts().reporting === 2);
  putPod('new', { deletionTimestamp: new Date().toISOString() });
  await eventually('the older agent is used', () => activeAgent() === 'old');
});

it('acknowledges to at most 64 agents at a time, and in the end to all', async () => {
  const answered = Promise.withResolvers<undefined>();
  onTestFinished(() => answered.resolve(undefined));
  await eventually('both report', () => fleet.counts().reporting === 2);
  const calls = { open: 0, most: 0, ended: 0 };
  for (let index = 0; index < 100; index++) {
    api.put(`/api/v1/namespaces/${NAMESPACE}/pods/agent-${index}`, {
      metadata: { labels: { app: 'agent' } },
      spec: { nodeName: `node-${index}` },
      status: { phase: 'Running', podIP: '127.0.0.1' },
    });
  }
  await eventually('all are known', () => fleet.nodes().byName.size === 101);
  for (let index = 0; index < 100; index++) {
    const stream = fleet.nodes().byName.get(`node-${index}`) ?? expect.fail('no stream');
    vi.spyOn(stream, 'acknowledge').mockImplementation(async () => {
      calls.most = Math.max(calls.most, ++calls.open);
      await answered.promise;
      calls.open--;
      calls.ended++;
    });
  }

  fleet.acknowledge();
  await eventually('the first calls are open', () => calls.open >= 64);
  answered.resolve(undefined);
  await eventually('all calls have ended', () => calls.ended === 100);
  expect(calls.most).toBe(64);
});
