// One machine of a cluster in memory: its kernel, runtime, kubelet and agent, and its network.

import { isDeepStrictEqual } from 'node:util';
import { describeError } from '@runtime-enforcer/api/base/errors';
import { PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { NODES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { AgentEndpoint } from './agent-endpoint.ts';
import { ApiConnection } from './api-connection.ts';
import {
  AGENT_USER,
  type ClusterParts,
  createLogger,
  toReadyCondition,
  toTimestamp,
} from './cluster-parts.ts';
import { KUBERNETES_USER } from './workload-controllers.ts';
import { toExecAttempt } from './exec-attempt.ts';
import { MemoryAgent } from './memory-agent.ts';
import { NODES_DIRECTORY } from './memory-files.ts';
import { MemoryKernel } from './memory-kernel.ts';
import { MemoryRuntime } from './memory-runtime.ts';
import { type ObjectLoop, startObjectLoop } from './object-loop.ts';
import {
  type ContainerSpec,
  hasFinished,
  isDeleting,
  isReady,
  listPods,
  pathOf,
  type PodObject,
  SERVER,
} from './workload-objects.ts';
import { mountOf } from '@runtime-enforcer/kubectl-plugin/model/pod-volumes';

/** The kubelet's back-off, which here grows once and no further. */
const RESTART_MS = { first: 10_000, next: 60_000 };

interface ContainerStatus {
  readonly ready: boolean;
  readonly [field: string]: unknown;
}

/** Why a container does not run. */
interface Failure {
  readonly message: string;
  readonly retryAtMs: number;
}

export class MemoryNode {
  readonly name: string;
  readonly address: string;
  readonly kernel = new MemoryKernel();
  readonly runtime: MemoryRuntime;
  readonly agent: MemoryAgent;
  readonly endpoint: AgentEndpoint;
  readonly #cluster: ClusterParts;
  readonly #connection: ApiConnection;
  readonly #kubelet: ObjectLoop;
  /** The pods that the runtime has been asked to run, by uid. Each has its failures by container. */
  readonly #pods = new Map<string, Map<string, Failure>>();

  constructor(cluster: ClusterParts, number: number, agentFlags: readonly string[]) {
    const { api, clock, files } = cluster;
    const name = `node-${number}`;
    const directory = `${NODES_DIRECTORY}/${name}`;
    this.name = name;
    this.address = `192.0.2.${number}`;
    this.#cluster = cluster;
    this.runtime = new MemoryRuntime(files, directory);
    this.endpoint = new AgentEndpoint(name, cluster.onActivity);
    const connection = new ApiConnection(api.connect({ username: AGENT_USER }), clock);
    this.#connection = connection;
    const { address, kernel, runtime, endpoint } = this;
    const host = { name, address, directory, kernel, runtime, connection, endpoint };
    this.agent = new MemoryAgent(cluster, host, agentFlags);
    this.#putNode('True');
    this.#kubelet = startObjectLoop({
      client: api.connect({ username: KUBERNETES_USER }),
      resources: [PODS],
      reconcile: () => this.#syncPods(),
      log: createLogger(cluster.log, `kubelet of ${name}`),
    });
  }

  get isLost(): boolean {
    return this.#connection.isCut;
  }

  /** Nothing reaches the node any more, and Kubernetes has noticed. Its containers and its agent keep running. */
  lose(): void {
    this.#connection.cut();
    this.endpoint.cut();
    this.#putNode('Unknown');
    for (const pod of this.#assignedPods()) this.#setReady(pod, 'False');
  }

  reconnect(): void {
    this.#connection.restore();
    this.endpoint.restore();
    this.#putNode('True');
    for (const pod of this.#assignedPods()) {
      const isAgent = pod.metadata.namespace === PRODUCT;
      if (isAgent && this.agent.isRunning) this.#setReady(pod, 'True');
    }
    this.#kubelet.wake();
  }

  /** Ends a container. The kubelet starts the next one at once. */
  async restartContainer(podUid: string | undefined, name: string): Promise<void> {
    const running = this.runtime.containersOf(podUid).find(({ container }) => container.name === name);
    if (running !== undefined) await this.#cluster.finish(this.runtime.removeContainer(running));
    this.#kubelet.wake();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#cluster.finish(this.#kubelet.stop()), this.agent.stop()]);
  }

  #assignedPods(): readonly PodObject[] {
    return listPods(this.#cluster.api).filter(({ spec }) => spec.nodeName === this.name);
  }

  /** Returns the time until the next restart of a container. */
  async #syncPods(): Promise<number | undefined> {
    if (this.isLost) return undefined;
    const pods = this.#assignedPods().filter(({ metadata }) => metadata.namespace !== PRODUCT);
    const wanted = pods.filter((pod) => !isDeleting(pod) && !hasFinished(pod));
    const wantedUids = new Set(wanted.map(({ metadata }) => metadata.uid));
    for (const uid of this.#pods.keys()) {
      if (wantedUids.has(uid)) continue;
      this.#pods.delete(uid);
      await this.runtime.removePod(uid);
    }
    for (const pod of pods.filter(isDeleting))
      if (!('finalizers' in pod.metadata)) this.#cluster.api.remove(pathOf(PODS, pod));
    for (const pod of wanted) await this.#syncPod(pod);
    const retries = [...this.#pods.values()].flatMap((failures) => [...failures.values()]);
    const nextMs = Math.min(...retries.map(({ retryAtMs }) => retryAtMs));
    return nextMs === Infinity ? undefined : Math.max(1, nextMs - performance.now());
  }

  async #syncPod(pod: PodObject): Promise<void> {
    const { uid = '' } = pod.metadata;
    const failures = this.#pods.get(uid) ?? new Map<string, Failure>();
    this.#pods.set(uid, failures);
    const statuses: ContainerStatus[] = [];
    const { containers, ephemeralContainers = [] } = pod.spec;
    for (const spec of [...containers, ...ephemeralContainers]) {
      const find = () => this.runtime.containersOf(uid).find(({ container }) => container.name === spec.name);
      const failure = failures.get(spec.name);
      if (find() === undefined && performance.now() >= (failure?.retryAtMs ?? 0)) {
        failures.delete(spec.name);
        await this.#startContainer(pod, spec).catch((error: unknown) => {
          const retryAtMs = performance.now() + RESTART_MS[failure === undefined ? 'first' : 'next'];
          failures.set(spec.name, { message: describeError(error), retryAtMs });
        });
      }
      const { name, image } = spec;
      const id = find()?.container.id;
      const waiting = { reason: 'RunContainerError', message: failures.get(name)?.message ?? '' };
      statuses.push(
        id === undefined
          ? { name, image, ready: false, state: { waiting } }
          : { name, image, ready: true, state: { running: {} }, containerID: `containerd://${id}` },
      );
    }
    this.#reportStatus(pod, statuses.slice(0, containers.length), statuses.slice(containers.length));
  }

  async #startContainer(pod: PodObject, spec: ContainerSpec): Promise<void> {
    const running = await this.runtime.startContainer(pod, spec);
    const command = spec.command ?? [SERVER];
    const [path = SERVER] = command;
    const mount = mountOf(pod.spec, spec.name, path);
    // Init containers do not run here, so it is not known what they would have left on a volume.
    const isOnVolume = mount !== undefined && !('initContainers' in pod.spec);
    const file = isOnVolume ? ({ fileState: 'Volume', readOnlyVolume: mount.isReadOnly } as const) : {};
    if (
      this.kernel.exec(running, toExecAttempt(path, { ...file, command, caller: FIRST_PROGRAM })) !== 'denied'
    )
      return;
    await this.runtime.removeContainer(running);
    throw new Error(`exec ${path}: operation not permitted`);
  }

  #reportStatus(
    started: PodObject,
    containerStatuses: readonly ContainerStatus[],
    ephemeralContainerStatuses: readonly ContainerStatus[],
  ): void {
    const path = pathOf(PODS, started);
    const pod = this.#cluster.api.get(path) as PodObject | undefined;
    if (pod === undefined || pod.metadata.uid !== started.metadata.uid || hasFinished(pod) || this.isLost)
      return;
    const isRunning = containerStatuses.every(({ ready }) => ready);
    const becomesReady = isRunning && pod.spec.readinessGates === undefined;
    const isUnchanged =
      isDeepStrictEqual(pod.status?.containerStatuses, containerStatuses) &&
      isDeepStrictEqual(pod.status?.ephemeralContainerStatuses ?? [], ephemeralContainerStatuses);
    if (isReady(pod) === becomesReady && isUnchanged) return;
    const status = {
      startTime: toTimestamp(Date.now()),
      ...pod.status,
      phase: isRunning ? 'Running' : 'Pending',
      conditions: [toReadyCondition(becomesReady ? 'True' : 'False')],
      containerStatuses,
      ...(ephemeralContainerStatuses.length > 0 && { ephemeralContainerStatuses }),
    };
    this.#cluster.api.put(path, { ...pod, status });
  }

  #setReady(pod: PodObject, ready: 'True' | 'False'): void {
    const status = { ...pod.status, conditions: [toReadyCondition(ready)] };
    this.#cluster.api.put(pathOf(PODS, pod), { ...pod, status });
  }

  #putNode(ready: 'True' | 'Unknown'): void {
    const { api } = this.#cluster;
    const path = objectPath({ resource: NODES, name: this.name });
    const labels = { 'kubernetes.io/hostname': this.name, 'kubernetes.io/os': 'linux' };
    const nodeInfo = {
      containerRuntimeVersion: 'containerd://2.2.0',
      kernelVersion: '6.12.0',
      operatingSystem: 'linux',
    };
    const unreachable = ['NoSchedule', 'NoExecute'].map((effect) => ({
      key: 'node.kubernetes.io/unreachable',
      effect,
    }));
    api.put(path, {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: api.get(path)?.metadata ?? { labels },
      spec: ready === 'True' ? {} : { taints: unreachable },
      status: { nodeInfo, conditions: [toReadyCondition(ready)] },
    });
  }
}
