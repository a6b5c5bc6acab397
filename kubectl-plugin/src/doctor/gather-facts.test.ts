import { Readable } from 'node:stream';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { ApiRequest } from '@runtime-enforcer/kube/api-client';
import { ConnectionError } from '@runtime-enforcer/kube/api-error';
import { describe, expect, it } from 'vitest';
import type { Connection } from '../cluster/connection.ts';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster } from '../testing/fake-cluster.ts';
import { itemsOf } from './facts.ts';
import { gatherFacts } from './gather-facts.ts';
import { checkUncheckedContainers } from './unchecked-containers.ts';
import { ClusterReader } from '../cluster/cluster-reader.ts';

const AGENT = {
  metadata: {
    name: 'agent-1',
    namespace: 'runtime-enforcer',
    labels: { 'app.kubernetes.io/component': 'agent' },
  },
  spec: {
    nodeName: 'node-1',
    containers: [{ name: 'agent', ports: [{ name: 'metrics', containerPort: 8080 }] }],
  },
  status: { phase: 'Running' },
};
const PROXY = '/api/v1/namespaces/runtime-enforcer/pods';
const SECURE = `${PROXY}/https%3Aagent-1%3A8080/proxy/metrics`;
const PLAIN = `${PROXY}/agent-1%3A8080/proxy/metrics`;

/** The scrape result for one agent, and the requested paths. */
async function metricsOf(answer: (path: string) => Promise<Readable>, phase = 'Running') {
  const asked: string[] = [];
  const agent = { ...AGENT, status: { phase } };
  const client = {
    async request({ path }: ApiRequest) {
      const items = path === '/api/v1/pods' ? [agent] : [];
      return await Promise.resolve({ kind: 'List', metadata: { resourceVersion: '1' }, items });
    },
    async stream({ path }: ApiRequest) {
      asked.push(path);
      return await answer(path);
    },
  };
  const connection: Connection = {
    client,
    reader: new ClusterReader(client),
    namespace: 'default',
    close: async () => await Promise.resolve(),
  };
  const { agentMetrics } = await gatherFacts(connection);
  return { asked, known: agentMetrics.get('runtime-enforcer/agent-1') };
}

const text = async (content: string): Promise<Readable> =>
  await Promise.resolve(Readable.from([Buffer.from(content)]));
const refuse = async (path: string): Promise<Readable> =>
  await Promise.reject(new ConnectionError(`GET ${path}`, new Error('EOF')));

describe('gatherFacts', () => {
  it.each([
    ['owner', true],
    ['standby', false],
  ])('decides from the role %s whether a ready agent confirms its pods', async (role, isConfirmed) => {
    const cluster = createFakeCluster();
    const agent = componentPod('agent');
    cluster.put(PODS, { ...agent, spec: AGENT.spec, status: { ...agent.status, phase: 'Running' } });
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web' },
      spec: { mode: 'protect', defaultRules: {} },
      status: { phase: 'Ready', observedGeneration: 1, totalNodes: 1, successfulNodes: 1 },
    });
    cluster.put(PODS, {
      metadata: { name: 'web-0', labels: { [POLICY_LABEL]: 'web' } },
      spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
      status: { phase: 'Running' },
    });
    const stream = async () => await text(`runtime_enforcer_role{role="${role}"} 1\n`);
    const client = { ...cluster.api.client, stream };
    const { pods } = await gatherFacts({
      client,
      reader: new ClusterReader(client),
      namespace: 'shop',
      close: async () => await Promise.resolve(),
    });
    const web = itemsOf(pods).find(({ podName }) => podName === 'web-0') ?? expect.fail();
    expect(web.enforcementProblem).toBe(isConfirmed ? undefined : 'notConfirmed');
  });

  it('finds the names of the pods whose UIDs an agent reports', async () => {
    const cluster = createFakeCluster();
    const agent = componentPod('agent');
    cluster.put(PODS, { ...agent, spec: AGENT.spec, status: { ...agent.status, phase: 'Running' } });
    const spec = { nodeName: 'node-1', containers: [{ name: 'app' }] };
    cluster.put(PODS, { metadata: { name: 'web-0' }, spec });
    cluster.put(PODS, {
      metadata: { name: 'static', annotations: { 'kubernetes.io/config.hash': 'hash' } },
      spec,
    });
    const uid = cluster.api.get('/api/v1/namespaces/shop/pods/web-0')?.metadata.uid;
    const samples = [uid, 'hash', 'gone'].map(
      (each) =>
        `runtime_enforcer_unchecked_container_info{pod_uid="${each}",container="app",cause="refused"} 1\n`,
    );
    const client = { ...cluster.api.client, stream: () => text(samples.join('')) };
    const facts = await gatherFacts({
      client,
      reader: new ClusterReader(client),
      namespace: 'shop',
      close: () => Promise.resolve(),
    });
    expect(checkUncheckedContainers(facts)[0]?.subject).toMatch(
      /shop\/web-0\/app on .* shop\/static\/app on .* \(pod with the UID gone\)\/app on node node-1/,
    );
  });

  it('reads the metrics of an agent over TLS', async () => {
    const { asked, known } = await metricsOf(async () => await text('up 1\n'));
    expect(known).toEqual({ ok: true, value: 'up 1\n' });
    expect(asked).toEqual([SECURE]);
  });

  it('falls back to plain HTTP', async () => {
    const { asked, known } = await metricsOf(async (path) =>
      path === SECURE ? await refuse(path) : await text('up 1\n'),
    );
    expect(known).toEqual({ ok: true, value: 'up 1\n' });
    expect(asked).toEqual([SECURE, PLAIN]);
  });

  it('records failed requests and oversized responses', async () => {
    expect((await metricsOf(refuse)).known).toEqual({
      ok: false,
      why: 'unable to connect to the server: EOF',
    });
    const long = await metricsOf(async () => await text('x'.repeat(5_000_000)));
    expect(long.known).toMatchObject({ ok: false, why: 'the response exceeds 4194304 bytes' });
  });

  it('skips agents that are not running', async () => {
    const { asked, known } = await metricsOf(async () => await text('up 1\n'), 'Pending');
    expect(known).toBeUndefined();
    expect(asked).toEqual([]);
  });
});
