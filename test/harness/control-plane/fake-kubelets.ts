import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { collectionPath, NODES, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';

const LOOK_MS = 200;
/** Well below the node monitor's grace period of 50 s. */
const HEARTBEAT_MS = 10_000;

/** Nodes on which every pod runs as soon as it is scheduled there, and ends when it is deleted. */
export interface FakeKubelets {
  /** The IP address of pods that start from now on; undefined for none. */
  podAddress: string | undefined;
  /** Whether a pod stays pending, as if the agent refused its containers. */
  isRefused: (pod: KubeObject) => boolean;
  /**
   * Adds a node, and keeps it reachable. Without heartbeats, Kubernetes marks a node as unreachable after 50 s.
   * @param status replaces fields of the node's first status
   */
  join(name: string, status?: object): Promise<void>;
  stop(): Promise<void>;
}

/** Reports node and pod statuses as kubelets would. No container runs. */
export async function startFakeKubelets(client: ApiClient, nodes: readonly string[]): Promise<FakeKubelets> {
  for (const node of nodes) await joinNode(client, node);
  const beating = new Set(nodes);
  const ended = new AbortController();
  const { signal } = ended;
  const changed = new Map<string, KubeObject>();
  const pods = createReflector({
    client,
    resource: PODS,
    store: createObjectStore<KubeObject>({ transform: (object) => object }),
    onChange(change) {
      if (change.type === 'deleted') changed.delete(change.key);
      else changed.set(change.key, change.value);
    },
    onError: () => undefined,
  });
  pods.start();
  const kubelets: FakeKubelets = {
    podAddress: undefined,
    isRefused: () => false,
    async join(name, status) {
      await joinNode(client, name, [], status);
      beating.add(name);
    },
    async stop() {
      ended.abort();
      await Promise.all([running, pods.stop()]);
    },
  };
  const running = serve();
  return kubelets;

  async function serve(): Promise<void> {
    let beatAtMs = 0;
    while (!signal.aborted) {
      if (performance.now() - beatAtMs > HEARTBEAT_MS) {
        beatAtMs = performance.now();
        // A test may have deleted the node.
        for (const node of beating) await beat(client, node).catch(ignoreOutdated);
      }
      const batch = [...changed.values()];
      changed.clear();
      await Promise.all(batch.map(async (pod) => await reconcilePod(client, pod, kubelets)));
      await sleep(LOOK_MS, undefined, { signal }).catch(() => undefined);
    }
  }
}

/** A node as its kubelet would report it. */
export async function joinNode(
  client: ApiClient,
  name: string,
  taints: readonly object[] = [],
  status: object = {},
): Promise<void> {
  const labels = { 'kubernetes.io/os': 'linux', 'kubernetes.io/hostname': name };
  // The node is created together with its status, as a kubelet does it. Kubernetes removes the taint `not-ready` from a
  // node without conditions, and other pods could then fill the node before its DaemonSets.
  const firstStatus = {
    ...createReadyStatus(),
    allocatable: { cpu: '4', memory: '8Gi', pods: '110' },
    nodeInfo: { containerRuntimeVersion: 'containerd://2.2.1' },
    ...status,
  };
  const body = { metadata: { name, labels }, spec: { taints }, status: firstStatus };
  await client.request({ method: 'POST', path: collectionPath(NODES), body });
}

function createReadyStatus() {
  const lastHeartbeatTime = new Date().toISOString();
  return {
    conditions: [{ type: 'Ready', status: 'True', reason: 'KubeletReady', message: '', lastHeartbeatTime }],
  };
}

async function beat(client: ApiClient, name: string): Promise<void> {
  await client.request({
    method: 'PATCH',
    path: objectPath({ resource: NODES, name, subresource: 'status' }),
    patchType: 'application/merge-patch+json',
    body: { status: createReadyStatus() },
  });
}

async function reconcilePod(client: ApiClient, pod: KubeObject, kubelets: FakeKubelets): Promise<void> {
  const { name, namespace = '', uid, resourceVersion, deletionTimestamp } = pod.metadata;
  const { spec, status } = pod;
  if (!isJsonObject(spec) || typeof spec['nodeName'] !== 'string') return;
  const phase = isJsonObject(status) ? status['phase'] : undefined;
  const reference = { resource: PODS, namespace, name };
  try {
    if (deletionTimestamp !== undefined) {
      await client.request({
        method: 'DELETE',
        path: objectPath(reference),
        body: { gracePeriodSeconds: 0, preconditions: { uid } },
      });
    } else if (phase === 'Pending' && !kubelets.isRefused(pod)) {
      await client.request({
        method: 'PATCH',
        path: objectPath({ ...reference, subresource: 'status' }),
        patchType: 'application/merge-patch+json',
        body: { metadata: { resourceVersion }, status: runningStatus(pod, spec, kubelets.podAddress) },
      });
    }
  } catch (error) {
    // Another writer changed the object first.
    ignoreOutdated(error);
  }
}

function runningStatus(
  { metadata: { uid } }: KubeObject,
  spec: Readonly<Record<string, unknown>>,
  podIP: string | undefined,
) {
  const now = new Date().toISOString();
  const containers = (spec['containers'] ?? []) as readonly { readonly name: string }[];
  return {
    phase: 'Running',
    startTime: now,
    ...(podIP !== undefined && { podIP, podIPs: [{ ip: podIP }] }),
    conditions: ['Initialized', 'ContainersReady', 'Ready', 'PodScheduled'].map((type) => ({
      type,
      status: 'True',
      lastTransitionTime: now,
    })),
    containerStatuses: containers.map((container) => ({
      name: container.name,
      image: 'fake',
      imageID: '',
      restartCount: 0,
      ready: true,
      started: true,
      state: { running: { startedAt: now } },
      containerID: `containerd://${uid ?? ''}-${container.name}`,
    })),
  };
}
