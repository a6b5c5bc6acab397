// Compares a controller and an agent that have run for a year with fresh ones on the same cluster.
//
// - Real: the bundled controller, one bundled agent with its BPF maps and 5,840 containers, and gRPC with
//   mutual TLS to all agents.
// - Simulated: the API server is the one in memory, served over HTTP. The other agents are gRPC servers with
//   given reports. The agent's runtime and exec records are played.
// - Not run: admission, leader election and the export to a collector.
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { createAuthority } from '@runtime-enforcer/certs/authority';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi, type MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { printProgress } from '../../../tools/host/progress.ts';
import { CONTROLLER } from '../../../tools/release/bundle/controller-program.ts';
import { bundleProgram } from '../../../tools/release/bundle/program-bundle.ts';
import { UNTAGGED_RELEASES } from '../../harness/released/releases.ts';
import { freePorts } from '../../harness/control-plane/port.ts';
import { agentPair, createSimulatedAgent } from '../../harness/controller/simulated-agents.ts';
import { bundleHostAgent, inTemporaryDirectory } from '../../harness/host-agent/host-agent.ts';
import { createHostContainers } from '../../harness/host-agent/host-containers.ts';
import { releasedController } from '../../harness/released/released-programs.ts';
import { peakMib } from '../controller-fleet.ts';
import { createReport, type Measured } from '../figure.ts';
import { DAEMON_SET, History, REPORTS } from './history.ts';
import { AGENT_NAME, type Installation, install, VALID_FOR_MS } from './installation.ts';
import { RealNode } from './real-node.ts';
import { serveApi } from './served-api.ts';
import { remove } from './workloads.ts';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const MIB = 2 ** 20;
const CONTAINERS_AT_ONCE = 6;
const PROGRESS_DAYS = 30;
/** Before a measurement, the last containers are read and the last statuses written. That takes real time. */
const QUIET = { hours: 3, realMs: 4_000 };
/** The fields of policies and reports that hold violation records. */
const RECORD_FIELDS = new Set(['violations', 'acknowledgedViolations', 'results']);

interface Scene {
  readonly api: MemoryApi;
  readonly history: History;
  readonly clock: { aheadMs: number };
}

/** By the name of a figure, which ends with its unit. */
type Sizes = ReadonlyMap<string, number>;

export async function benchAge(reportMeasured: (measured: Measured) => void): Promise<void> {
  const report = createReport('age', reportMeasured);
  const days = Number(process.env['RUNTIME_ENFORCER_DAYS'] ?? 365);
  await inTemporaryDirectory(async (directory) => {
    await using stack = new AsyncDisposableStack();
    const clock = { aheadMs: 0 };
    const now = (): Date => new Date(Date.now() + clock.aheadMs);
    const api = createMemoryApi({ now });
    const kubeconfig = join(directory, 'kubeconfig');
    stack.defer(await serveApi(api, kubeconfig));
    const processes = await createHostContainers(Array.from({ length: CONTAINERS_AT_ONCE }, () => undefined));
    stack.defer(() => processes.remove());
    const realNode = stack.adopt(new RealNode(processes.containers), (each) => each.stop());
    const authority = await createAuthority({ commonName: 'age', now: now(), validForMs: VALID_FOR_MS });
    const pair = await agentPair(authority, AGENT_NAME);
    const [port = 0] = await freePorts(1);
    const startAgent = async (index: number, nodeName: string) => {
      const agent = await createSimulatedAgent({ authority, pair, index, port, nodeName });
      await agent.start();
      return agent;
    };
    const history = stack.adopt(new History({ api, realNode, startAgent, now }), (each) => each.stop());
    const parts = {
      directory,
      kubeconfig,
      authority,
      controllerBundle: await bundleController(join(directory, 'controller')),
      agentArguments: await bundleHostAgent(join(directory, 'agent')),
      agentPort: port,
      realNode,
    };
    const scene = { api, history, clock };

    const aged = await playAndMeasure(scene, await install(parts, clock.aheadMs), days);
    checkCounts(scene);
    for (const [name, count] of Object.entries(history.played)) report(name, count, 'count');
    report('agent_containers', realNode.started, 'count');
    keepOnlyRecords(api);
    history.observeRunningPods();
    const fresh = await playAndMeasure(scene, await install(parts, clock.aheadMs), 1);
    for (const [name, size] of aged) {
      const freshSize = fresh.get(name) ?? Number.NaN;
      const unit = name.endsWith('_kib') ? 'KiB' : 'MiB';
      report(`fresh.${name}`, freshSize, unit);
      report(`aged.${name}`, size, unit);
      report(name.replace(/_[km]ib$/, '_ratio'), size / freshSize, 'ratio');
    }
  });
}

/** That of this checkout, or of the release in RUNTIME_ENFORCER_RELEASE. */
async function bundleController(directory: string): Promise<string> {
  const name = process.env['RUNTIME_ENFORCER_RELEASE'];
  if (name === undefined) {
    await bundleProgram(CONTROLLER, directory);
    return join(directory, `${CONTROLLER.name}.mjs`);
  }
  const release = UNTAGGED_RELEASES.find((each) => each.name === name);
  if (release === undefined)
    throw new RangeError(`RUNTIME_ENFORCER_RELEASE is "${name}": expected a release, such as 0.5.0`);
  return await releasedController(release);
}

/** Stops the programs afterwards. */
async function playAndMeasure(scene: Scene, started: Installation, days: number): Promise<Sizes> {
  await using installation = started;
  const { api, history, clock } = scene;
  const { controller, agent } = installation;
  const jump = async (ms: number): Promise<void> => {
    clock.aheadMs += ms;
    await Promise.all([controller.jump(ms), agent.jump(ms)]);
    history.passTime();
    await installation.scrape();
  };
  try {
    for (let day = 1; day <= days; day++) {
      await history.playDay();
      await jump(day < days ? DAY_MS : HOUR_MS);
      if (day % PROGRESS_DAYS > 0) continue;
      const heaps = await Promise.all([controller.heap(), agent.heap()]);
      const [ofController, ofAgent] = heaps.map(({ bytes }) => (bytes / MIB).toFixed(1));
      printProgress(
        `day ${day} of ${days}: the heap of the controller has ${ofController} MiB, that of the agent ${ofAgent}`,
      );
    }
    for (let hour = 1; hour < QUIET.hours; hour++) {
      await sleep(QUIET.realMs);
      await jump(HOUR_MS);
    }
    await sleep(QUIET.realMs);
  } catch (error) {
    throw new Error(`${String(error)}\n${await controller.logTail()}\n${await agent.logTail()}`, {
      cause: error,
    });
  }
  if (api.unimplemented.length > 0)
    throw new Error(`the API in memory does not implement ${api.unimplemented[0]}`);
  const sizes = new Map([['stored_kib', countStoredBytes(api) / 1_024]]);
  for (const [name, program] of Object.entries({ controller, agent })) {
    const { bytes, codeBytes } = await program.heap();
    sizes.set(`${name}_heap_mib`, bytes / MIB);
    sizes.set(`${name}_data_mib`, (bytes - codeBytes) / MIB);
    sizes.set(`${name}_peak_mib`, await peakMib(program.pid));
  }
  return sizes;
}

/** The JSON of all objects of the product, without violation records. */
function countStoredBytes(api: MemoryApi): number {
  const resources = [CLUSTER_WORKLOAD_POLICIES, WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS, REPORTS];
  const objects = resources.flatMap((resource) => api.list(collectionPath(resource)));
  return Buffer.byteLength(
    JSON.stringify(objects, (name, value: unknown) => (RECORD_FIELDS.has(name) ? undefined : value)),
  );
}

/** Throws if forgetting a node has lost one of its reports, or has counted one twice. */
function checkCounts({ api, history }: Scene): void {
  const { namespace, name } = DAEMON_SET;
  const policy = api.get(objectPath({ resource: WORKLOAD_POLICIES, namespace, name: POLICY_COPY_NAME }));
  const proposal = api.get(
    objectPath({ resource: WORKLOAD_POLICY_PROPOSALS, namespace, name: `ds-${name}` }),
  );
  const { violationCount } = (policy?.['status'] ?? {}) as { readonly violationCount?: number };
  const { observations = [{ count: 0 }] } = (proposal?.['status'] ?? {}) as {
    readonly observations?: readonly { readonly count: number }[];
  };
  const counts = [violationCount, ...observations.map(({ count }) => count)];
  if (counts.some((count) => count !== history.played.nodes))
    throw new Error(
      `${history.played.nodes} pods of the DaemonSet have reported once, and the counts are ${counts.join(', ')}`,
    );
}

/** Removes what the product has stored of the past, except for the violation records. */
function keepOnlyRecords(api: MemoryApi): void {
  for (const resource of [WORKLOAD_POLICY_PROPOSALS, REPORTS])
    for (const object of api.list(collectionPath(resource))) remove(api, resource, object);
  for (const policy of api.list(collectionPath(WORKLOAD_POLICIES))) {
    const { namespace, name } = policy.metadata;
    const status = { ...(policy['status'] as object), mergedFrom: [], mergedFromPacked: undefined };
    api.put(objectPath({ resource: WORKLOAD_POLICIES, namespace, name }), { ...policy, status });
  }
}
