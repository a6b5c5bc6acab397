// Deletes a proposal while its pod runs, and learns the workload again. The test plays the kubelet and the StatefulSet's
// controller. In place of our controller, it puts the agent's reports into the proposal's status and promotes it.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { learningCoverage } from '@runtime-enforcer/api/learning/learning-coverage';
import { promote } from '@runtime-enforcer/api/learning/promotion';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import {
  parseWorkloadPolicyProposal,
  type WorkloadPolicyProposal,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createPooledConfig, type PooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { readObject } from '@runtime-enforcer/kube/read-object';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { eventually } from '../../harness/runner/eventually.ts';
import { type AgentProcess, startAgent } from '../../harness/runtime/agent-process.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { mustBeDenied, mustRun } from '../../harness/runtime/expectations.ts';
import { type Pod, removePod, runPod } from '../../harness/runtime/pod.ts';
import {
  ADMIN_KUBECONFIG,
  AGENT_CERTIFICATES,
  AGENT_KUBECONFIG,
  AGENT_NAMESPACE,
  AGENT_POD,
  HOST_SERVICES_FILE,
  type HostServices,
  NODE_NAME,
} from './guest-files.ts';
import { forwardHostPorts, type HostPorts } from './host-network.ts';
import { reportedObservations } from './observer.ts';

const namespace = 'relearning';
const NAME = 'sts-db';
const PROPOSAL = objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name: NAME });
const GRPC_PORT = 50_051;
const START_UP = '/usr/bin/id';
const SLEEP = '/usr/bin/sleep';
const LATER = '/opt/test/pause';
/** The container ends if a program is denied. The final `exit` makes the shell start `LATER` as a child. */
const SCRIPT = `${START_UP} && until [ -e /tmp/go ]; do ${SLEEP} 1 || exit; done && ${LATER}; exit 1`;
const LABELS = { app: 'db' };
const POD_SPEC = {
  automountServiceAccountToken: false,
  containers: [{ name: 'main', image: 'test.local/toolbox:1' }],
};

describe('a proposal that is deleted while its pod runs', () => {
  const cri = openCri();
  const pods = new Set<Pod>();
  let podCount = 0;
  let ports: HostPorts;
  let pool: PooledConfig;
  let api: ApiClient;
  let agent: AgentProcess;
  let owner: object;

  before(async () => {
    const { apiPort } = JSON.parse(await readFile(HOST_SERVICES_FILE, 'utf8')) as HostServices;
    ports = await forwardHostPorts([apiPort]);
    pool = createPooledConfig((config) => config.loadFromFile(ADMIN_KUBECONFIG));
    api = createApiClient(pool);
    await create('/api/v1/namespaces', { metadata: { name: namespace } });
    await create(`/api/v1/namespaces/${namespace}/serviceaccounts`, { metadata: { name: 'default' } });
    const { apiVersion, kind, metadata } = await create(
      `/apis/apps/v1/namespaces/${namespace}/statefulsets`,
      {
        metadata: { name: 'db' },
        spec: {
          selector: { matchLabels: LABELS },
          template: { metadata: { labels: LABELS }, spec: POD_SPEC },
        },
      },
    );
    owner = { apiVersion, kind, name: metadata.name, uid: metadata.uid, controller: true };
    const selector = JSON.stringify({ matchLabels: { 'kubernetes.io/metadata.name': namespace } });
    agent = await startAgent(
      [
        `--kubeconfig=${AGENT_KUBECONFIG}`,
        `--grpc-mtls-cert-dir=${AGENT_CERTIFICATES}`,
        `--grpc-port=${GRPC_PORT}`,
        `--learning-namespace-selector=${selector}`,
      ],
      { NODE_NAME, POD_NAME: AGENT_POD, POD_NAMESPACE: AGENT_NAMESPACE },
    );
  });
  after(async () => {
    await removePods();
    await agent.signal('SIGTERM');
    // The debugger of a later file compares all pods and policies of the API server with the node.
    for (const resource of [PODS, WORKLOAD_POLICIES])
      await api.request({
        method: 'DELETE',
        path: collectionPath(resource, namespace),
        body: { gracePeriodSeconds: 0 },
      });
    await pool.close();
    ports.close();
    cri.close();
  });

  it('is incomplete until a new pod starts, and its policy then lets pods start', async () => {
    const first = await replacePod();
    assert.equal(isStartSeen(await waitForProposal(START_UP, SLEEP)), true);

    await api.request({ method: 'DELETE', path: PROPOSAL });
    await mustRun(cri, first, 'main', ['/bin/sh', '-c', ': > /tmp/go']);
    const partial = await waitForProposal(LATER);
    assert.ok(!allowedIn(partial).includes(START_UP));
    assert.equal(isStartSeen(partial), false);

    await replacePod();
    const complete = await waitForProposal(START_UP, SLEEP);
    assert.equal(isStartSeen(complete), true);

    const policy = promote(complete, 'protect');
    assert.ok(policy.ok);
    await create(collectionPath(WORKLOAD_POLICIES, namespace), workloadPolicyObject(policy.value));
    await agent.waitFor({ msg: 'policy loaded', policy: `${namespace}/${NAME}` });
    const bound = await replacePod({ [POLICY_LABEL]: NAME });
    await mustRun(cri, bound, 'main', [SLEEP, '1']);
    await mustBeDenied(cri, bound, 'main', ['/usr/bin/whoami']);
    await mustRun(cri, bound, 'main', [START_UP]);
  });

  async function create(path: string, body: object): Promise<KubeObject> {
    return (await api.request({ method: 'POST', path, body })) as KubeObject;
  }

  async function removePods(): Promise<void> {
    for (const pod of pods) await removePod(cri, pod);
    pods.clear();
  }

  async function replacePod(moreLabels: Readonly<Record<string, string>> = {}): Promise<Pod> {
    await removePods();
    const name = `db-${podCount++}`;
    const labels = { ...LABELS, ...moreLabels };
    const { metadata } = await create(collectionPath(PODS, namespace), {
      metadata: { name, labels, ownerReferences: [owner] },
      spec: { ...POD_SPEC, nodeName: NODE_NAME },
    });
    const containers = [{ name: 'main', command: ['/bin/sh', '-c', SCRIPT] }];
    const pod = await runPod(cri, { name, namespace, uid: metadata.uid ?? '', labels, containers });
    pods.add(pod);
    return pod;
  }

  /** Waits until the agent has written and reported the paths. Returns the proposal with the reports as its status. */
  async function waitForProposal(...paths: readonly string[]): Promise<WorkloadPolicyProposal> {
    return await eventually(`the proposal has ${paths.join(', ')}`, async () => {
      const uid = (await readObject(api, { path: PROPOSAL }))?.metadata.uid;
      if (uid === undefined) return undefined;
      const observations = await reportedObservations(GRPC_PORT, uid);
      const reported = new Set<string>(observations.map(({ executablePath }) => executablePath));
      if (!paths.every((path) => reported.has(path))) return undefined;
      // The agent reports a path only after it has written the path, so read the proposal again.
      const parsed = parseWorkloadPolicyProposal(await readObject(api, { path: PROPOSAL }));
      assert.ok(parsed.ok, JSON.stringify(parsed));
      return { ...parsed.value, status: { observations, conditions: [], mergedFrom: [] } };
    });
  }
});

function allowedIn({ spec }: WorkloadPolicyProposal): readonly string[] {
  return spec.rulesByContainer.get('main')?.executables.allowed ?? [];
}

function isStartSeen(proposal: WorkloadPolicyProposal): boolean | undefined {
  return learningCoverage(proposal)[0]?.startSeen;
}
