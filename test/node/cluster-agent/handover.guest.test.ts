// Replaces the agent again and again, as a rollout does, while containers start without a pause. Each container tries one
// program, which the protected ones may not run. The test plays the kubelet, and the controller's copies of a cluster policy.
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import {
  API_VERSION,
  CLUSTER_POLICY_LABEL,
  POLICY_LABEL,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { REFUSAL_PHRASE } from '@runtime-enforcer/api/resources/container-event';
import { type ApiClient, createApiClient } from '@runtime-enforcer/kube/api-client';
import { createPooledConfig, type PooledConfig } from '@runtime-enforcer/kube/pooled-config';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { eventually } from '../../harness/runner/eventually.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import { AGENT_PROGRAM, type AgentProcess, spawnAgent } from '../../harness/runtime/agent-process.ts';
import { openCri } from '../../harness/runtime/cri.ts';
import { awaitExit, type Pod, removePod, runSandbox, startContainer } from '../../harness/runtime/pod.ts';
import {
  ADMIN_KUBECONFIG,
  AGENT_KUBECONFIG,
  AGENT_NAMESPACE,
  HOST_SERVICES_FILE,
  type HostServices,
  NODE_NAME,
  RELEASED_AGENT_DIRECTORY,
} from './guest-files.ts';
import { forwardHostPorts, type HostPorts } from './host-network.ts';

const REPLACEMENTS = IS_WHOLE_SUITE ? 10 : 1;
/** This replacement is a rollback to the latest release. */
const ROLLBACK = 2;
const RELEASED_PROGRAM = `${RELEASED_AGENT_DIRECTORY}/agent.mjs`;
const TITLES = new Map([
  [1, 'from the latest release'],
  [ROLLBACK, 'back to the latest release'],
]);
const CONTAINER = { name: 'main', command: ['/bin/sh', '-c', '/opt/test/tiny'] };
const RULES = { executables: { allowed: ['/bin/sh'] } };
/** The shell's exit code for a program that it may not execute. */
const DENIED_EXIT_CODE = 126;
/** The pause after a refused creation. The kubelet would wait longer. */
const RETRY_MS = 1_000;
const BUDGET_MS = 600_000;
const READY = { msg: 'agent is ready' };

type Protection = 'workload policy' | 'cluster policy' | 'new namespace' | 'no policy';

interface Attempt {
  readonly protection: Protection;
  /** `ran`, `denied`, `creation refused`, or a description of any other end. */
  readonly outcome: string;
}

const EXPECTED_OUTCOMES: Readonly<Record<Protection, readonly string[]>> = {
  'workload policy': ['denied', 'creation refused'],
  'cluster policy': ['denied', 'creation refused'],
  'new namespace': ['denied', 'creation refused'],
  'no policy': ['ran'],
};

describe('a replacement of the agent while containers start', () => {
  const cri = openCri();
  const pods: Pod[] = [];
  const namespaces: string[] = [];
  const attempts: Attempt[] = [];
  const over = new AbortController();
  let busyPods: ReadonlyMap<Protection, Pod>;
  let loops: Promise<void>[] = [];
  let ports: HostPorts;
  let pool: PooledConfig;
  let api: ApiClient;
  let agent: AgentProcess;

  before(async () => {
    const services = JSON.parse(await readFile(HOST_SERVICES_FILE, 'utf8')) as HostServices;
    ports = await forwardHostPorts([services.apiPort]);
    pool = createPooledConfig((config) => config.loadFromFile(ADMIN_KUBECONFIG));
    api = createApiClient(pool);
    await createPolicy('jobs', { name: 'job' }, { rulesByContainer: { main: RULES } });
    for (let index = 0; index <= REPLACEMENTS; index++) {
      const metadata = { name: 'cluster-policy', labels: { [CLUSTER_POLICY_LABEL]: 'only-shells' } };
      await createPolicy(`team-${index}`, metadata, { binding: { allPods: true }, defaultRules: RULES });
    }
    agent = spawn(0, RELEASED_PROGRAM);
    busyPods = new Map([
      ['workload policy', await createPod('jobs', { [POLICY_LABEL]: 'job' })],
      ['cluster policy', await createPod('team-0')],
      ['no policy', await createPod('jobs')],
    ]);
    await agent.waitFor(READY, BUDGET_MS);
  });
  after(async () => {
    over.abort();
    await Promise.allSettled(loops);
    for (const pod of pods) await removePod(cri, pod);
    await agent.signal('SIGTERM');
    // A later file counts the policies of the whole cluster.
    for (const namespace of namespaces)
      await api.request({ method: 'DELETE', path: collectionPath(WORKLOAD_POLICIES, namespace) });
    await pool.close();
    ports.close();
    cri.close();
  });

  for (let index = 1; index <= REPLACEMENTS; index++) {
    const title = TITLES.get(index) ?? `number ${index}`;
    it(`runs no forbidden program, refuses no start and fails no other container: ${title}`, async () => {
      const previous = agent;
      agent = spawn(index, index === ROLLBACK ? RELEASED_PROGRAM : AGENT_PROGRAM);
      if (loops.length === 0) {
        // The loops would slow down the loading of the first successor by minutes, so they begin when it finds the owner.
        await agent.waitForText(['enforces on this node'], 0, BUDGET_MS);
        loops = Array.from(busyPods, ([protection, pod]) => repeat(protection, pod));
      }
      await Promise.all([agent.waitFor(READY, BUDGET_MS), startInNewNamespace(index, previous)]);
      await previous.signal('SIGTERM');
      await awaitAttempts();

      const ended = attempts.splice(0);
      const groups = Map.groupBy(ended, ({ protection, outcome }) => `${protection}: ${outcome}`);
      const counts = Array.from(groups, ([name, { length }]) => `${name} ${length}`);
      console.log(`replacement ${title}: ${counts.sort().join(', ')}`);
      const unexpected = ended.filter(
        ({ protection, outcome }) => !EXPECTED_OUTCOMES[protection].includes(outcome),
      );
      assert.deepEqual(unexpected, []);
    });
  }

  /** Both agents share the guest's address, so they need different ports. */
  function spawn(index: number, program: string): AgentProcess {
    const args = ['--kubeconfig', AGENT_KUBECONFIG, '--grpc-mtls-enabled=false'];
    const environment = { NODE_NAME, POD_NAME: `agent-${index}`, POD_NAMESPACE: AGENT_NAMESPACE };
    return spawnAgent([...args, '--health-probe-bind-address', `:${8_100 + index}`], environment, program);
  }

  async function createPolicy(namespace: string, metadata: object, spec: object): Promise<void> {
    namespaces.push(namespace);
    await api.request({
      method: 'POST',
      path: '/api/v1/namespaces',
      body: { metadata: { name: namespace } },
    });
    await api.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_POLICIES, namespace),
      body: {
        apiVersion: API_VERSION,
        kind: WORKLOAD_POLICY_KIND,
        metadata,
        spec: { mode: 'protect', ...spec },
      },
    });
  }

  async function createPod(namespace: string, labels: Record<string, string> = {}): Promise<Pod> {
    const pod = await runSandbox(cri, { name: `pod-${pods.length}`, namespace, labels, containers: [] });
    pods.push(pod);
    return pod;
  }

  /** While the node changes hands, starts the first pod of a namespace. Neither agent has loaded its policy before. */
  async function startInNewNamespace(index: number, owner: AgentProcess): Promise<void> {
    await owner.waitFor({ msg: 'handing this node over' }, BUDGET_MS);
    const pod = await createPod(`team-${index}`);
    let outcome: string;
    do outcome = await attempt('new namespace', pod);
    while (outcome === 'creation refused');
  }

  async function repeat(protection: Protection, pod: Pod): Promise<void> {
    while (!over.signal.aborted) await attempt(protection, pod);
  }

  async function attempt(protection: Protection, pod: Pod): Promise<string> {
    const outcome = await runContainer(pod).catch((error: unknown) => `failed: ${String(error)}`);
    attempts.push({ protection, outcome });
    if (outcome !== 'ran' && outcome !== 'denied') await delay(RETRY_MS);
    return outcome;
  }

  async function runContainer(pod: Pod): Promise<string> {
    const previous = pod.containers.get(CONTAINER.name);
    let id: string;
    try {
      ({ id } = await startContainer(cri, pod, CONTAINER));
    } catch (error) {
      const isCreated = pod.containers.get(CONTAINER.name) !== previous;
      if (!isCreated && String(error).includes(REFUSAL_PHRASE)) return 'creation refused';
      throw error;
    }
    const { exitCode } = await awaitExit(cri, id, BUDGET_MS);
    await cri.call('RemoveContainer', { containerId: id });
    if (exitCode === 0) return 'ran';
    return exitCode === DENIED_EXIT_CODE ? 'denied' : `exit code ${exitCode}`;
  }

  /** Waits until a container of each loop has ended, so that the attempts include those that are under way now. */
  async function awaitAttempts(): Promise<void> {
    const from = attempts.length;
    const hasEnded = (protection: Protection): boolean =>
      attempts
        .slice(from)
        .some((each) => each.protection === protection && each.outcome !== 'creation refused');
    await eventually(
      'a container of each loop has ended',
      () => busyPods.keys().every(hasEnded) || undefined,
      BUDGET_MS,
    );
  }
});
