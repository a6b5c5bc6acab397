import { API_VERSION, CLUSTER_POLICY_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { ensureServiceAccount } from '../../harness/control-plane/service-account.ts';
import { TOOLBOX_IMAGE } from '../../harness/images/names.ts';
import { NODE_NAME } from '../cluster-agent/guest-files.ts';
import { type Draw, drawFrom } from '../kernel/draw.ts';
import { type Cluster, deletePod, mergePatch } from './cluster.ts';
import { drawIdentity, type PodIdentity } from './identities.ts';
import {
  type Attempt,
  CONTAINER,
  INIT_CONTAINER,
  INIT_VOLUME,
  type NodePod,
  VOLUMES,
} from './node-protocol.ts';
import { createRecordLedger, type RecordLedger, type Result } from './record-ledger.ts';

export const CLUSTER_POLICIES = `/apis/${API_VERSION}/clusterworkloadpolicies`;

/** Each pod makes these attempts after each step. */
export const ATTEMPTS: readonly Attempt[] = [
  { path: '/usr/bin/id', use: 'Program', file: 'image' },
  { path: '/usr/bin/uname', use: 'Program', file: 'image' },
  { path: '/sbin/chroot', use: 'Program', file: 'link', target: '/usr/sbin/chroot' },
  { path: '/opt/test/tiny', use: 'Program', file: 'written' },
  { path: '/tmp/tool', use: 'Program', file: 'written' },
  { path: '/tmp/tool', use: 'Library', file: 'written' },
  { path: '/tools/tool', use: 'Program', file: 'volume' },
  { path: '/data/tool', use: 'Library', file: 'volume' },
  { path: '/data/tool', use: 'Program', file: 'volume' },
  { path: '/shared/tool', use: 'Program', file: 'left' },
  { path: '/shared/dropped', use: 'Program', file: 'written' },
];

/** What is down or set aside. */
export type Fault = 'agent' | 'watch' | 'runtime' | 'controller' | 'override';

/** The four ways in which the tools can differ from the kernel. */
export type FindingKind = 'verdict' | 'record' | 'remedy' | 'wait';

export interface Finding {
  readonly kind: FindingKind;
  /** What is wrong. Findings with the same text are grouped. */
  readonly rule: string;
  readonly example: string;
}

/** A policy or cluster policy as the API server has it. */
export interface PolicyObject {
  readonly metadata: KubeObject['metadata'] & { readonly generation: number };
  readonly spec: {
    readonly mode: string;
    readonly trial?: object;
    readonly binding?: { readonly allPods?: boolean };
  };
  readonly status?: { readonly observedGeneration?: number; readonly phase?: string };
}

/** The namespace of one seed, and what has happened in it. */
export interface Scene {
  readonly cluster: Cluster;
  readonly namespace: string;
  readonly draw: Draw;
  /** UIDs by name. */
  readonly pods: Map<string, string>;
  /** By the name of the pod. No two pods have the same workload. */
  readonly identities: Map<string, PodIdentity>;
  readonly faults: Set<Fault>;
  readonly ledger: RecordLedger;
  readonly steps: string[];
  readonly findings: (Finding & { readonly step: number })[];
  /** The latest attempts. */
  results: readonly Result[];
  /** A dropped program that no policy allows. Whether it runs shows whether a pod is protected. */
  intruder: Attempt;
  /** The policies at the time when the agent's watch stalled. */
  policiesAtStall: readonly PolicyObject[];
  /** Whether a policy was changed that the node may not have yet. */
  isChanging: boolean;
  startedPods: number;
}

export async function createScene(cluster: Cluster, seed: string, namespace: string): Promise<Scene> {
  await ensureServiceAccount(cluster.client, namespace, 'default', {});
  return {
    cluster,
    namespace,
    draw: drawFrom(seed),
    pods: new Map(),
    identities: new Map(),
    faults: new Set(),
    ledger: createRecordLedger(),
    steps: [],
    findings: [],
    results: [],
    intruder: { path: '/tmp/intruder', use: 'Program', file: 'written' },
    policiesAtStall: [],
    isChanging: false,
    startedPods: 0,
  };
}

export async function removeScene(scene: Scene): Promise<void> {
  for (const name of scene.pods.keys()) await stopPod(scene, name);
  for (const path of [CLUSTER_POLICIES, policiesPath(scene)])
    await scene.cluster.client.request({ method: 'DELETE', path });
}

export function addFinding(scene: Scene, finding: Finding): void {
  scene.findings.push({ ...finding, step: scene.steps.length });
}

/** Call it before a change of any policy. */
export function beginChange(scene: Scene): void {
  scene.isChanging = true;
  scene.ledger.waive();
}

/** Makes all attempts in all pods. */
export async function attemptAll(scene: Scene): Promise<readonly Result[]> {
  const attempts = [scene.intruder, ...ATTEMPTS];
  const results: Result[] = [];
  for (const [pod, uid] of scene.pods) {
    const outcomes = await scene.cluster.node.call('attempt', uid, attempts);
    results.push(...attempts.map((attempt, index) => ({ pod, attempt, outcome: outcomes[index] ?? 'ran' })));
  }
  scene.ledger.add(results, scene.isChanging ? 'optional' : 'required');
  scene.results = results;
  return results;
}

export function policiesPath({ namespace }: Scene): string {
  return `/apis/${API_VERSION}/namespaces/${namespace}/workloadpolicies`;
}

export async function listPolicies(
  scene: Scene,
  path = policiesPath(scene),
): Promise<readonly PolicyObject[]> {
  return ((await scene.cluster.client.request({ path })) as { readonly items: PolicyObject[] }).items;
}

export function isManaged({ metadata }: PolicyObject): boolean {
  return metadata.labels?.[CLUSTER_POLICY_LABEL] !== undefined;
}

/** Creates a pod and runs it as the kubelet does. Returns its name. */
export async function startPod(
  scene: Scene,
  policy: string | undefined,
  env: NodePod['env'] = {},
): Promise<string> {
  const { cluster, namespace } = scene;
  const identity = await drawIdentity(scene, `${policy ?? 'plain'}-${++scene.startedPods}`);
  const { name, image, ownerReferences } = identity;
  const labels = policy === undefined ? identity.labels : { ...identity.labels, [POLICY_LABEL]: policy };
  scene.identities.set(name, identity);
  const spec = {
    nodeName: NODE_NAME,
    automountServiceAccountToken: false,
    initContainers: [{ name: INIT_CONTAINER, image, volumeMounts: [INIT_VOLUME] }],
    containers: [{ name: CONTAINER, image, volumeMounts: VOLUMES }],
    volumes: VOLUMES.map((volume) => ({ name: volume.name, emptyDir: {} })),
  };
  const body = { metadata: { name, labels, ownerReferences }, spec };
  const created = await cluster.client.request({ method: 'POST', path: podPath(scene, ''), body });
  const { uid = '' } = (created as KubeObject).metadata;
  const { containerId, initState } = await cluster.node.call('startPod', {
    name,
    namespace,
    uid,
    labels,
    image,
    env,
  });
  const init = { name: INIT_CONTAINER, image, imageID: '', restartCount: 0, ready: true, state: initState };
  await reportRunning(scene, name, containerId, { initContainerStatuses: [init] });
  scene.pods.set(name, uid);
  return name;
}

export async function restartContainer(scene: Scene, name: string): Promise<void> {
  const containerId = await scene.cluster.node.call('restartContainer', scene.pods.get(name) ?? '');
  await reportRunning(scene, name, containerId);
}

export async function stopPod(scene: Scene, name: string): Promise<void> {
  await scene.cluster.node.call('removePod', scene.pods.get(name) ?? '');
  await deletePod(scene.cluster.client, podPath(scene, name));
  scene.pods.delete(name);
  scene.identities.delete(name);
}

async function reportRunning(
  scene: Scene,
  name: string,
  containerId: string,
  further: object = {},
): Promise<void> {
  const container = {
    name: CONTAINER,
    // A runtime reports any name of the image.
    image: TOOLBOX_IMAGE,
    imageID: '',
    containerID: `containerd://${containerId}`,
    restartCount: 0,
    ready: true,
    state: { running: { startedAt: new Date().toISOString() } },
  };
  await mergePatch(scene.cluster.client, `${podPath(scene, name)}/status`, {
    status: {
      phase: 'Running',
      conditions: [{ type: 'Ready', status: 'True' }],
      containerStatuses: [container],
      ...further,
    },
  });
}

function podPath({ namespace }: Scene, name: string): string {
  return `/api/v1/namespaces/${namespace}/pods${name && `/${name}`}`;
}
