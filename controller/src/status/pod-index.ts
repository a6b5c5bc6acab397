import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { MAX_IMAGE_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import { PODS } from '@runtime-enforcer/kube/resource-path';

/** Deleted pods that are remembered: agents report their last violations later. */
const MAX_DELETED = 20_000;

interface IndexedPod {
  readonly uid: string | undefined;
  readonly nodeName: string;
  readonly namespace: string;
  readonly policy: string;
  readonly isFinished: boolean;
  readonly images: readonly (readonly [container: string, image: string])[];
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

/** `unlabelled`: the pods that name no policy. */
export type PodGroup = 'all' | 'unlabelled';

/** The node and the policy of each pod. */
export interface PodIndex {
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
  /** Milliseconds since 1970; undefined for an unknown pod. Of two pods with this name, that of the existing one. */
  createdAt(key: string): number | undefined;
  /** Undefined unless the pod exists. */
  uidOf(key: string): string | undefined;
  /** The image of a container, for runtimes that do not report it. */
  imageOf(key: string, containerName: string): string | undefined;
  /** Nodes with running pods that name the policy, `namespace/name`. */
  nodesOf(policy: string): ReadonlySet<string>;
  /** Nodes with running pods of the namespace. */
  nodesIn(namespace: string, group: PodGroup): ReadonlySet<string>;
}

export interface PodIndexOptions {
  readonly client: ApiClient;
  /** A pod was added, changed or deleted. `policy` is empty if it names none. */
  readonly onChange: (pod: Pick<IndexedPod, 'namespace' | 'policy' | 'nodeName'>) => void;
  readonly onWatchError: (error: unknown, retryMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
}

export function createPodIndex({ client, onChange, onWatchError, timings = {} }: PodIndexOptions): PodIndex {
  const store = createObjectStore<IndexedPod, 'policy' | 'namespace'>({
    transform: toIndexedPod,
    indexes: {
      policy: ({ policy, isFinished: ended }) => (ended || policy === '' ? [] : [policy]),
      namespace: ({ namespace, isFinished: ended }) => (ended ? [] : [namespace]),
    },
  });
  const deleted = new Map<string, IndexedPod>();
  const watch = createReflector({
    client,
    resource: PODS,
    fieldSelector: 'spec.nodeName!=',
    store,
    timings,
    onError: onWatchError,
    onChange({ type, key, value }) {
      if (type === 'deleted') {
        deleted.delete(key);
        deleted.set(key, value);
        const [oldest] = deleted.keys();
        if (deleted.size > MAX_DELETED && oldest !== undefined) deleted.delete(oldest);
      }
      onChange(value);
    },
  });
  return {
    start: () => watch.start(),
    stop: async () => await watch.stop(),
    synced: watch.synced,
    wasOn(key, nodeName, seenAt, policy) {
      const pods = [store.get(key), deleted.get(key)].filter((pod) => pod !== undefined);
      const isMatch = (pod: IndexedPod): boolean =>
        pod.nodeName === nodeName && (policy === undefined || pod.policy === policy);
      if (pods.some(isMatch)) return 'yes';
      return pods.some(({ createdAt }) => createdAt <= Date.parse(seenAt)) ? 'no' : 'unknown';
    },
    createdAt: (key) => (store.get(key) ?? deleted.get(key))?.createdAt,
    uidOf: (key) => store.get(key)?.uid,
    imageOf: (key, containerName) =>
      (store.get(key) ?? deleted.get(key))?.images.find(([name]) => name === containerName)?.[1],
    nodesOf: (policy) => nodesOf(store.byIndex('policy', policy)),
    nodesIn: (namespace, group) =>
      nodesOf(store.byIndex('namespace', namespace).filter(({ policy }) => group === 'all' || policy === '')),
  };
}

function nodesOf(pods: readonly IndexedPod[]): ReadonlySet<string> {
  return new Set(pods.map(({ nodeName }) => nodeName));
}

function toIndexedPod({ metadata, spec, status }: KubeObject): IndexedPod | undefined {
  const nodeName = isJsonObject(spec) ? spec['nodeName'] : undefined;
  if (typeof nodeName !== 'string' || nodeName === '') return undefined;
  const name = metadata.labels?.[POLICY_LABEL] ?? '';
  const { namespace = '', uid } = metadata;
  const policy = name === '' ? '' : `${namespace}/${name}`;
  const createdAt = Date.parse(String(metadata['creationTimestamp'])) || 0;
  const images = [...containersOf(spec)].flatMap(([container, { image }]) =>
    typeof image === 'string' && image.length <= MAX_IMAGE_CHARACTERS ? [[container, image] as const] : [],
  );
  // `slice` drops the spare capacity of the array.
  return {
    uid,
    nodeName,
    namespace,
    policy,
    isFinished: isFinished(status),
    images: images.slice(),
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
