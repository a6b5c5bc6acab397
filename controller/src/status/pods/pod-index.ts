// A cache of all scheduled pods of the cluster. To save memory it keeps only what statuses need, such as the node,
// policy, workload and images of each pod. Deleted pods and their owners are remembered for a while, because agents may
// still report on them.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { isProductPod } from '@runtime-enforcer/api/policy/applied-policies';
import {
  type DeclaredContainers,
  toDeclaredContainers,
} from '@runtime-enforcer/api/policy/container-coverage';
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
  withoutDebugContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { RecentNodes } from '@runtime-enforcer/api/status/violations/violation-cursors';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PODS } from '@runtime-enforcer/kube/resource-path';
import { DeletedPods, LATE_REPORT_MS, type OutstandingReports } from './deleted-pods.ts';
import { PodOwners, type WantedOwner } from './pod-owners.ts';
import type { Source, View, Watches } from '../../watches.ts';

/** The pods that have a node. The leader has one watch of them, which also delivers the agents' pods. */
export const SCHEDULED_PODS: Source = { resource: PODS, fieldSelector: 'spec.nodeName!=' };

/** The number of different {@link PodTraits} objects that are kept for reuse by new pods. */
const MAX_SHARED_TRAITS = 4_096;

/**
 * A node that has had no pod for this long, not even an agent, is assumed to have left the cluster for good. A policy's
 * status records how far it has counted each node's violations, in case the node sends them again. That record may be
 * removed for a node that has left.
 */
export const DEPARTED_AFTER_MS = 86_400_000;

/**
 * The properties of a pod that decide how it is protected. Pods with equal properties, such as the replicas of a
 * workload, normally share one such object.
 */
interface PodTraits {
  /** The pod's policy label and mode label. All other labels are dropped. */
  readonly labels: ReadonlyMap<string, string>;
  readonly isProductPod: boolean;
  /**
   * The pod's workload, derived from the pod's metadata alone. {@link PodIndex.workloadOf} is more exact, because it
   * also reads the owner of the pod's ReplicaSet or Job.
   */
  readonly workload: PodWorkload;
  readonly containers: PodContainers;
  readonly declared: DeclaredContainers;
  /** The pod's containers without its debug containers. It is undefined if the pod has never had a debug container. */
  readonly withoutDebug: PodContainers | undefined;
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
  /** The image of each container, as it is written in the pod's spec. */
  readonly images: readonly (readonly [container: string, image: string])[];
  /**
   * The pod's owner reference, and the labels that identify its workload. They are kept only if the pod's ReplicaSet or
   * Job must be read to find the workload, as for a pod of a CronJob.
   */
  readonly owned: OwnedPod | undefined;
  /** The pod's creation time, in milliseconds since 1970. */
  readonly createdAt: number;
}

export interface PodIndex extends Pick<View<IndexedPod>, 'synced' | 'quietMs' | 'onError'> {
  /**
   * Returns `yes` if a present or recently deleted pod of this name was scheduled to the node, at whatever time.
   * Otherwise returns `no` if a pod of that name had been created by `seenAt`, and `unknown` if the cache knows no such
   * pod. With `unknown`, the report may be about an earlier pod of a StatefulSet, which had the same name.
   * @param key the pod's `namespace/name`
   * @param seenAt a time at which the pod ran, in RFC 3339 format
   * @param policy if given, the pod's label must also name the policy with this `namespace/name`
   */
  wasOn(key: string, nodeName: string, seenAt: string, policy?: string): 'yes' | 'no' | 'unknown';
  /**
   * Returns whether an agent's report may be about a pod that this cache never saw, because the pod was deleted before
   * the cache was first filled. The result is false for a report that arrives more than ten minutes after the cache was
   * filled.
   * @param seenAt a time at which the pod ran, in RFC 3339 format
   * @param readAtMs the `performance.now()` time at which the report was read
   */
  mayHaveMissed(seenAt: string, readAtMs: number): boolean;
  /** Returns the creation time, in milliseconds since 1970, of the latest known pod with this `namespace/name`. */
  createdAt(key: string): number | undefined;
  /** Returns the UID of the pod with this `namespace/name`, or undefined if the pod was deleted or is unknown. */
  uidOf(key: string): string | undefined;
  /**
   * Returns a container's image from the pod's spec. It is needed if the container runtime does not report the image.
   */
  imageOf(key: string, containerName: string): string | undefined;
  workloadOf(pod: IndexedPod): PodWorkload;
  /** Returns the pod with this `namespace/name`, even if it was deleted recently. */
  find(key: string): IndexedPod | undefined;
  /** Returns the unfinished pods whose label names the policy with this `namespace/name`. */
  podsOf(policy: string): readonly IndexedPod[];
  /** Returns the pods of a namespace that have neither succeeded nor failed. */
  podsIn(namespace: string): readonly IndexedPod[];
  /** Returns the unfinished pods on these nodes. It is slow, because it goes through all pods of the cluster. */
  podsOn(nodeNames: ReadonlySet<string>): readonly IndexedPod[];
  /** Returns the namespaces that have pods, including finished pods. */
  namespaces(): ReadonlySet<string>;
  /** Returns the nodes that have had a pod within the last day, or undefined if this cache is not yet a day old. */
  recentNodes(): RecentNodes | undefined;
  /**
   * Forgets the deleted pods about which no more reports are expected, and the ReplicaSets and Jobs that owned only
   * those pods. It is slow, because it goes through all pods.
   */
  expire(reports: OutstandingReports): void;
}

export interface PodIndexOptions {
  readonly client: ApiClient;
  readonly watches: Watches;
  /** The namespace in which the controller and the agents run. */
  readonly productNamespace: string;
  /**
   * Called when a pod was added or deleted, has finished, begins to terminate, or has new `traits`. `policy` is empty
   * if the pod has no policy label.
   */
  readonly onChange: (pod: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>) => void;
  /** Called when a ReplicaSet or a Job has been read, which can change the workload of pods in that namespace. */
  readonly onOwnerRead: (namespace: string) => void;
  readonly onOwnerError: (error: unknown, retryMs: number) => void;
}

export function createPodIndex(options: PodIndexOptions): PodIndex {
  const { client, watches, productNamespace, onChange } = options;
  const sharedTraits = new Map<string, PodTraits>();
  const traitsOf = createTraitsReader(new Set([productNamespace]), sharedTraits);
  const store = watches.view<IndexedPod, 'policy' | 'namespace'>({
    ...SCHEDULED_PODS,
    transform: (pod) => toIndexedPod(pod, traitsOf),
    indexes: {
      policy: ({ policy, isFinished: ended }) => (ended || policy === '' ? [] : [policy]),
      namespace: ({ namespace, isFinished: ended }) => (ended ? [] : [namespace]),
    },
  });
  const deleted = new DeletedPods<IndexedPod>();
  /** For each node, the `performance.now()` time at which it was last known to have a pod. */
  const nodesSeenAtMs = new Map<string, number>();
  const find = (key: string): IndexedPod | undefined => store.get(key) ?? deleted.named(key)[0];
  const owners = new PodOwners({ client, onRead: options.onOwnerRead, onError: options.onOwnerError });
  const workloadOf = ({ namespace, traits, owned }: IndexedPod): PodWorkload => {
    const wanted = owned && findOwnerToRead(owned);
    if (owned === undefined || wanted === undefined) return traits.workload;
    return workloadOfPod(owned, owners.get(namespace, wanted));
  };
  watches.run(owners);
  store.onChange((change) => {
    const { key, value } = change;
    nodesSeenAtMs.set(value.nodeName, performance.now());
    if (change.type === 'deleted') deleted.add(key, value);
    // The result is not needed. The call starts reading the pod's owner, so that the workload is known before the
    // pod's first violation.
    else if (!value.isFinished) workloadOf(value);
    if (change.type === 'updated') {
      const { traits, isFinished: wasFinished, isDeleting: wasDeleting, policy } = change.previous;
      const isSameStage = wasFinished === value.isFinished && wasDeleting === value.isDeleting;
      if (traits === value.traits && isSameStage) return;
      if (policy !== value.policy) onChange(change.previous);
    }
    onChange(value);
  });
  let firstSync: { readonly wallMs: number; readonly monotonicMs: number } | undefined;
  void store.synced.then(() => (firstSync = { wallMs: Date.now(), monotonicMs: performance.now() }));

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
    synced: store.synced,
    quietMs: store.quietMs,
    onError: store.onError,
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
    const typed = pod as PodWithContainers;
    const hasDebugContainer = (typed.spec?.ephemeralContainers?.length ?? 0) > 0;
    const others = {
      isProductPod: isProductPod({ namespace, labels }, productNamespaces),
      workload: workloadOfPod(toOwnedPod(pod.metadata)),
      containers: toPodContainers(typed),
      declared: toDeclaredContainers(typed),
      withoutDebug: hasDebugContainer ? withoutDebugContainers(typed) : undefined,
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
  // `slice` copies the array without its spare capacity, which saves memory for every pod.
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

/** The fields of an agent's pod that the controller keeps. */
export interface AgentPod {
  readonly uid: string;
  readonly name: string;
  readonly nodeName: string;
  /** The pod's IP address, or undefined until it has one. */
  readonly address: string | undefined;
  readonly isDeleting: boolean;
  /** The pod's creation time, in milliseconds since 1970. */
  readonly createdAt: number;
}

/** Extracts the cached fields from an agent's pod. Returns undefined if the pod is not scheduled or has finished. */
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
