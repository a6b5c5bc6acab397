// Kubernetes' part in running workloads: their controllers, the garbage collector and the scheduler. New pods pass the
// webhooks. The old pods of a Deployment end when all new ones are ready. Those of a StatefulSet or a DaemonSet end
// first, and all at once. A CronJob runs only when a test triggers it.

import { hash } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, NODES, PODS } from '@runtime-enforcer/kube/resource-path';
import type { MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { type ClusterParts, createLogger, toTimestamp } from './cluster-parts.ts';
import { removeExpiredJobs, syncCronJobs } from './job-controllers.ts';
import { type ObjectLoop, startObjectLoop } from './object-loop.ts';
import {
  CLAIMS,
  hasFinished,
  isDeleting,
  isReady,
  listPods,
  MESH_LABEL,
  MESH_SIDECAR,
  ownerUidOf,
  pathOf,
  type PodObject,
  type PodSpec,
  REPLICA_SETS,
  toOwnerReference,
  WORKLOAD_RESOURCES,
  type DeploymentObject,
} from './workload-objects.ts';

export const KUBERNETES_USER = 'system:kube-controller-manager';
const HASH_LABEL = 'pod-template-hash';
const REVISION_LABEL = 'controller-revision-hash';
/** Kubernetes makes generated names of these characters. */
const NAME_CHARACTERS = 'bcdfghjklmnpqrstvwxz2456789';

/** The other kinds have the fields of a Deployment that their controllers read. */
type Owner = DeploymentObject & { readonly spec: { readonly volumeClaimTemplates?: readonly KubeObject[] } };

/** What a controller adds to the template. */
interface PodAdditions {
  readonly name?: string;
  readonly labels?: Readonly<Record<string, string>>;
  readonly spec?: Partial<PodSpec>;
}

export function startWorkloadControllers({ api, log }: ClusterParts): ObjectLoop {
  const client = api.connect({ username: KUBERNETES_USER });
  const controllers = new WorkloadControllers(api, client);
  return startObjectLoop({
    client,
    resources: [...Object.values(WORKLOAD_RESOURCES), NODES],
    log: createLogger(log, 'kube-controller-manager'),
    delayMs: 1,
    reconcile: () => controllers.reconcile(),
  });
}

/** Marks a pod as deleted. Its kubelet removes it, unless the node is lost. */
export function terminatePod(api: MemoryApi, pod: PodObject): void {
  const path = pathOf(PODS, pod);
  const metadata = { ...pod.metadata, deletionTimestamp: toTimestamp(Date.now()) };
  if (pod.spec.nodeName === undefined) api.remove(path);
  else if (!isDeleting(pod)) api.put(path, { ...pod, metadata });
}

class WorkloadControllers {
  readonly #api: MemoryApi;
  readonly #client: ApiClient;
  /** The uids of all owners that have existed. A test may give a pod an owner that never has. */
  readonly #seenOwners = new Set<string | undefined>();
  /** By the uid of the owner, at the start of a reconcile. */
  #pods = new Map<string | undefined, PodObject[]>();
  #replicaSets = new Map<string | undefined, KubeObject[]>();

  constructor(api: MemoryApi, client: ApiClient) {
    this.#api = api;
    this.#client = client;
  }

  /** Returns the milliseconds until the next Job expires. */
  async reconcile(): Promise<number | undefined> {
    syncCronJobs(this.#api);
    const expiryMs = removeExpiredJobs(this.#api);
    this.#collectGarbage();
    this.#pods = Map.groupBy(listPods(this.#api), ownerUidOf);
    this.#replicaSets = Map.groupBy(this.#api.list(collectionPath(REPLICA_SETS)), ownerUidOf);
    const results = await Promise.allSettled([
      ...this.#list('Deployment').map((each) => this.#syncDeployment(each)),
      ...this.#list('StatefulSet').map((each) => this.#syncStatefulSet(each)),
      ...this.#list('DaemonSet').map((each) => this.#syncDaemonSet(each)),
      ...this.#list('Job').map((each) => this.#syncJob(each)),
    ]);
    schedule(this.#api);
    for (const result of results) if (result.status === 'rejected') throw result.reason;
    return expiryMs;
  }

  /** An object that a test has written without a selector gets no pods. A Job needs none. */
  #list(kind: keyof typeof WORKLOAD_RESOURCES): Owner[] {
    const objects = this.#api.list(collectionPath(WORKLOAD_RESOURCES[kind])) as readonly Owner[];
    return objects.filter(({ spec }) => kind === 'Job' || 'selector' in spec);
  }

  #podsOf({ metadata }: KubeObject): PodObject[] {
    return this.#pods.get(metadata.uid) ?? [];
  }

  async #syncDeployment(deployment: Owner): Promise<void> {
    const wanted = deployment.spec.replicas;
    const replicaSet = ensureReplicaSet(this.#api, deployment);
    const replicaSets = this.#replicaSets.get(deployment.metadata.uid) ?? [];
    const pods = replicaSets.flatMap((each) => this.#podsOf(each)).filter((pod) => !isDeleting(pod));
    const current = pods.filter((pod) => ownerUidOf(pod) === replicaSet.metadata.uid);
    const isRolledOut = current.filter(isReady).length >= wanted;
    for (const pod of pods)
      if (current.includes(pod) ? current.indexOf(pod) >= wanted : isRolledOut) terminatePod(this.#api, pod);
    this.#setStatus('Deployment', deployment, toReplicaStatus(deployment, pods, current));
    for (let count = current.length; count < wanted; count++) await this.#createPod(replicaSet, {});
  }

  async #syncStatefulSet(set: Owner): Promise<void> {
    const revision = `${set.metadata.name}-${revisionOf(set)}`;
    const names = Array.from({ length: set.spec.replicas }, (_, index) => `${set.metadata.name}-${index}`);
    const pods = this.#podsOf(set);
    const current = pods.filter((pod) => hasRevision(pod, revision) && names.includes(pod.metadata.name));
    for (const pod of pods) if (!current.includes(pod)) terminatePod(this.#api, pod);
    this.#setStatus('StatefulSet', set, toReplicaStatus(set, pods, current));
    for (const name of names) {
      if (pods.some(({ metadata }) => metadata.name === name)) continue;
      const labels = { [REVISION_LABEL]: revision, 'statefulset.kubernetes.io/pod-name': name };
      const volumes = [...ensureClaims(this.#api, set, name), ...(set.spec.template.spec.volumes ?? [])];
      await this.#createPod(set, { name, labels, spec: { volumes } });
    }
  }

  async #syncDaemonSet(set: Owner): Promise<void> {
    const revision = revisionOf(set);
    const nodes = this.#api
      .list(collectionPath(NODES))
      .filter((node) => fitsNode(set.spec.template.spec, node));
    const pods = this.#podsOf(set);
    const current = pods.filter((pod) => hasRevision(pod, revision));
    for (const pod of pods) if (!current.includes(pod)) terminatePod(this.#api, pod);
    const ready = pods.filter(isReady).length;
    this.#setStatus('DaemonSet', set, {
      observedGeneration: set.metadata['generation'],
      desiredNumberScheduled: nodes.length,
      currentNumberScheduled: pods.length,
      updatedNumberScheduled: current.length,
      numberReady: ready,
      numberAvailable: ready,
    });
    for (const nodeName of nodes.map(({ metadata }) => metadata.name)) {
      if (pods.some(({ spec }) => spec.nodeName === nodeName)) continue;
      await this.#createPod(set, { labels: { [REVISION_LABEL]: revision }, spec: { nodeName } });
    }
  }

  /** A Job has one pod, and does not retry. */
  async #syncJob(job: Owner): Promise<void> {
    const { conditions = [] } = (job['status'] ?? {}) as { readonly conditions?: readonly unknown[] };
    if (conditions.length > 0) return;
    const { name } = job.metadata;
    const [pod] = this.#podsOf(job);
    if (pod === undefined)
      await this.#createPod(job, { labels: { 'job-name': name, 'batch.kubernetes.io/job-name': name } });
    else this.#setStatus('Job', job, toJobStatus(pod));
  }

  async #createPod(owner: Owner, { name, labels, spec }: PodAdditions): Promise<void> {
    const { template } = owner.spec;
    const metadata = {
      ...template.metadata,
      name,
      generateName: `${owner.metadata.name}-`,
      labels: { ...template.metadata.labels, ...labels },
      ownerReferences: [toOwnerReference(owner)],
    };
    const containers = [...template.spec.containers];
    if (metadata.labels[MESH_LABEL] === 'true') containers.push(MESH_SIDECAR);
    const body = { apiVersion: 'v1', kind: 'Pod', metadata, spec: { ...template.spec, containers, ...spec } };
    await this.#client.request({
      method: 'POST',
      path: collectionPath(PODS, owner.metadata.namespace),
      body,
    });
  }

  #setStatus(kind: keyof typeof WORKLOAD_RESOURCES, owner: Owner, status: object): void {
    if (!isDeepStrictEqual(owner['status'], status))
      this.#api.put(pathOf(WORKLOAD_RESOURCES[kind], owner), { ...owner, status });
  }

  #collectGarbage(): void {
    const { Deployment, StatefulSet, DaemonSet, CronJob, Job } = WORKLOAD_RESOURCES;
    const present = new Set<string | undefined>();
    const isOrphan = (object: KubeObject): boolean =>
      this.#seenOwners.has(ownerUidOf(object)) && !present.has(ownerUidOf(object));
    // Owners come before what they own.
    for (const resource of [Deployment, StatefulSet, DaemonSet, CronJob, Job, REPLICA_SETS]) {
      for (const object of this.#api.list(collectionPath(resource))) {
        this.#seenOwners.add(object.metadata.uid);
        if (isOrphan(object)) this.#api.remove(pathOf(resource, object));
        else present.add(object.metadata.uid);
      }
    }
    for (const pod of listPods(this.#api).filter(isOrphan)) terminatePod(this.#api, pod);
  }
}

function revisionOf({ spec }: Owner): string {
  const digest = hash('sha256', JSON.stringify(spec.template), 'buffer').subarray(0, 10);
  return Array.from(digest, (byte) => NAME_CHARACTERS[byte % NAME_CHARACTERS.length]).join('');
}

function hasRevision({ metadata }: PodObject, revision: string): boolean {
  return metadata.labels?.[REVISION_LABEL] === revision;
}

function toReplicaStatus(owner: Owner, pods: readonly PodObject[], current: readonly PodObject[]): object {
  const available = pods.filter(isReady).length;
  return {
    observedGeneration: owner.metadata['generation'],
    replicas: pods.length,
    updatedReplicas: current.length,
    readyReplicas: available,
    availableReplicas: available,
  };
}

function toJobStatus(pod: PodObject): object {
  const startTime = pod.metadata['creationTimestamp'];
  if (!hasFinished(pod)) return { startTime, active: 1 };
  const now = toTimestamp(Date.now());
  const condition = { status: 'True', lastTransitionTime: now };
  if (pod.status?.phase === 'Failed')
    return { startTime, failed: 1, conditions: [{ type: 'Failed', ...condition }] };
  return { startTime, succeeded: 1, completionTime: now, conditions: [{ type: 'Complete', ...condition }] };
}

function ensureReplicaSet(api: MemoryApi, deployment: Owner): Owner {
  const { template, replicas } = deployment.spec;
  const suffix = revisionOf(deployment);
  const labels = { ...template.metadata.labels, [HASH_LABEL]: suffix };
  const replicaSet = {
    apiVersion: 'apps/v1',
    kind: 'ReplicaSet',
    metadata: {
      namespace: deployment.metadata.namespace ?? '',
      name: `${deployment.metadata.name}-${suffix}`,
      labels,
      ownerReferences: [toOwnerReference(deployment)],
    },
    spec: {
      replicas,
      selector: { matchLabels: labels },
      template: { ...template, metadata: { ...template.metadata, labels } },
    },
  };
  const path = pathOf(REPLICA_SETS, replicaSet);
  return (api.get(path) ?? api.put(path, replicaSet)) as Owner;
}

/** Returns the volumes of the claims. A claim outlives its pod. */
function ensureClaims(api: MemoryApi, set: Owner, podName: string): object[] {
  return (set.spec.volumeClaimTemplates ?? []).map((template) => {
    const { name } = template.metadata;
    const metadata = { namespace: set.metadata.namespace ?? '', name: `${name}-${podName}` };
    const claim = { ...template, apiVersion: 'v1', kind: 'PersistentVolumeClaim', metadata };
    if (api.get(pathOf(CLAIMS, claim)) === undefined) api.put(pathOf(CLAIMS, claim), claim);
    return { name, persistentVolumeClaim: { claimName: metadata.name } };
  });
}

function fitsNode({ nodeName, nodeSelector = {} }: PodSpec, { metadata }: KubeObject): boolean {
  if (nodeName !== undefined) return nodeName === metadata.name;
  return Object.entries(nodeSelector).every(([key, value]) => metadata.labels?.[key] === value);
}

/** Each pod goes to the ready node that fits it and has the fewest. Without one, the pod stays pending. */
function schedule(api: MemoryApi): void {
  const nodes = api.list(collectionPath(NODES)).filter(isReady);
  const countOn = ({ metadata }: KubeObject): number =>
    listPods(api).filter((pod) => pod.spec.nodeName === metadata.name && ownerUidOf(pod) !== undefined)
      .length;
  for (const pod of listPods(api).filter(({ spec }) => spec.nodeName === undefined)) {
    const [node] = nodes
      .filter((each) => fitsNode(pod.spec, each))
      .sort((one, other) => countOn(one) - countOn(other));
    const path = pathOf(PODS, pod);
    if (node !== undefined) api.put(path, { ...pod, spec: { ...pod.spec, nodeName: node.metadata.name } });
    else if (pod.status?.conditions === undefined) {
      const conditions = [{ type: 'PodScheduled', status: 'False', reason: 'Unschedulable' }];
      api.put(path, { ...pod, status: { phase: 'Pending', conditions } });
    }
  }
}
