// Plays one day after another into the API in memory and the nodes. The cluster has the same size at the end of each day.
import { setTimeout as sleep } from 'node:timers/promises';
import { POLICY_COPY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import {
  CLUSTER_WORKLOAD_POLICIES,
  WORKLOAD_POLICIES,
  WORKLOAD_POLICY_PROPOSALS,
} from '@runtime-enforcer/api/resources/api-paths';
import { builtInType } from '@runtime-enforcer/api/resources/workload-type';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import {
  collectionPath,
  EVENTS,
  NAMESPACES,
  NODES,
  objectPath,
  PODS,
  type Resource,
} from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { agentAddress, type SimulatedAgent } from '../../harness/controller/simulated-agents.ts';
import { STARTED_PATHS } from '../../harness/host-agent/record-replay.ts';
import { putProductPod } from '../../harness/memory-cluster/cluster-parts.ts';
import { REAL_NODE, type RealNode } from './real-node.ts';
import { SpotNode } from './spot-node.ts';
import { putOwner, putPod, remove, type RunningPod } from './workloads.ts';

export const REPORTS: Resource = { group: 'openreports.io', version: 'v1alpha1', plural: 'reports' };
/** Its pods run on every spot node. Each is observed once, and violates its policy once. */
export const DAEMON_SET = { kind: 'DaemonSet', namespace: 'logging', name: 'log-shipper' } as const;

const EACH_DAY = { jobs: 500_000 / 365, nodes: 10_000 / 365, previews: 3 };
const SPOT_NODES = 100;
/** The others leave within two days, and would first have to wait for the acknowledgement of new reports. */
const SCHEDULABLE_NODES = 40;
const TEAMS = 10;
const REPLICAS = 10;
const CRON_JOBS = 10;
/** One of them runs on the real node. */
const JOBS_AT_ONCE = 100;
const DEPLOYMENTS = builtInType('Deployment');
const REPLICA_SETS = builtInType('ReplicaSet');
const JOBS = builtInType('Job');
/** What Kubernetes deletes with a namespace. */
const NAMESPACED = [DEPLOYMENTS, REPLICA_SETS, JOBS, WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS, REPORTS];
const WAIT = { pollMs: 2, limitMs: 120_000 };

interface HistoryParts {
  readonly api: MemoryApi;
  readonly realNode: RealNode;
  /** Returns a started agent at `agentAddress(index)`. The real node has the index 0. */
  readonly startAgent: (index: number, nodeName: string) => Promise<SimulatedAgent>;
  readonly now: () => Date;
}

export class History {
  readonly played = { days: 0, jobs: 0, nodes: 0 };

  readonly #parts: HistoryParts;
  readonly #api: MemoryApi;
  /** By name, oldest first. */
  readonly #nodes = new Map<string, SpotNode>();
  readonly #pods = new Set<RunningPod>();
  readonly #daemonSet: KubeObject;
  readonly #deployments: KubeObject[] = [];
  readonly #cronJobs: KubeObject[] = [];
  /** The paths of the Jobs that the controller has yet to read. */
  readonly #unreadJobs = new Set<string>();
  #previews: string[] = [];
  #podsSoFar = 0;

  constructor(parts: HistoryParts) {
    const { api } = parts;
    this.#parts = parts;
    this.#api = api;
    api.intercept = (moment, { path, as }) => {
      if (moment === 'after' && as === 'PartialObjectMetadata') this.#unreadJobs.delete(path);
    };
    for (const name of [PRODUCT, DAEMON_SET.namespace, 'batch']) this.#putNamespace(name);
    api.put(objectPath({ resource: CLUSTER_WORKLOAD_POLICIES, name: 'all' }), {
      spec: { mode: 'monitor', executables: { allowed: STARTED_PATHS.slice(1) } },
    });
    this.#putNode(0, REAL_NODE);
    this.#daemonSet = putOwner(api, DAEMON_SET);
    for (let index = 0; index < TEAMS; index++) this.#deployments.push(this.#putTeam(`team-${index}`));
    for (let index = 0; index < CRON_JOBS; index++)
      this.#cronJobs.push(putOwner(api, { kind: 'CronJob', namespace: 'batch', name: `report-${index}` }));
  }

  async playDay(): Promise<void> {
    const days = ++this.played.days;
    const previews = await this.#replacePreviews();
    await this.#replaceNodes(SPOT_NODES + Math.round(days * EACH_DAY.nodes));
    for (const [index, deployment] of previews.entries()) {
      this.#rollOut(deployment, { replicas: 2, usesRealNode: index === 0 });
      const { namespace = '' } = deployment.metadata;
      const job = putOwner(this.#api, { kind: 'Job', namespace, name: 'migrate' });
      this.#observe(this.#startPod(job, job, this.#nextNode()));
    }
    for (const [index, deployment] of this.#deployments.entries())
      this.#rollOut(deployment, { replicas: REPLICAS, usesRealNode: index === days % TEAMS });
    await this.#runJobs(Math.round(days * EACH_DAY.jobs));
  }

  /** What an API server does within an hour. */
  passTime(): void {
    const api = this.#api;
    for (const event of api.list(collectionPath(EVENTS))) remove(api, EVENTS, event);
    api.sendBookmarks();
    api.endWatches();
    api.requests.length = 0;
  }

  /** Lets the spot nodes report their pods again, as new agents would. */
  observeRunningPods(): void {
    const now = this.#parts.now().toISOString();
    for (const pod of this.#pods) this.#nodes.get(pod.nodeName)?.observe(pod, now);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#nodes.values().map(({ agent }) => agent.stop()));
  }

  /** Returns the Deployments of the new namespaces. */
  async #replacePreviews(): Promise<KubeObject[]> {
    const api = this.#api;
    this.#endPods(({ object }) => this.#previews.includes(object.metadata.namespace ?? ''));
    for (const name of this.#previews) api.remove(objectPath({ resource: NAMESPACES, name }));
    this.#previews = Array.from(
      { length: EACH_DAY.previews },
      (_, index) => `preview-${this.played.days}-${index}`,
    );
    const deployments = this.#previews.map((name) => this.#putTeam(name));
    const pathOf = (namespace: string) =>
      objectPath({ resource: WORKLOAD_POLICIES, namespace, name: POLICY_COPY_NAME });
    await until('the previews have their policies', () =>
      this.#previews.every((name) => api.get(pathOf(name)) !== undefined),
    );
    this.#collectGarbage();
    return deployments;
  }

  #collectGarbage(): void {
    const api = this.#api;
    const namespaces = new Set(api.list(collectionPath(NAMESPACES)).map(({ metadata }) => metadata.name));
    for (const resource of NAMESPACED) {
      for (const object of api.list(collectionPath(resource)))
        if (!namespaces.has(object.metadata.namespace ?? '')) remove(api, resource, object);
    }
  }

  async #replaceNodes(total: number): Promise<void> {
    const api = this.#api;
    const policies = api.list(collectionPath(WORKLOAD_POLICIES));
    while (this.played.nodes < total) {
      const [oldest] = this.#nodes.values();
      if (oldest !== undefined && this.#nodes.size >= SPOT_NODES) await this.#removeNode(oldest);
      const index = ++this.played.nodes;
      const name = `ip-10-0-${index >> 8}-${index & 255}.eu-west-1.compute.internal`;
      const node = new SpotNode(api, await this.#parts.startAgent(index, name));
      this.#nodes.set(name, node);
      node.confirm(policies);
      this.#putNode(index, name);
      const pod = this.#startPod(this.#daemonSet, this.#daemonSet, name);
      this.#observe(pod);
      node.violate(pod, this.#parts.now().toISOString());
    }
    for (const node of this.#nodes.values()) node.confirm(policies);
  }

  async #removeNode(node: SpotNode): Promise<void> {
    const { nodeName } = node.agent;
    await until(`the reports of ${nodeName} are stored`, () => node.isAcknowledged());
    this.#nodes.delete(nodeName);
    this.#endPods((pod) => pod.nodeName === nodeName);
    this.#api.remove(
      objectPath({ resource: PODS, namespace: PRODUCT, name: `${PRODUCT}-agent-${nodeName}` }),
    );
    this.#api.remove(objectPath({ resource: NODES, name: nodeName }));
    await node.agent.stop();
  }

  #rollOut(
    deployment: KubeObject,
    { replicas, usesRealNode }: { replicas: number; usesRealNode: boolean },
  ): void {
    const api = this.#api;
    const { namespace = '', name } = deployment.metadata;
    this.#endPods(({ workload }) => workload === deployment);
    for (const previous of api.list(collectionPath(REPLICA_SETS, namespace)))
      remove(api, REPLICA_SETS, previous);
    const revision = `${name}-${toSuffix(this.played.days)}bcdfg`;
    const replicaSet = putOwner(api, { kind: 'ReplicaSet', namespace, name: revision, owner: deployment });
    for (let replica = 0; replica < replicas; replica++) {
      const nodeName = replica === 0 && usesRealNode ? REAL_NODE : this.#nextNode();
      this.#observe(this.#startPod(deployment, replicaSet, nodeName));
    }
  }

  /** Spot nodes report the execs of the day's first Jobs. Further reports would only repeat them. */
  async #runJobs(total: number): Promise<void> {
    const api = this.#api;
    const first = this.played.jobs;
    while (this.played.jobs < total) {
      this.#endPods(({ workload }) => workload.kind === 'CronJob');
      for (const job of api.list(collectionPath(JOBS, 'batch'))) remove(api, JOBS, job);
      // The last batch is a whole one, so that each day ends with as many pods.
      const size = (total - this.played.jobs) % JOBS_AT_ONCE || JOBS_AT_ONCE;
      for (let place = 0; place < size; place++) {
        const number = this.played.jobs++;
        const cronJob = this.#cronJobs[number % CRON_JOBS];
        if (cronJob === undefined) throw new Error('a CronJob is missing');
        const name = `${cronJob.metadata.name}-${29_500_000 + number}`;
        const job = putOwner(api, { kind: 'Job', namespace: 'batch', name, owner: cronJob });
        this.#unreadJobs.add(objectPath({ resource: JOBS, namespace: 'batch', name }));
        const pod = this.#startPod(cronJob, job, place === 0 ? REAL_NODE : this.#nextNode());
        if (number - first < JOBS_AT_ONCE) this.#observe(pod);
      }
      await until('the controller has read the Jobs', () => this.#unreadJobs.size === 0);
      await this.#parts.realNode.settled();
    }
  }

  #startPod(workload: KubeObject, owner: KubeObject, nodeName: string): RunningPod {
    const image = `registry.example/${workload.metadata.name}:${this.played.days}`;
    const pod = putPod(this.#api, { workload, owner, nodeName, image, suffix: toSuffix(this.#podsSoFar++) });
    this.#pods.add(pod);
    if (nodeName === REAL_NODE) this.#parts.realNode.start(pod);
    return pod;
  }

  #endPods(isEnding: (pod: RunningPod) => boolean): void {
    for (const pod of this.#pods) {
      if (!isEnding(pod)) continue;
      this.#pods.delete(pod);
      if (pod.nodeName === REAL_NODE) this.#parts.realNode.end(pod);
      remove(this.#api, PODS, pod.object);
    }
  }

  #observe(pod: RunningPod): void {
    this.#nodes.get(pod.nodeName)?.observe(pod, this.#parts.now().toISOString());
  }

  #nextNode(): string {
    return [...this.#nodes.keys()].at(-1 - (this.#podsSoFar % SCHEDULABLE_NODES)) ?? REAL_NODE;
  }

  #putNode(index: number, name: string): void {
    this.#api.put(objectPath({ resource: NODES, name }), {
      metadata: { labels: { 'kubernetes.io/os': 'linux' } },
    });
    putProductPod(this.#api, {
      component: 'agent',
      nodeName: name,
      podIP: agentAddress(index),
      isReady: true,
    });
  }

  #putNamespace(name: string): void {
    const metadata = { labels: { 'kubernetes.io/metadata.name': name } };
    this.#api.put(objectPath({ resource: NAMESPACES, name }), { metadata, status: { phase: 'Active' } });
  }

  /** Returns the Deployment of the new namespace. */
  #putTeam(namespace: string): KubeObject {
    this.#putNamespace(namespace);
    return putOwner(this.#api, { kind: 'Deployment', namespace, name: 'web' });
  }
}

/** Five of the characters that Kubernetes uses in generated names. */
function toSuffix(number: number): string {
  const alphabet = 'bcdfghjklmnpqrstvwxz2456789';
  const digits = number.toString(alphabet.length).padStart(5, '0');
  return Array.from(digits, (digit) => alphabet[Number.parseInt(digit, alphabet.length)]).join('');
}

/** Polls more often than `eventually`, because a year has thousands of these waits. */
async function until(what: string, condition: () => boolean): Promise<void> {
  const endMs = performance.now() + WAIT.limitMs;
  while (!condition()) {
    if (performance.now() > endMs) throw new Error(`timeout while waiting until ${what}`);
    await sleep(WAIT.pollMs);
  }
}
