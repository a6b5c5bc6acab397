// How long a heavy policy holds the event loops of agent and controller, and the start of its own first container. Also
// how long a container holds them with a megabyte of variables, and with a ring buffer full of hostile arguments.
import { readFileSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { printProgress } from '../../tools/host/progress.ts';
import { CONTROLLER } from '../../tools/release/bundle/controller-program.ts';
import { bundleProgram } from '../../tools/release/bundle/program-bundle.ts';
import { controllerCommand, createControllerFixture } from '../harness/controller/controller-process.ts';
import { type BenchCluster, startBenchCluster } from '../harness/host-agent/bench-cluster.ts';
import { bundleHostAgent, inTemporaryDirectory } from '../harness/host-agent/host-agent.ts';
import { createHostContainers, type HostContainer } from '../harness/host-agent/host-containers.ts';
import { HOSTILE_VARIABLE } from '../harness/host-agent/host-kernel-side.ts';
import { HOSTILE_ENVIRONMENTS } from '../harness/host-agent/hostile-input.ts';
import { HOSTILE_RECORDS } from '../harness/host-agent/record-replay.ts';
import { WORKLOAD_NAMESPACE } from '../harness/host-agent/workload.ts';
import { eventually } from '../harness/runner/eventually.ts';
import { type ClusterHostAgent, startClusterHostAgent } from './cluster-host-agent.ts';
import { DRAWN_POLICIES } from './drawn-policies.ts';
import { createReport, type Measured } from './figure.ts';
import {
  HEAVY_CLUSTER_POLICIES,
  HEAVY_POLICIES,
  type HeavyPolicy,
  RECORDING_POLICY,
  REFUSED_POLICY,
  toClusterPolicyObject,
  toPolicyObject,
} from './heavy-policies.ts';

const HOLDS_VARIABLE = 'RUNTIME_ENFORCER_BENCH_HOLDS';
const PROBE = `--import=${join(import.meta.dirname, 'hold-probe.ts')}`;
const TIMEOUT_MS = 120_000;
const POLICIES = [...HEAVY_POLICIES, ...DRAWN_POLICIES];
const HOSTILE = 'hostile';
const ENVIRONMENTS = Object.entries(HOSTILE_ENVIRONMENTS);
const PROGRAMS = ['agent', 'controller'] as const;

interface Scene {
  readonly cluster: BenchCluster;
  readonly client: ApiClient;
  readonly agent: ClusterHostAgent;
  /** One for each of `POLICIES`, and then of `ENVIRONMENTS`. None has started. */
  readonly containers: readonly HostContainer[];
  /** The probes write them. */
  readonly holdFiles: Readonly<Record<(typeof PROGRAMS)[number], string>>;
  /** By `namespace/name`, the generation that the agent has loaded. */
  readonly loaded: ReadonlyMap<string, number | undefined>;
}

export async function benchHold(reportMeasured: (measured: Measured) => void): Promise<void> {
  const report = createReport('hold', reportMeasured);
  const seed = Number(process.env['RUNTIME_ENFORCER_SEED'] ?? 1);
  await inTemporaryDirectory(async (directory) => {
    await using stack = new AsyncDisposableStack();
    const scene = await startScene(directory, stack);
    const longest = new Map<string, number>();
    const note = (policy: string, figure: string, ms: number): void => {
      report(`${policy}.${figure}`, ms, 'ms');
      longest.set(figure, Math.max(longest.get(figure) ?? 0, ms));
    };
    const measure = async (policy: string, play: () => Promise<void>): Promise<void> => {
      for (const program of PROGRAMS) await writeFile(scene.holdFiles[program], '');
      await play();
      for (const program of PROGRAMS) {
        const holds = await readFile(scene.holdFiles[program], 'utf8');
        note(policy, `${program}_ms`, Math.max(...holds.split('\n').map(Number)));
      }
    };

    for (const [index, policy] of POLICIES.entries()) {
      const container = scene.containers[index];
      if (container === undefined) throw new Error(`the policy ${policy.name} has no container`);
      const versions = [2 * seed, 2 * seed + 1].map((salt) =>
        toPolicyObject(nameOf(policy), policy.create(salt)),
      );
      await measure(policy.name, async () =>
        note(policy.name, 'start_ms', await playPolicy(scene, versions, container)),
      );
    }
    await create(
      scene.client,
      collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE),
      toPolicyObject(HOSTILE, RECORDING_POLICY),
    );
    await awaitStatus(
      scene.client,
      objectPath({ resource: WORKLOAD_POLICIES, namespace: WORKLOAD_NAMESPACE, name: HOSTILE }),
      1,
    );
    for (const [index, [name, createVariables]] of ENVIRONMENTS.entries())
      await measure(`${HOSTILE}_${name}`, () => playHostileContainer(scene, index, createVariables()));
    await measure('refused', () => playRefusal(scene));
    for (const policy of HEAVY_CLUSTER_POLICIES)
      await measure(policy.name, () => playClusterPolicy(scene, policy));
    for (const [figure, ms] of longest) report(figure, ms, 'ms');
  });
}

async function startScene(directory: string, stack: AsyncDisposableStack): Promise<Scene> {
  const holdFiles = {
    agent: join(directory, 'agent-holds'),
    controller: join(directory, 'controller-holds'),
  };
  const cluster = stack.adopt(await startBenchCluster(), (each) => each.stop());
  const fixture = stack.adopt(await createControllerFixture(cluster.plane), (each) => each.stop());
  await bundleProgram(CONTROLLER, join(directory, 'controller'));
  const controller = await fixture.start({
    command: controllerCommand(join(directory, 'controller', `${CONTROLLER.name}.mjs`), {
      nodeFlags: [...(CONTROLLER.nodeFlags ?? []), PROBE],
      environment: { ...CONTROLLER.environment, [HOLDS_VARIABLE]: holdFiles.controller },
    }),
  });
  await controller.ready();
  await fixture.installWebhooks(controller);

  const { containers } = stack.adopt(
    await createHostContainers([...POLICIES.map(nameOf), ...ENVIRONMENTS.map(() => HOSTILE)]),
    (each) => each.remove(),
  );
  const loaded = new Map<string, number | undefined>();
  const agent = await startClusterHostAgent({
    directory,
    command: [process.execPath, PROBE, ...(await bundleHostAgent(join(directory, 'agent')))],
    access: await cluster.access(directory, 'direct'),
    policies: 0,
    // The default capacity rejects the largest of these policies before it has loaded them.
    args: ['--capacity=1000000'],
    env: { [HOLDS_VARIABLE]: holdFiles.agent, [HOSTILE_VARIABLE]: 'true' },
    onLine({ msg, policy = '', generation }) {
      if (msg === 'policy loaded') loaded.set(policy, generation);
    },
  });
  stack.defer(() => agent.stop());
  return { cluster, client: cluster.plane.admin.client, agent, containers, holdFiles, loaded };
}

/**
 * Creates a policy, starts its first container, and replaces the policy while the container runs.
 * @returns the agent's processor time for the start of the container, in milliseconds
 */
async function playPolicy(
  scene: Scene,
  versions: readonly KubeObject[],
  made: HostContainer,
): Promise<number> {
  const { cluster, client, agent } = scene;
  const [first, second] = versions as [KubeObject, KubeObject];
  const { name } = first.metadata;
  const path = objectPath({ resource: WORKLOAD_POLICIES, namespace: WORKLOAD_NAMESPACE, name });
  const { pod, container } = await cluster.deploy(made);
  await create(client, collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE), first);
  await awaitStatus(client, path, 1);

  const start = async (): Promise<undefined> => {
    await agent.plugin.createContainer(pod, container);
    await agent.plugin.startContainer(pod, container);
  };
  const beforeMs = readThreadMs(agent.pid);
  const refusal = await start().catch(describeError);
  const startMs = readThreadMs(agent.pid) - beforeMs;
  await awaitLoaded(scene, name, 1);
  if (refusal !== undefined) {
    // The deadlines of a start are in real time. The kubelet would start the container again.
    printProgress(refusal);
    await start();
  }

  await replace(client, path, second);
  const generation = Number(((await client.request({ path })) as KubeObject).metadata['generation']);
  await awaitLoaded(scene, name, generation);
  await awaitStatus(client, path, generation);
  await agent.plugin.removeContainer(pod, container);
  await client.request({ method: 'DELETE', path });
  return startMs;
}

async function playHostileContainer(
  scene: Scene,
  index: number,
  variables: readonly string[],
): Promise<void> {
  const { cluster, agent, containers } = scene;
  const made = containers[POLICIES.length + index];
  if (made === undefined) throw new Error('a hostile environment has no container');
  const { pod, container } = await cluster.deploy(made);
  const hostile = { ...container, env: ['API_TOKEN=Secret-of-the-benchmark', ...variables] };
  await agent.plugin.createContainer(pod, hostile);
  await agent.plugin.startContainer(pod, hostile);
  const isRead = async () =>
    (await agent.metric('runtime_enforcer_events_violation_total')) >= (index + 1) * HOSTILE_RECORDS ||
    undefined;
  await eventually('the agent has read the hostile records', isRead, TIMEOUT_MS);
  await agent.plugin.removeContainer(pod, hostile);
}

async function playRefusal({ client }: Scene): Promise<void> {
  try {
    await create(
      client,
      collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE),
      toPolicyObject('refused', REFUSED_POLICY),
    );
  } catch (error) {
    if (error instanceof ApiError && error.code === 422) return;
    throw error;
  }
  throw new Error('admission has accepted a policy that exceeds a limit');
}

/** The node has had pods of the namespace, so it loads the managed policy. */
async function playClusterPolicy(scene: Scene, policy: HeavyPolicy): Promise<void> {
  const { client } = scene;
  const name = nameOf(policy);
  const path = objectPath({ resource: CLUSTER_WORKLOAD_POLICIES, name });
  const managed = objectPath({
    resource: WORKLOAD_POLICIES,
    namespace: WORKLOAD_NAMESPACE,
    name: 'cluster-policy',
  });
  await create(
    client,
    collectionPath(CLUSTER_WORKLOAD_POLICIES),
    toClusterPolicyObject(name, policy.create(0)),
  );
  await awaitLoaded(scene, 'cluster-policy', 1);
  await replace(client, path, toClusterPolicyObject(name, policy.create(1)));
  await awaitLoaded(scene, 'cluster-policy', 2);
  await awaitStatus(client, managed, 2);
  await client.request({ method: 'DELETE', path });
  const isDeleted = () =>
    client.request({ path: managed }).then(
      () => undefined,
      () => true,
    );
  await eventually('the managed policy is deleted', isDeleted, TIMEOUT_MS);
}

async function create(client: ApiClient, path: string, body: KubeObject): Promise<void> {
  await client.request({ method: 'POST', path, body, timeoutMs: TIMEOUT_MS });
}

async function replace(client: ApiClient, path: string, { spec, metadata }: KubeObject): Promise<void> {
  const body = [
    { op: 'add', path: '/spec', value: spec },
    { op: 'add', path: '/metadata/labels', value: metadata.labels ?? {} },
    { op: 'add', path: '/metadata/annotations', value: metadata.annotations ?? {} },
  ];
  const patchType = 'application/json-patch+json';
  await client.request({ method: 'PATCH', path, patchType, body, timeoutMs: TIMEOUT_MS });
}

async function awaitStatus(client: ApiClient, path: string, generation: number): Promise<void> {
  const isRead = async () =>
    statusOf((await client.request({ path })) as KubeObject).observedGeneration === generation || undefined;
  await eventually(`the controller has read ${path}`, isRead, TIMEOUT_MS);
}

async function awaitLoaded({ loaded }: Scene, name: string, generation: number): Promise<void> {
  const isLoaded = () => loaded.get(`${WORKLOAD_NAMESPACE}/${name}`) === generation || undefined;
  await eventually(`the agent has loaded generation ${generation} of ${name}`, isLoaded, TIMEOUT_MS);
}

function nameOf({ name }: HeavyPolicy): string {
  return name.replaceAll('_', '-');
}

/** The processor time of the thread that runs a program's event loop. */
function readThreadMs(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'utf8').split(' ')[0]) / 1e6;
}
