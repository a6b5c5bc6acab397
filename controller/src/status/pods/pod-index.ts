// A cache of the pods of the cluster, with only what statuses need: the node, policy, workload and images of each.
// Deleted pods and their owners are remembered until their last reports have arrived.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import { MODE_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  findOwnerToRead,
  toOwnedPod,
  workloadOfPod,
  type OwnedPod,
} from '@runtime-enforcer/api/resources/pod-workload';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import {
  imagesOf,
  type PodContainers,
  type PodWithContainers,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { RecentNodes } from '@runtime-enforcer/api/status/violations/violation-cursors';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector, type Reflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { PODS } from '@runtime-enforcer/kube/resource-path';
import { DeletedPods, LATE_REPORT_MS, type OutstandingReports } from './deleted-pods.ts';
import { PodOwners, type WantedOwner } from './pod-owners.ts';

/** Distinct traits that new pods can share. */
const MAX_SHARED_TRAITS = 4_096;

/** A node that has had no pod for this long, not even an agent's, has left the cluster with its violation log. */
export const DEPARTED_AFTER_MS = 86_400_000;

/** What the state of a pod depends on. The replicas of a workload share one object. */
interface PodTraits {
  /** Only those that select a policy or a mode. */
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod: boolean;
  /** As far as the pod alone shows it; see {@link PodIndex.workloadOf}. */
  readonly workload: PodWorkload;
  readonly containers: PodContainers;
}

export interface IndexedPod {
  readonly name: string;
  readonly traits: PodTraits;
  readonly uid: string | undefined;
  readonly nodeName: string;
  readonly namespace: string;
  readonly policy: string;
  readonly isFinished: boolean;
  readonly isDeleting: boolean;
  /** As the spec names them. */
  readonly images: readonly (readonly [container: string, image: string])[];
  /** Set if the workload depends on the controller of the pod's ReplicaSet or Job. */
  readonly owned: OwnedPod | undefined;
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

export interface PodIndex extends Pick<Reflector, 'quietMs'> {
  start(): void;
  stop(): Promise<void>;
  readonly synced: Promise<void>;
  /**
   * Whether a pod ran on a node. `unknown`: no such pod is known at that time. An earlier pod of a StatefulSet with the
   * same name can have run on any node.
   * @param key `namespace/name`
   * @param seenAt time at which the pod ran, RFC 3339
   * @param policy that the pod must name, `namespace/name`; any policy if it is left out
   */
  wasOn(key: string, nodeName: string, seenAt: string, policy?: string): 'yes' | 'no' | 'unknown';
  /**
   * Whether a report can be about a pod that was deleted before this cache was first filled. As for any deleted pod, such
   * a report must arrive in time.
   * @param seenAt time at which the pod ran, RFC 3339
   * @param readAtMs time of the report, on the monotonic clock
   */
  mayHaveMissed(seenAt: string, readAtMs: number): boolean;
  /** Milliseconds since 1970; undefined for an unknown pod. Of two pods with this name, that of the existing one. */
  createdAt(key: string): number | undefined;
  /** Undefined unless the pod exists. */
  uidOf(key: string): string | undefined;
  /** The image of a container, for runtimes that do not report it. */
  imageOf(key: string, containerName: string): string | undefined;
  workloadOf(pod: IndexedPod): PodWorkload;
  /** The pod with this `namespace/name`, also if it was deleted recently. */
  find(key: string): IndexedPod | undefined;
  /** The unfinished pods that name the policy, `namespace/name`. */
  podsOf(policy: string): readonly IndexedPod[];
  /** The unfinished pods of the namespace. */
  podsIn(namespace: string): readonly IndexedPod[];
  /** The unfinished pods on these nodes. It reads all pods. */
  podsOn(nodeNames: ReadonlySet<string>): readonly IndexedPod[];
  /** The namespaces with pods, finished ones included. */
  namespaces(): ReadonlySet<string>;
  /** The nodes that have not departed. Undefined while this cache is too young to know all of them. */
  recentNodes(): RecentNodes | undefined;
  /** Forgets the deleted pods of which no report can come any more, and their owners. It reads all pods. */
  expire(reports: OutstandingReports): void;
}

export interface PodIndexOptions {
  readonly client: ApiClient;
  /** The namespace of the controller and the agents. */
  readonly productNamespace: string;
  /** A pod was added, changed or deleted. `policy` is empty if it names none. */
  readonly onChange: (pod: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>) => void;
  /** The workloads of the pods in a namespace may have other names now. */
  readonly onOwnerRead: (namespace: string) => void;
  readonly onOwnerError: (error: unknown, retryMs: number) => void;
  readonly onWatchError: (error: unknown, retryMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
}

export function createPodIndex(options: PodIndexOptions): PodIndex {
  const { client, productNamespace, onChange, onWatchError, timings = {} } = options;
  const sharedTraits = new Map<string, PodTraits>();
  const traitsOf = createTraitsReader(new Set([productNamespace]), sharedTraits);
  const store = createObjectStore<IndexedPod, 'policy' | 'namespace'>({
    transform: (pod) => toIndexedPod(pod, traitsOf),
    indexes: {
      policy: ({ policy, isFinished: ended }) => (ended || policy === '' ? [] : [policy]),
      namespace: ({ namespace, isFinished: ended }) => (ended ? [] : [namespace]),
    },
  });
  const deleted = new DeletedPods<IndexedPod>();
  /** By node, when it was last known to have a pod, on the monotonic clock. */
  const nodesSeenAtMs = new Map<string, number>();
  const find = (key: string): IndexedPod | undefined => store.get(key) ?? deleted.named(key)[0];
  const owners = new PodOwners({ client, onRead: options.onOwnerRead, onError: options.onOwnerError });
  const workloadOf = ({ namespace, traits, owned }: IndexedPod): PodWorkload => {
    const wanted = owned && findOwnerToRead(owned);
    if (owned === undefined || wanted === undefined) return traits.workload;
    return workloadOfPod(owned, owners.get(namespace, wanted));
  };
  const watch = createReflector({
    client,
    resource: PODS,
    fieldSelector: 'spec.nodeName!=',
    store,
    timings,
    onError: onWatchError,
    onChange(change) {
      const { key, value } = change;
      nodesSeenAtMs.set(value.nodeName, performance.now());
      if (change.type === 'deleted') deleted.add(key, value);
      // Requests the owner, so that it is known before the pod's first violation.
      else if (!value.isFinished) workloadOf(value);
      if (change.type === 'updated') {
        const { traits, isFinished: wasFinished, isDeleting: wasDeleting, policy } = change.previous;
        const isSameStage = wasFinished === value.isFinished && wasDeleting === value.isDeleting;
        if (traits === value.traits && isSameStage) return;
        if (policy !== value.policy) onChange(change.previous);
      }
      onChange(value);
    },
  });
  let firstSync: { readonly wallMs: number; readonly monotonicMs: number } | undefined;
  void watch.synced.then(() => (firstSync = { wallMs: Date.now(), monotonicMs: performance.now() }));

  function expire(reports: OutstandingReports): void {
    deleted.expire(reports);
    const nowMs = performance.now();
    for (const { nodeName } of store.values()) nodesSeenAtMs.set(nodeName, nowMs);
    for (const [name, atMs] of nodesSeenAtMs)
      if (nowMs - atMs > DEPARTED_AFTER_MS) nodesSeenAtMs.delete(name);
    const usedTraits = new Set<PodTraits>();
    const usedOwners: WantedOwner[] = [];
    for (const { namespace, traits, owned } of [...store.values(), ...deleted.values()]) {
      usedTraits.add(traits);
      const wanted = owned && findOwnerToRead(owned);
      if (wanted !== undefined) usedOwners.push({ namespace, wanted });
    }
    owners.retain(usedOwners);
    for (const [key, traits] of sharedTraits) if (!usedTraits.has(traits)) sharedTraits.delete(key);
  }

  return {
    start() {
      owners.start();
      watch.start();
    },
    async stop() {
      await Promise.all([watch.stop(), owners.stop()]);
    },
    synced: watch.synced,
    quietMs: () => watch.quietMs(),
    wasOn(key, nodeName, seenAt, policy) {
      const pods = [store.get(key), ...deleted.named(key)].filter((pod) => pod !== undefined);
      const isMatch = (pod: IndexedPod): boolean =>
        pod.nodeName === nodeName && (policy === undefined || pod.policy === policy);
      if (pods.some(isMatch)) return 'yes';
      return pods.some(({ createdAt }) => createdAt <= Date.parse(seenAt)) ? 'no' : 'unknown';
    },
    mayHaveMissed: (seenAt, readAtMs) =>
      firstSync !== undefined &&
      Date.parse(seenAt) < firstSync.wallMs &&
      readAtMs < firstSync.monotonicMs + LATE_REPORT_MS,
    createdAt: (key) => find(key)?.createdAt,
    uidOf: (key) => store.get(key)?.uid,
    imageOf: (key, containerName) => find(key)?.images.find(([name]) => name === containerName)?.[1],
    workloadOf,
    find,
    podsOf: (policy) => store.byIndex('policy', policy),
    podsIn: (namespace) => store.byIndex('namespace', namespace),
    podsOn: (nodeNames) =>
      [...store.values()].filter((pod) => !pod.isFinished && nodeNames.has(pod.nodeName)),
    namespaces: () => new Set(Array.from(store.values(), ({ namespace }) => namespace)),
    recentNodes() {
      const isOldEnough =
        firstSync !== undefined && performance.now() - firstSync.monotonicMs > DEPARTED_AFTER_MS;
      return isOldEnough ? nodesSeenAtMs : undefined;
    },
    expire,
  };
}

function createTraitsReader(
  productNamespaces: ReadonlySet<string>,
  shared: Map<string, PodTraits>,
): (pod: KubeObject) => PodTraits {
  return (pod) => {
    const { namespace = '' } = pod.metadata;
    const labels = new Map(Object.entries(pod.metadata.labels ?? {}));
    const selecting = [...labels].filter(([key]) => key === POLICY_LABEL || key === MODE_LABEL);
    const others = {
      isProductPod: isProductPod({ namespace, labels }, productNamespaces),
      workload: workloadOfPod(toOwnedPod(pod.metadata)),
      containers: toPodContainers(pod as PodWithContainers),
    };
    const key = JSON.stringify([selecting, others]);
    const traits = shared.get(key) ?? { labels: new Map(selecting), ...others };
    setNewest(shared, key, traits, MAX_SHARED_TRAITS);
    return traits;
  };
}

function toIndexedPod(pod: KubeObject, traitsOf: (pod: KubeObject) => PodTraits): IndexedPod | undefined {
  const { metadata, spec, status } = pod;
  const nodeName = isJsonObject(spec) ? spec['nodeName'] : undefined;
  if (typeof nodeName !== 'string' || nodeName === '') return undefined;
  const name = metadata.labels?.[POLICY_LABEL] ?? '';
  const { namespace = '', uid } = metadata;
  const policy = name === '' ? '' : `${namespace}/${name}`;
  const createdAt = Date.parse(String(metadata['creationTimestamp'])) || 0;
  // `slice` drops the spare capacity of the array.
  const images = imagesOf({ spec }).slice();
  const owned = toOwnedPod(metadata);
  return {
    name: metadata.name,
    traits: traitsOf(pod),
    uid,
    nodeName,
    namespace,
    policy,
    isFinished: isFinished(status),
    isDeleting: metadata['deletionTimestamp'] !== undefined,
    images,
    owned: findOwnerToRead(owned) === undefined ? undefined : owned,
    createdAt,
  };
}

/** The pod of an agent. */
export interface AgentPod {
  readonly uid: string;
  readonly name: string;
  readonly nodeName: string;
  /** Undefined until the pod has an address. */
  readonly address: string | undefined;
  readonly isDeleting: boolean;
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

/** Undefined for a pod that is not scheduled or has finished. */
export function toAgentPod({ metadata, spec, status }: KubeObject): AgentPod | undefined {
  const { uid = '', name, deletionTimestamp, creationTimestamp } = metadata;
  const nodeName = isJsonObject(spec) ? spec['nodeName'] : undefined;
  if (typeof nodeName !== 'string' || nodeName === '' || isFinished(status)) return undefined;
  const address = isJsonObject(status) ? status['podIP'] : undefined;
  return {
    uid,
    name,
    nodeName,
    address: typeof address === 'string' && address !== '' ? address : undefined,
    isDeleting: deletionTimestamp !== undefined,
    createdAt: Date.parse(String(creationTimestamp)) || 0,
  };
}

function isFinished(status: unknown): boolean {
  const phase = isJsonObject(status) ? status['phase'] : undefined;
  return phase === 'Succeeded' || phase === 'Failed';
}
