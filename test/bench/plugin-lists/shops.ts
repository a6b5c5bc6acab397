// The cluster of the benchmark. Its objects are created on a real API server, which adds the defaults and the
// `managedFields` that make up half of a pod. Larger clusters are copies of these objects in memory.
import { hash, randomBytes, randomInt } from 'node:crypto';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import {
  collectionPath,
  NAMESPACES,
  objectPath,
  PODS,
  type Resource,
} from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi, type MemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { WORKLOADS } from '../../../kubectl-plugin/src/cluster/workloads.ts';
import { createClusterContents, violation } from '../../harness/plugin/cluster-contents.ts';

/** The workloads of each shop. Shop 3 has the namespace `space-3x`, and the workloads `shop-3x-0` and so on. */
const KINDS = [
  ...Array.from({ length: 11 }, () => 'Deployment'),
  'StatefulSet',
  'StatefulSet',
  'DaemonSet',
  'CronJob',
  'CronJob',
];
const NODES = ['node-0', 'node-1', 'node-2'];
const REVISIONS = 8;
const FINISHED_JOBS = 6;
/** One in this many workloads has violations. */
const VIOLATING = 4;
const NAMED_POLICY = { namespace: 'space-0x', name: 'named' };
const SHOP_NAME = /\b(space|shop)-(\d+)x/g;
const UID = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}/g;

export const WORKLOADS_OF_SHOP = KINDS.length;

interface Place {
  readonly client: ApiClient;
  readonly namespace: string;
}

type Owner = Readonly<{ apiVersion: string; kind: string; name: string; uid: unknown; controller: true }>;

export async function createAgents(client: ApiClient): Promise<void> {
  const product = await createClusterContents(client, 'runtime-enforcer');
  for (const node of NODES) await product.agent(`agent-${node}`, node);
}

/** Creates a namespace with 16 workloads, 54 pods, and one policy for all pods. */
export async function createShop(client: ApiClient, shop: number): Promise<void> {
  const namespace = `space-${shop}x`;
  const contents = await createClusterContents(client, namespace);
  const now = new Date().toISOString();
  const execs: object[] = [];
  for (const [index, kind] of KINDS.entries()) {
    const name = `shop-${shop}x-${index}`;
    const common = {
      workloadKind: kind,
      workloadName: name,
      podName: await createWorkload({ client, namespace }, kind, name),
      nodeName: NODES.at(-1),
      image: imageOf(name, 'app'),
      origin: 'entrypoint',
      caller: '/app/server',
      firstObservedTimestamp: now,
      lastObservedTimestamp: now,
    };
    if (index % VIOLATING !== 0) continue;
    const command = ['sh', '-c', `tar czf /tmp/${name}.tgz /srv`];
    execs.push(
      { ...common, executablePath: '/usr/bin/dash', reason: 'Caller', arguments: command },
      { ...common, executablePath: '/tmp/tool', reason: 'Unlisted', fileState: 'Created' },
    );
  }
  const executables = { imageFiles: 'All', drift: 'Deny', shells: 'Deny', violationArguments: 'Record' };
  const status = {
    phase: 'Ready',
    observedGeneration: 1,
    totalNodes: NODES.length,
    successfulNodes: NODES.length,
    violationCount: execs.length,
    activeViolationCount: execs.length,
    violations: execs.map((fields, id) => violation(id, '', { ...fields })),
  };
  const spec = {
    mode: shop % 2 === 0 ? 'protect' : 'monitor',
    binding: { allPods: true },
    defaultRules: { executables },
  };
  await contents.policy(`shop-${shop}x`, {}, { spec, status });
}

/** Returns the name of the workload's last pod. */
async function createWorkload(place: Place, kind: string, name: string): Promise<string> {
  const labels = { 'app.kubernetes.io/name': name, 'app.kubernetes.io/managed-by': 'Helm' };
  const podSpec = podSpecOf(name);
  const specOf = (podLabels: object) => ({
    selector: { matchLabels: podLabels },
    template: { metadata: { labels: podLabels }, spec: podSpec },
  });
  let podName = '';
  if (kind === 'CronJob') {
    const job = { template: { metadata: { labels }, spec: { ...podSpec, restartPolicy: 'Never' } } };
    const cronJob = await create(
      place,
      kind,
      { name },
      { schedule: '0 3 * * *', jobTemplate: { spec: job } },
    );
    for (let run = 0; run < FINISHED_JOBS; run++) {
      const metadata = { name: `${name}-${29_000_000 + run}`, ownerReferences: [cronJob] };
      const podLabels = { ...labels, 'job-name': metadata.name };
      podName = await createPod(place, await create(place, 'Job', metadata, job), podLabels, 'node-2');
    }
    return podName;
  }
  let owner = await create(place, kind, { name, labels }, specOf(labels));
  let podLabels: object = { ...labels, 'controller-revision-hash': randomBytes(5).toString('hex') };
  const ownerReferences = [owner];
  for (let revision = 0; kind === 'Deployment' && revision < REVISIONS; revision++) {
    const templateHash = randomBytes(5).toString('hex');
    podLabels = { ...labels, 'pod-template-hash': templateHash };
    const metadata = { name: `${name}-${templateHash}`, labels: podLabels, ownerReferences };
    owner = await create(place, 'ReplicaSet', metadata, specOf(podLabels));
  }
  for (const node of NODES) podName = await createPod(place, owner, podLabels, node);
  return podName;
}

async function create(
  { client, namespace }: Place,
  kind: string,
  metadata: object,
  spec: object,
): Promise<Owner> {
  const resource = WORKLOADS.find((each) => each.kind === kind);
  if (resource === undefined) throw new Error(`${kind} is no workload`);
  const path = collectionPath(resource, namespace);
  const created = (await client.request({ method: 'POST', path, body: { metadata, spec } })) as KubeObject;
  const { name, uid } = created.metadata;
  return { apiVersion: `${resource.group}/v1`, kind, name, uid, controller: true };
}

async function createPod({ client, namespace }: Place, owner: Owner, labels: object, nodeName: string) {
  const workload = /^shop-\d+x-\d+/.exec(owner.name)?.[0] ?? '';
  const metadata = { generateName: `${owner.name}-`, labels, ownerReferences: [owner] };
  const body = { metadata, spec: { ...podSpecOf(workload), nodeName } };
  const path = collectionPath(PODS, namespace);
  const { name } = ((await client.request({ method: 'POST', path, body })) as KubeObject).metadata;
  const now = new Date().toISOString();
  const isFinished = owner.kind === 'Job';
  const containerStatuses = body.spec.containers.map((container) => ({
    name: container.name,
    image: container.image,
    imageID: `${container.image}@sha256:${hash('sha256', container.image)}`,
    containerID: `containerd://${randomBytes(32).toString('hex')}`,
    ready: !isFinished,
    started: !isFinished,
    restartCount: 0,
    state: isFinished ? { terminated: { exitCode: 0, finishedAt: now } } : { running: { startedAt: now } },
  }));
  const types = ['PodScheduled', 'PodReadyToStartContainers', 'Initialized', 'ContainersReady', 'Ready'];
  const status = {
    phase: isFinished ? 'Succeeded' : 'Running',
    startTime: now,
    podIP: `10.244.${randomInt(255)}.${randomInt(255)}`,
    conditions: types.map((type) => ({ type, status: 'True', lastTransitionTime: now })),
    containerStatuses,
  };
  const patchType = 'application/merge-patch+json';
  await client.request({ method: 'PATCH', path: `${path}/${name}/status`, patchType, body: { status } });
  return name;
}

function podSpecOf(workload: string) {
  const containers = ['app', 'proxy'].map((name, index) => ({
    name,
    image: imageOf(workload, name),
    ports: [{ name: `${name}-http`, containerPort: 8080 + index }],
    env: ['LOG', 'DATABASE', 'CACHE', 'QUEUE', 'SEARCH', 'AUTH', 'MAIL'].flatMap((service) => [
      { name: `${service}_HOST`, value: `${service.toLowerCase()}.${workload}.svc` },
      { name: `${service}_TIMEOUT`, value: '30s' },
    ]),
    resources: { requests: { cpu: '100m', memory: '128Mi' }, limits: { memory: '256Mi' } },
    readinessProbe: { httpGet: { path: '/ready', port: 8080 + index } },
    livenessProbe: { httpGet: { path: '/live', port: 8080 + index } },
    securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
    volumeMounts: [{ name: 'config', mountPath: '/etc/app', readOnly: true }],
  }));
  return { containers, volumes: [{ name: 'config', configMap: { name: workload } }] };
}

function imageOf(workload: string, container: string): string {
  return `registry.example/${workload}/${container}:1.8`;
}

export interface StoredObject {
  readonly resource: Resource;
  /** The object as JSON. */
  readonly text: string;
}

export async function readObjects(client: ApiClient): Promise<StoredObject[]> {
  const stored: StoredObject[] = [];
  for (const resource of [NAMESPACES, WORKLOAD_POLICIES, ...WORKLOADS, PODS]) {
    const { objects } = await listAllPages(client, { path: collectionPath(resource), query: {} });
    stored.push(...objects.map((object) => ({ resource, text: JSON.stringify(object) })));
  }
  return stored;
}

export interface Copies {
  readonly shops: number;
  /**
   * Whether all shops are in the namespace `space-0x`. Only the policy of the first shop is kept then, and every pod names
   * one further policy, so that the plugin must also look for the pods that a selector misses.
   */
  readonly isTogether: boolean;
}

/** Fills an API server in memory with copies of the `storedShops` shops in `stored`. */
export function copyShops(
  stored: readonly StoredObject[],
  storedShops: number,
  { shops, isTogether }: Copies,
): MemoryApi {
  const api = createMemoryApi();
  for (const { resource, text } of stored) {
    const [first] = text.matchAll(SHOP_NAME);
    const isShared = isTogether && (resource === NAMESPACES || resource === WORKLOAD_POLICIES);
    const end = first === undefined || isShared ? 1 : shops;
    for (let shop = Number(first?.[2] ?? 0); shop < end; shop += storedShops) {
      const renamed = text
        .replaceAll(SHOP_NAME, (_, what: string) => `${what}-${isTogether && what === 'space' ? 0 : shop}x`)
        .replaceAll(UID, (uid) => hash('md5', uid + shop));
      const copy = JSON.parse(renamed) as KubeObject;
      const { namespace, name, labels } = copy.metadata;
      const metadata = { ...copy.metadata, labels: { ...labels, [POLICY_LABEL]: NAMED_POLICY.name } };
      api.put(
        objectPath({ resource, namespace, name }),
        isTogether && resource === PODS ? { ...copy, metadata } : copy,
      );
    }
  }
  if (isTogether) {
    const spec = { mode: 'protect', defaultRules: { executables: { imageFiles: 'All' } } };
    const policy = { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata: NAMED_POLICY, spec };
    api.put(objectPath({ resource: WORKLOAD_POLICIES, ...NAMED_POLICY }), policy);
  }
  return api;
}
