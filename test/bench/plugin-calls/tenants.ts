// The objects of a cluster whose namespaces each have one policy for all pods. The pods have the fields that charts and
// the kubelet usually set, because their size decides how long a list takes.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { createClusterContents, PODS, violation } from '../../harness/plugin/cluster-contents.ts';

export interface Tenants {
  readonly namespaces: number;
  /** The workloads of each namespace. The first is a DaemonSet, and the others are Deployments. */
  readonly workloads: number;
  /** Each workload has one pod on each node. */
  readonly nodes: number;
}

interface Place {
  readonly client: ApiClient;
  readonly namespace: string;
  readonly nodes: readonly string[];
}

const HASH = '6c9f8d7b54';
/** One in this many workloads has violations. */
const VIOLATING = 5;

/** Creates the namespaces `tenant-0` and so on, with the workloads `app-0` and so on, and the agents' pods. */
export async function createTenants(client: ApiClient, size: Tenants): Promise<void> {
  const nodes = Array.from({ length: size.nodes }, (_, index) => `node-${index}`);
  const product = await createClusterContents(client, 'runtime-enforcer');
  for (const node of nodes) await product.agent(`agent-${node}`, node);
  const places = Array.from({ length: size.namespaces }, (_, index) => ({
    client,
    namespace: `tenant-${index}`,
    nodes,
  }));
  await Promise.all(places.map(async (place) => await createTenant(place, size.workloads)));
}

async function createTenant(place: Place, workloads: number): Promise<void> {
  const { client, namespace, nodes } = place;
  const contents = await createClusterContents(client, namespace);
  const execs: object[] = [];
  for (let index = 0; index < workloads; index++) {
    const [name, kind] = [`app-${index}`, index === 0 ? 'DaemonSet' : 'Deployment'];
    const podName = await createWorkload(place, kind, name);
    if (index % VIOLATING !== 0) continue;
    const now = new Date().toISOString();
    const common = {
      workloadKind: kind,
      workloadName: name,
      podName,
      nodeName: nodes[0],
      image: imageOf(namespace, name),
      origin: 'entrypoint',
      caller: '/app/server',
      firstObservedTimestamp: now,
      lastObservedTimestamp: now,
    };
    const command = `tar czf /tmp/${name}.tgz /srv/${namespace}`;
    execs.push(
      { ...common, executablePath: '/usr/bin/dash', reason: 'Caller', arguments: ['sh', '-c', command] },
      { ...common, executablePath: '/tmp/tool', reason: 'Unlisted', fileState: 'Created' },
    );
  }
  const executables = { imageFiles: 'All', drift: 'Deny', shells: 'Deny', violationArguments: 'Record' };
  const status = {
    phase: 'Ready',
    observedGeneration: 1,
    totalNodes: nodes.length,
    successfulNodes: nodes.length,
    violationCount: execs.length,
    activeViolationCount: execs.length,
    violations: execs.map((fields, id) => violation(id, '', { ...fields })),
  };
  const spec = { binding: { allPods: true }, defaultRules: { executables } };
  await contents.policy('only-images', {}, { spec, status });
}

/** Creates a workload with its pods, and returns the name of the last pod. */
async function createWorkload(
  { client, namespace, nodes }: Place,
  kind: string,
  name: string,
): Promise<string> {
  const labels = { 'app.kubernetes.io/name': name, 'app.kubernetes.io/instance': namespace };
  const spec = podSpecOf(imageOf(namespace, name));
  async function createOwner(ownerKind: string, metadata: object, podLabels: object) {
    const created = (await client.request({
      method: 'POST',
      path: collectionPath(
        { group: 'apps', version: 'v1', plural: `${ownerKind.toLowerCase()}s` },
        namespace,
      ),
      body: {
        metadata: { ...metadata, labels: podLabels },
        spec: { selector: { matchLabels: podLabels }, template: { metadata: { labels: podLabels }, spec } },
      },
    })) as KubeObject;
    const { name: ownerName, uid } = created.metadata;
    return { apiVersion: 'apps/v1', kind: ownerKind, name: ownerName, uid, controller: true };
  }

  let owner = await createOwner(kind, { name }, labels);
  const podLabels = {
    ...labels,
    [kind === 'Deployment' ? 'pod-template-hash' : 'controller-revision-hash']: HASH,
  };
  if (kind === 'Deployment')
    owner = await createOwner('ReplicaSet', { name: `${name}-${HASH}`, ownerReferences: [owner] }, podLabels);
  let podName = '';
  for (const [index, nodeName] of nodes.entries()) {
    podName = `${owner.name}-x7k2${index}`;
    const path = collectionPath(PODS, namespace);
    const metadata = { name: podName, labels: podLabels, ownerReferences: [owner] };
    await client.request({ method: 'POST', path, body: { metadata, spec: { ...spec, nodeName } } });
    await client.request({
      method: 'PATCH',
      path: `${path}/${podName}/status`,
      patchType: 'application/merge-patch+json',
      body: { status: runningStatusOf(imageOf(namespace, name)) },
    });
  }
  return podName;
}

function podSpecOf(image: string) {
  const container = {
    name: 'app',
    image,
    ports: [{ name: 'http', containerPort: 8080 }],
    env: ['LOG_LEVEL', 'DATABASE_HOST', 'CACHE_HOST', 'REGION'].map((name) => ({ name, value: 'default' })),
    resources: { requests: { cpu: '100m', memory: '128Mi' }, limits: { memory: '256Mi' } },
    readinessProbe: { httpGet: { path: '/ready', port: 'http' } },
    volumeMounts: [{ name: 'config', mountPath: '/etc/app', readOnly: true }],
  };
  return { containers: [container], volumes: [{ name: 'config', configMap: { name: 'app' } }] };
}

function runningStatusOf(image: string) {
  const now = new Date().toISOString();
  const container = {
    name: 'app',
    image,
    imageID: `${image}@sha256:${'5e'.repeat(32)}`,
    containerID: `containerd://${'c4'.repeat(32)}`,
    ready: true,
    started: true,
    restartCount: 0,
    state: { running: { startedAt: now } },
  };
  const types = ['PodScheduled', 'Initialized', 'ContainersReady', 'Ready'];
  const conditions = types.map((type) => ({ type, status: 'True', lastTransitionTime: now }));
  return { phase: 'Running', startTime: now, conditions, containerStatuses: [container] };
}

function imageOf(namespace: string, name: string): string {
  return `registry.example/${namespace}/${name}:1.8`;
}
