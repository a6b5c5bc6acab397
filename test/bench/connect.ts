// How long the runtime waits for an agent that connects to a full node under the chart's CPU limit. The bundled agent, the
// API server, the cgroups and the BPF maps are real. The runtime's side of NRI is played, and records are replayed.
import { mkdtemp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { NRI_CODECS } from '@runtime-enforcer/agent/nri/messages';
import {
  containerToMessage,
  type FakeRuntime,
  type FakeRuntimePlugin,
  podToMessage,
} from '@runtime-enforcer/agent/testing/fake-runtime';
import { serviceVariables } from '@runtime-enforcer/agent/testing/service-variables';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { REFUSAL_PHRASE } from '@runtime-enforcer/api/resources/container-event';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { parse } from 'yaml';
import { printProgress } from '../../tools/host/progress.ts';
import { REPOSITORY } from '../../tools/host/repository.ts';
import { type AgentAccess, startBenchCluster } from '../harness/host-agent/bench-cluster.ts';
import { bundleHostAgent, inTemporaryDirectory } from '../harness/host-agent/host-agent.ts';
import { createHostContainers, type HostContainer } from '../harness/host-agent/host-containers.ts';
import { FIRST_RECORDS_VARIABLE } from '../harness/host-agent/host-kernel-side.ts';
import { WORKLOAD_NAMESPACE } from '../harness/host-agent/workload.ts';
import { startClusterHostAgent } from './cluster-host-agent.ts';
import { createCpuCgroup } from './cpu-cgroup.ts';
import { createReport, type Measured, median } from './figure.ts';
import { RECORDING_POLICY, toPolicyObject } from './heavy-policies.ts';

/** The kubelet's default of 110 pods, with three containers each. Here each container has a pod of its own. */
const CONTAINERS = 330;
const POLICIES = 10;
const RUNS = 3;
/** So many containers of each environment fit into a message of 4 MiB. */
const CONTAINERS_PER_PART = 22;
const START_PAUSE_MS = 50;
const TIMEOUT_MS = 180_000;

/** Each container also has a credential. */
const ENVIRONMENTS: Readonly<Record<string, readonly string[]>> = {
  options: Array.from({ length: 9 }, (_, index) => `OPTIONS_${index}=${'pw=a '.repeat(200)}`),
  // A node of a cluster that has all its Services in one large namespace. Each Service adds seven variables.
  services: serviceVariables(200),
  most_services: serviceVariables(500),
  // Nearly the most variables and bytes that the agent keeps.
  candidates: Array.from({ length: 4_000 }, (_, index) => `KEY_A${index}=`.padEnd(32, 'Value')),
};

/** The other environments are extremes that show how the waits grow, and count for no limit. */
const REALISTIC = new Set(['options', 'services']);

const WAITS = ['first_ms', 'again_ms', 'start_ms'] as const;
type Figures = Readonly<Record<(typeof WAITS)[number] | 'records_ms' | 'rss_mib' | 'refused', number>>;

interface Scene {
  readonly directory: string;
  readonly command: readonly string[];
  readonly access: AgentAccess;
  readonly running: readonly HostContainer[];
  readonly starting: HostContainer;
}

export async function benchConnect(reportMeasured: (measured: Measured) => void): Promise<void> {
  const report = createReport('connect', reportMeasured);
  const millicores = await readCpuLimit();
  report('limit_millicores', millicores, 'millicores');
  await inTemporaryDirectory(async (directory) => {
    await using stack = new AsyncDisposableStack();
    const scene = await startScene(directory, millicores, stack);
    const waits: number[] = [];
    let refused = 0;
    for (const [name, variables] of Object.entries(ENVIRONMENTS)) {
      const runs: Figures[] = [];
      while (runs.length < RUNS) {
        const figures = await measure(scene, ['API_TOKEN=Secret-of-the-benchmark', ...variables]);
        printProgress(`${name}: ${WAITS.map((wait) => `${wait} ${figures[wait].toFixed(0)}`).join(', ')}`);
        runs.push(figures);
      }
      const medianOf = (figure: keyof Figures): number => median(runs.map((run) => run[figure]));
      for (const time of [...WAITS, 'records_ms'] as const) report(`${name}.${time}`, medianOf(time), 'ms');
      report(`${name}.rss_mib`, medianOf('rss_mib'), 'MiB');
      const refusedInRuns = runs.reduce((sum, run) => sum + run.refused, 0);
      report(`${name}.refused`, refusedInRuns, 'containers');
      if (!REALISTIC.has(name)) continue;
      waits.push(...WAITS.map(medianOf));
      refused += refusedInRuns;
    }
    report('answer_ms', Math.max(...waits), 'ms');
    report('refused', refused, 'containers');
  });
}

/** In millicores. */
async function readCpuLimit(): Promise<number> {
  const values = await readFile(join(REPOSITORY, 'charts/runtime-enforcer/values.yaml'), 'utf8');
  const { agent } = parse(values) as { agent: { resources: { limits: { cpu: string | number } } } };
  const limit = process.env['RUNTIME_ENFORCER_CPU_LIMIT'] ?? String(agent.resources.limits.cpu);
  if (!/^[1-9]\d*m?$/.test(limit))
    throw new RangeError(`the CPU limit is "${limit}": expected one like 250m or 2`);
  return limit.endsWith('m') ? Number(limit.slice(0, -1)) : Number(limit) * 1_000;
}

async function startScene(
  directory: string,
  millicores: number,
  stack: AsyncDisposableStack,
): Promise<Scene> {
  const cgroup = stack.adopt(await createCpuCgroup(millicores), (each) => each.remove());
  const cluster = stack.adopt(await startBenchCluster(), (each) => each.stop());
  const policies = Array.from({ length: CONTAINERS + 1 }, (_, index) => `policy-${index % POLICIES}`);
  const path = collectionPath(WORKLOAD_POLICIES, WORKLOAD_NAMESPACE);
  for (const name of new Set(policies))
    await cluster.plane.admin.client.request({
      method: 'POST',
      path,
      body: toPolicyObject(name, RECORDING_POLICY),
    });
  const { containers } = stack.adopt(await createHostContainers(policies), (each) => each.remove());
  const running: HostContainer[] = [];
  for (const container of containers) running.push(await cluster.deploy(container));
  const starting = running.pop();
  if (starting === undefined) throw new Error('no container was created');
  const command = [...cgroup.enter, process.execPath, ...(await bundleHostAgent(join(directory, 'agent')))];
  return { directory, command, access: await cluster.access(directory, 'direct'), running, starting };
}

/**
 * Connects a new agent. Each container sends its first record as soon as it is bound. The runtime then drops the agent,
 * which connects again, and starts containers until the agent has handled all records.
 */
async function measure(
  { directory, command, access, running, starting }: Scene,
  env: readonly string[],
): Promise<Figures> {
  const parts = encodeSynchronize(running, env);
  const connectionsMs: number[] = [];
  const answersMs: number[] = [];
  let refused = 0;
  const container = { ...starting.container, env };
  const startContainer = async (plugin: FakeRuntimePlugin): Promise<void> => {
    const send = async (event: `${'create' | 'start' | 'remove'}Container`): Promise<void> => {
      const start = performance.now();
      await plugin[event](starting.pod, container).finally(() => answersMs.push(performance.now() - start));
    };
    try {
      await send('createContainer');
      await send('startContainer');
    } catch (error) {
      // An agent that is still binding the running containers refuses a new one, so as not to miss the deadline.
      if (!String(error).includes(REFUSAL_PHRASE)) throw error;
      refused++;
    }
    await send('removeContainer');
  };
  let beganAtMs: number | undefined;
  const connect = async (runtime: FakeRuntime): Promise<FakeRuntimePlugin> => {
    const plugin = await runtime.accept(TIMEOUT_MS);
    await plugin.configure();
    // A runtime has one deadline for all parts. This one waits longer, so that a miss has a figure too.
    beganAtMs ??= performance.now();
    let waitedMs = 0;
    for (const part of parts) {
      const replied = plugin.call('Synchronize', part, TIMEOUT_MS);
      // The call has framed the message, which is the runtime's work, and has begun to write it.
      const start = performance.now();
      await replied;
      waitedMs += performance.now() - start;
    }
    connectionsMs.push(waitedMs);
    // If the agent has replied before all containers were bound, this start waits for the rest.
    await startContainer(plugin);
    return plugin;
  };
  const agent = await startClusterHostAgent({
    directory: await mkdtemp(join(directory, 'run-')),
    command,
    access,
    running,
    policies: POLICIES,
    env: { [FIRST_RECORDS_VARIABLE]: 'true' },
    async serve(runtime) {
      (await connect(runtime)).hangUp();
      return await connect(runtime);
    },
  });
  try {
    const deadline = AbortSignal.timeout(TIMEOUT_MS);
    do {
      await startContainer(agent.plugin);
      await delay(START_PAUSE_MS, undefined, { signal: deadline });
    } while ((await agent.metric('runtime_enforcer_events_violation_total')) < CONTAINERS);
    return {
      first_ms: connectionsMs[0] ?? NaN,
      again_ms: connectionsMs[1] ?? NaN,
      start_ms: Math.max(...answersMs),
      records_ms: performance.now() - (beganAtMs ?? NaN),
      rss_mib: (await agent.residentBytes()) / 2 ** 20,
      refused,
    };
  } finally {
    await agent.stop();
  }
}

function encodeSynchronize(running: readonly HostContainer[], variables: readonly string[]): Uint8Array[] {
  const env = variables.map((variable) => Buffer.from(variable));
  const parts: Uint8Array[] = [];
  for (let first = 0; first < running.length; first += CONTAINERS_PER_PART) {
    const part = running.slice(first, first + CONTAINERS_PER_PART);
    const pods = part.map(({ pod }) => podToMessage(pod));
    const containers = part.map(({ container }) => ({
      ...containerToMessage({ ...container, state: 'running' }),
      env,
    }));
    parts.push(
      NRI_CODECS.synchronize.encode({ pods, containers, more: first + part.length < running.length }),
    );
  }
  return parts;
}
