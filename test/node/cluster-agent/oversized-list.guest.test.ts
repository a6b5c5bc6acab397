import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import { isKubeObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type PooledConfig, createPooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { spawnAgent, startAgent, type AgentProcess } from '../../harness/runtime/agent-process.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { mustBeDenied } from '../../harness/runtime/expectations.ts';
import { linkContainerLog } from '../../harness/runtime/kubelet-link.ts';
import { LARGE_CONTAINERS, runSparePods } from '../../harness/runtime/large-environment.ts';
import { containerOf, removePod, runPod } from '../../harness/runtime/pod.ts';
import { forwardHostPorts, type HostPorts } from './host-network.ts';
import {
  ADMIN_KUBECONFIG,
  AGENT_KUBECONFIG,
  AGENT_NAMESPACE,
  AGENT_POD,
  NODE_NAME,
  HOST_SERVICES_FILE,
  type HostServices,
} from './guest-files.ts';

const NAMESPACE = 'crowded';
const POLICY = 'web';
const POLICIES = `/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/${NAMESPACE}/workloadpolicies`;
const PAUSE = '/opt/test/pause';
const ARGS = ['--kubeconfig', AGENT_KUBECONFIG, '--grpc-mtls-enabled=false'];
const ENVIRONMENT = { NODE_NAME, POD_NAME: AGENT_POD, POD_NAMESPACE: AGENT_NAMESPACE };
const BUDGET_MS = 120_000;

describe('an agent that restarts on a node whose runtime cannot send its containers', () => {
  const cri = openCri();
  let ports: HostPorts;
  let pool: PooledConfig;
  let api: ApiClient;
  let agent: AgentProcess;

  before(async () => {
    const services = JSON.parse(await readFile(HOST_SERVICES_FILE, 'utf8')) as HostServices;
    ports = await forwardHostPorts([services.apiPort]);
    pool = createPooledConfig((config) => config.loadFromFile(ADMIN_KUBECONFIG));
    api = createApiClient(pool);
    await post('/api/v1/namespaces', { metadata: { name: NAMESPACE } });
    await post(`/api/v1/namespaces/${NAMESPACE}/serviceaccounts`, { metadata: { name: 'default' } });
    await post(POLICIES, {
      apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
      kind: 'WorkloadPolicy',
      metadata: { name: POLICY },
      spec: { mode: 'protect', rulesByContainer: { main: { executables: { allowed: [PAUSE] } } } },
    });
    agent = await startAgent(ARGS, ENVIRONMENT);
  });
  after(async () => {
    await agent.signal('SIGTERM');
    await pool.close();
    ports.close();
    cri.close();
  });

  async function post(path: string, body: object): Promise<KubeObject> {
    const made = await api.request({ method: 'POST', path, body });
    return isKubeObject(made) ? made : assert.fail(`${path} answered with no object`);
  }

  it('names the oversized pods, binds containers through the API server, and keeps them after reconnecting', async () => {
    const spares = await runSparePods(cri);
    const large = await runPod(cri, { name: 'large', namespace: NAMESPACE, containers: LARGE_CONTAINERS });
    for (const [name, { id }] of large.containers) await linkContainerLog(large, name, id);
    await agent.signal('SIGKILL');
    agent = spawnAgent(ARGS, ENVIRONMENT);
    await agent.waitForText(
      ['the container runtime cannot send its containers', '"podName":"large"'],
      0,
      BUDGET_MS,
    );

    const labels = { [POLICY_LABEL]: POLICY };
    const { metadata } = await post(`/api/v1/namespaces/${NAMESPACE}/pods`, {
      metadata: { name: 'web-1', labels },
      spec: {
        automountServiceAccountToken: false,
        containers: [{ name: 'main', image: 'test.local/toolbox:1' }],
        nodeName: NODE_NAME,
      },
    });
    const pod = await runPod(cri, {
      name: 'web-1',
      namespace: NAMESPACE,
      uid: metadata.uid ?? '',
      labels,
      containers: [{ name: 'main', command: [PAUSE] }],
    });
    try {
      await linkContainerLog(pod, 'main', containerOf(pod, 'main').id);
      const late = { msg: 'container was already running when it was bound', podName: 'web-1' };
      await agent.waitFor(late, BUDGET_MS);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
      await removePod(cri, large);
      await agent.waitFor({ msg: 'connected to the container runtime' }, BUDGET_MS);
      await mustBeDenied(cri, pod, 'main', ['/usr/bin/id']);
    } finally {
      for (const each of [pod, ...spares]) await removePod(cri, each);
    }
  });
});
