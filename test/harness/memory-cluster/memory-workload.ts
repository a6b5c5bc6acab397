// What a test holds of a workload and of its pods.

import type { ExecAttempt } from '@runtime-enforcer/api/policy/matcher';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { terminatePod } from './workload-controllers.ts';
import { toReadyCondition, toTimestamp } from './cluster-parts.ts';
import { type ExecFacts, toExecAttempt } from './exec-attempt.ts';
import { SCHEDULED_ANNOTATION } from './job-controllers.ts';
import type { KernelDecision, Verdict } from './memory-kernel.ts';
import type { MemoryNode } from './memory-node.ts';
import type { RunningContainer } from './memory-runtime.ts';
import {
  type DeploymentObject,
  isDeleting,
  listPods,
  ownerUidOf,
  pathOf,
  type PodObject,
  REPLICA_SETS,
  SERVER,
  toOwnerReference,
  WORKLOAD_RESOURCES,
  type WorkloadKind,
} from './workload-objects.ts';

/** By default, the first program of the pod's first container starts an unchanged file of the image. */
export interface Exec extends ExecFacts {
  readonly container?: string;
  /** Whether a child of the container's first process makes the exec, and not that process itself. */
  readonly isForked?: boolean;
}

interface Surroundings {
  readonly api: MemoryApi;
  readonly nodes: readonly MemoryNode[];
  readonly request: ApiClient['request'];
  readonly briefly: (condition: () => boolean) => Promise<void>;
}

export class MemoryPod {
  /** As it was when the test got the pod. */
  readonly object: PodObject;
  readonly #cluster: Surroundings;

  constructor(cluster: Surroundings, object: PodObject) {
    this.#cluster = cluster;
    this.object = object;
  }

  get name(): string {
    return this.object.metadata.name;
  }

  /** @throws if the pod is not scheduled */
  get node(): MemoryNode {
    const node = this.#findNode();
    if (node === undefined) throw new Error(`pod ${this.name} is on no node`);
    return node;
  }

  /** Whether all of its containers run, apart from debug containers. */
  get isRunning(): boolean {
    const { metadata, spec } = this.object;
    const running = this.#findNode()?.runtime.containersOf(metadata.uid);
    return (
      running !== undefined &&
      spec.containers.every(({ name }) => running.some(({ container }) => container.name === name))
    );
  }

  /** Starts a program. The maps of the node decide, and its agent gets the record. */
  exec(path: string, exec: Exec = {}): Verdict {
    return this.node.kernel.exec(...this.#prepare(path, exec));
  }

  /** What the maps would decide now. It leaves no trace. */
  decide(path: string, exec: Exec = {}): KernelDecision {
    return this.node.kernel.decide(...this.#prepare(path, exec));
  }

  /** Ends a container, by default the first. The kubelet starts it again. */
  async restartContainer(name = this.object.spec.containers[0]?.name ?? ''): Promise<void> {
    await this.node.restartContainer(this.object.metadata.uid, name);
  }

  /** Adds a container as `kubectl debug` does, but without admission. The container runs until the pod ends. */
  async debug(name = 'debugger-x7k2p'): Promise<void> {
    const pod = this.#current();
    if (pod === undefined) throw new Error(`pod ${this.name} is deleted`);
    const added = { name, image: 'busybox:stable', command: ['/bin/sh'] };
    const ephemeralContainers = [...(pod.spec.ephemeralContainers ?? []), added];
    this.#cluster.api.put(pathOf(PODS, pod), { ...pod, spec: { ...pod.spec, ephemeralContainers } });
    await this.#cluster.briefly(
      () => this.#current()?.status?.ephemeralContainerStatuses?.length === ephemeralContainers.length,
    );
  }

  /** Ends the containers of a Job's pod or of a bare pod. The object stays. */
  async finish(phase: 'Succeeded' | 'Failed' = 'Succeeded'): Promise<void> {
    const pod = this.#current();
    if (pod === undefined) throw new Error(`pod ${this.name} is deleted`);
    const terminated = { exitCode: phase === 'Succeeded' ? 0 : 1, finishedAt: toTimestamp(Date.now()) };
    const containerStatuses = pod.spec.containers.map(({ name, image }) => ({
      name,
      image,
      ready: false,
      state: { terminated },
    }));
    const status = { ...pod.status, phase, conditions: [toReadyCondition('False')], containerStatuses };
    this.#cluster.api.put(pathOf(PODS, pod), { ...pod, status });
    await this.#cluster.briefly(() => !this.isRunning);
  }

  /** Its workload replaces it. */
  delete(): void {
    const current = this.#current();
    if (current !== undefined) terminatePod(this.#cluster.api, current);
  }

  #current(): PodObject | undefined {
    const { namespace, uid } = this.object.metadata;
    return listPods(this.#cluster.api, namespace).find(({ metadata }) => metadata.uid === uid);
  }

  #findNode(): MemoryNode | undefined {
    const nodeName = this.object.spec.nodeName ?? this.#current()?.spec.nodeName;
    return this.#cluster.nodes.find(({ name }) => name === nodeName);
  }

  #prepare(path: string, { container, isForked = false, ...facts }: Exec): [RunningContainer, ExecAttempt] {
    const { metadata, spec } = this.object;
    const wanted = spec.containers.find(({ name }) => container === undefined || name === container);
    const running = this.node.runtime
      .containersOf(metadata.uid)
      .find((each) => each.container.name === wanted?.name);
    if (running === undefined) {
      const statuses = JSON.stringify(this.#current()?.status?.containerStatuses);
      throw new Error(`container ${container ?? wanted?.name} of pod ${this.name} does not run: ${statuses}`);
    }
    const task = isForked ? { ...running, pid: running.pid + 1 } : running;
    return [task, toExecAttempt(path, { caller: wanted?.command?.[0] ?? SERVER, ...facts })];
  }
}

export class MemoryWorkload {
  readonly kind: WorkloadKind;
  readonly namespace: string;
  readonly name: string;
  readonly #cluster: Surroundings;
  readonly #path: string;
  /** A CronJob names each Job after its minute since 1970. */
  #lastMinute = 0;

  constructor(cluster: Surroundings, namespace: string, name: string, kind: WorkloadKind = 'Deployment') {
    this.#cluster = cluster;
    this.kind = kind;
    this.namespace = namespace;
    this.name = name;
    this.#path = objectPath({ resource: WORKLOAD_RESOURCES[kind], namespace, name });
  }

  /** Its present pods, with those that have finished, and without those that are being deleted. */
  get pods(): readonly MemoryPod[] {
    const { api } = this.#cluster;
    const uid = api.get(this.#path)?.metadata.uid;
    if (uid === undefined) return [];
    const between = api.list(
      collectionPath(this.kind === 'CronJob' ? WORKLOAD_RESOURCES.Job : REPLICA_SETS, this.namespace),
    );
    const owners = new Set(
      between.filter((each) => ownerUidOf(each) === uid).map(({ metadata }) => metadata.uid),
    ).add(uid);
    return listPods(api, this.namespace)
      .filter((pod) => !isDeleting(pod) && (owners.has(ownerUidOf(pod)) || pod.metadata.uid === uid))
      .map((pod) => new MemoryPod(this.#cluster, pod));
  }

  /** As `kubectl rollout restart` of a Deployment, a StatefulSet or a DaemonSet. */
  async rollOut(): Promise<void> {
    const annotations = { 'kubectl.kubernetes.io/restartedAt': new Date().toISOString() };
    await this.changeTemplate({ metadata: { annotations } });
  }

  /** Merges the fields into the pod template of a Deployment, a StatefulSet or a DaemonSet, and waits for the new pods. */
  async changeTemplate(template: object): Promise<void> {
    const previous = this.pods;
    await this.#patch({ spec: { template } });
    await this.untilStarted(previous);
  }

  /** As `kubectl scale`, or as an autoscaler. */
  async scale(replicas: number): Promise<void> {
    const surplus = this.pods.slice(replicas);
    await this.#patch({ spec: { replicas } });
    await this.untilStarted(surplus);
  }

  /**
   * Starts a Job of a CronJob. Returns its pod, which runs until `finish`.
   *
   * @param cause `manual` is `kubectl create job --from`, which leaves the CronJob's `lastScheduleTime` as it is
   */
  async trigger(cause: 'schedule' | 'manual' = 'schedule'): Promise<MemoryPod> {
    const cronJob = this.#cluster.api.get(this.#path);
    if (cronJob?.kind !== 'CronJob') throw new Error(`${this.namespace}/${this.name} is no CronJob`);
    this.#lastMinute = Math.max(this.#lastMinute + 1, Math.floor(Date.now() / 60_000));
    const name = `${this.name}-${this.#lastMinute}`;
    const { jobTemplate } = cronJob['spec'] as { readonly jobTemplate: object };
    const annotations =
      cause === 'schedule'
        ? { [SCHEDULED_ANNOTATION]: toTimestamp(Date.now()) }
        : { 'cronjob.kubernetes.io/instantiate': 'manual' };
    const metadata = { name, annotations, ownerReferences: [toOwnerReference(cronJob)] };
    const body = { ...jobTemplate, apiVersion: 'batch/v1', kind: 'Job', metadata };
    await this.#cluster.request({
      method: 'POST',
      path: collectionPath(WORKLOAD_RESOURCES.Job, this.namespace),
      body,
    });
    const job = new MemoryWorkload(this.#cluster, this.namespace, name, 'Job');
    await job.untilStarted();
    return job.pod;
  }

  /** Its pods end with it. */
  async delete(): Promise<void> {
    await this.#cluster.request({ method: 'DELETE', path: this.#path });
  }

  /** Waits until the kubelets have tried to start its pods, and `previous` have ended. It gives up after a few seconds. */
  async untilStarted(previous: readonly MemoryPod[] = []): Promise<void> {
    const { api, nodes } = this.#cluster;
    const replicas = (api.get(this.#path) as DeploymentObject | undefined)?.spec.replicas ?? 1;
    const wanted = this.kind === 'DaemonSet' ? nodes.length : replicas;
    const isTried = ({ object }: MemoryPod): boolean => object.status?.containerStatuses !== undefined;
    await this.#cluster.briefly(
      () => !previous.some(({ isRunning }) => isRunning) && this.pods.filter(isTried).length >= wanted,
    );
  }

  /** The first of `pods` that runs, or else the first. @throws if there is none */
  get pod(): MemoryPod {
    const { pods } = this;
    const pod = pods.find(({ isRunning }) => isRunning) ?? pods[0];
    if (pod === undefined) throw new Error(`${this.kind} ${this.namespace}/${this.name} has no pod`);
    return pod;
  }

  /** {@link MemoryPod.exec} in `pod`. */
  exec(path: string, exec: Exec = {}): Verdict {
    return this.pod.exec(path, exec);
  }

  async #patch(body: object): Promise<void> {
    await this.#cluster.request({
      method: 'PATCH',
      path: this.#path,
      patchType: 'application/merge-patch+json',
      body,
    });
  }
}
