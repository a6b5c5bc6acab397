import { POLICY_LABEL, PROMOTED_FROM_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { SHORT_KINDS } from '@runtime-enforcer/api/resources/workload';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, objectPath } from '@runtime-enforcer/kube/resource-path';
import { type ClusterContents, createClusterContents, PODS, violation } from './cluster-contents.ts';

// A company with 15 namespaces. Each has the same services, and is at one stage of the rollout.

export const COMPANY_NODES = ['node-1', 'node-2', 'node-3'] as const;

const HASH = '7d4b9c6f58';
const POD_SUFFIXES = ['x2x4l', 'k9q7m', 'b5w8z'];

/** `promoted`: the policy exists, and the workload is not bound to it. */
type Stage = 'none' | 'learning' | 'promoted' | 'monitor' | 'protect';

const STAGES: Readonly<Record<string, Stage>> = {
  analytics: 'learning',
  billing: 'monitor',
  catalog: 'monitor',
  checkout: 'protect',
  identity: 'protect',
  marketing: 'learning',
  notifications: 'learning',
  orders: 'protect',
  payments: 'protect',
  platform: 'promoted',
  reviews: 'learning',
  sandbox: 'none',
  search: 'monitor',
  shipping: 'monitor',
  support: 'learning',
};

export const COMPANY_NAMESPACES = Object.keys(STAGES);

const SERVICES = [
  { name: 'api', kind: 'Deployment', pods: 2 },
  { name: 'web', kind: 'Deployment', pods: 2 },
  { name: 'worker', kind: 'Deployment', pods: 1 },
  { name: 'gateway', kind: 'Deployment', pods: 1 },
  { name: 'exporter', kind: 'Deployment', pods: 1 },
  { name: 'db', kind: 'StatefulSet', pods: 1 },
  { name: 'cache', kind: 'DaemonSet', pods: COMPANY_NODES.length },
  { name: 'report', kind: 'CronJob', pods: 0 },
] as const;

interface CompanyWorkload extends Omit<(typeof SERVICES)[number], 'name'> {
  readonly namespace: string;
  readonly name: string;
  readonly stage: Stage;
}

type Fields = Readonly<Record<string, unknown>>;

const DENIED_DOWNLOAD = { executablePath: '/usr/bin/curl', occurrences: 1_200 };

/** By `namespace/name`. Records are spread over the pods of the workload. */
const VIOLATIONS: Readonly<Record<string, readonly Fields[]>> = {
  'payments/api': [
    DENIED_DOWNLOAD,
    DENIED_DOWNLOAD,
    { executablePath: '/tmp/update', reason: 'Changed', fileState: 'Created', parentName: 'sh' },
  ],
  'checkout/web': [{ executablePath: '/bin/sh', origin: 'exec', matchedUsers: ['alice@example.com'] }],
  'identity/db': [{ executablePath: '/usr/bin/pg_dump', origin: 'exec', matchedUsers: ['bob@example.com'] }],
  'orders/worker': [{ executablePath: '/usr/bin/gzip', occurrences: 36 }],
  'billing/api': [{ executablePath: '/usr/bin/wkhtmltopdf', occurrences: 310 }],
  'billing/worker': [{ executablePath: '/bin/bash', origin: 'exec', matchedUsers: ['carol@example.com'] }],
  'catalog/api': ['convert', 'identify', 'cwebp', 'exiftool', 'pngquant', 'ffprobe'].map((name, index) => ({
    executablePath: `/usr/bin/${name}`,
    occurrences: 900 * (index + 1),
  })),
  'catalog/db': [{ executablePath: '/usr/bin/pg_isready', origin: 'exec', occurrences: 8_640 }],
  'search/web': ['date', 'hostname', 'id', 'uname'].map((name) => ({ executablePath: `/usr/bin/${name}` })),
  'search/worker': ['tar', 'xz', 'wget'].map((name) => ({
    executablePath: `/usr/bin/${name}`,
    occurrences: 24,
  })),
  'search/cache': [{ executablePath: '/usr/bin/redis-cli', origin: 'exec', occurrences: 4_320 }],
  'shipping/gateway': ['envsubst', 'find', 'sort'].map((name) => ({
    executablePath: `/usr/bin/${name}`,
    occurrences: 4,
  })),
};

/** Proposals that need a look, by `namespace/name`: further observations, or fields of the first one. */
const UNUSUAL_LEARNING: Readonly<Record<string, { first?: Fields; more?: readonly Fields[] }>> = {
  'analytics/db': { first: { origins: ['snapshot'], firstProcess: false } },
  'marketing/web': { more: [{ executablePath: '/usr/bin/bash', origins: ['exec'], count: 1 }] },
  'support/worker': { more: [{ executablePath: '/tmp/plugin-4711', count: 1 }] },
};

export interface CompanyOptions {
  /** The number of workloads; 120 by default. */
  readonly size?: number;
}

/**
 * Creates the company in the middle of its rollout, with its pods, statuses and three agents in the namespace `security`.
 * It is for an API server without controllers, where the statuses stay as written.
 *
 * Of 120 workloads, 32 are protected, 32 monitored, 40 learning, 8 promoted and not bound, and 8 have no proposal.
 * `payments/api` has 2,400 denials of one program, and one of a changed file.
 */
export async function createCompany(client: ApiClient, { size = 120 }: CompanyOptions = {}): Promise<void> {
  await createAgents(client);
  await forEachWorkload(client, size, async (contents, workload) => {
    const { stage } = workload;
    const labels = stage === 'monitor' || stage === 'protect' ? { [POLICY_LABEL]: nameOf(workload) } : {};
    const owner = await createWorkload(client, workload, labels);
    await createPods(client, workload, labels);
    if (stage === 'learning')
      await createProposal(contents, workload, owner, UNUSUAL_LEARNING[keyOf(workload)]);
    else if (stage !== 'none') await createPolicy(contents, workload);
  });
}

/** Creates the company's workloads, each with a proposal that is ready to promote. Workload controllers create the pods. */
export async function createLearningCompany(
  client: ApiClient,
  { size = 120 }: CompanyOptions = {},
): Promise<void> {
  await forEachWorkload(client, size, async (contents, workload) => {
    await createProposal(contents, workload, await createWorkload(client, workload, {}));
  });
}

async function forEachWorkload(
  client: ApiClient,
  size: number,
  create: (contents: ClusterContents, workload: CompanyWorkload) => Promise<void>,
): Promise<void> {
  const namespaces = Object.entries(STAGES);
  await Promise.all(
    namespaces.slice(0, size).map(async ([namespace, stage], first) => {
      const contents = await createClusterContents(client, namespace);
      for (let index = 0; first + index * namespaces.length < size; index++) {
        const service = SERVICES[index % SERVICES.length] ?? SERVICES[0];
        const copy = Math.floor(index / SERVICES.length);
        const name = copy === 0 ? service.name : `${service.name}-${copy}`;
        await create(contents, { ...service, namespace, name, stage });
      }
    }),
  );
}

async function createAgents(client: ApiClient): Promise<void> {
  const namespace = 'security';
  const contents = await createClusterContents(client, namespace);
  for (const node of COMPANY_NODES) {
    const name = `agent-${node}`;
    await contents.agent(name, node);
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: PODS, namespace, name }),
      patchType: 'application/merge-patch+json',
      body: { metadata: { ownerReferences: [ownerReference('DaemonSet', 'agent')] } },
    });
  }
}

/** Returns an owner reference to it. */
async function createWorkload(client: ApiClient, workload: CompanyWorkload, labels: Fields): Promise<Fields> {
  const { namespace, name, kind, pods } = workload;
  const metadata = { labels: { app: name, ...labels } };
  const template = { metadata, spec: podSpecOf(workload) };
  const jobTemplate = {
    spec: { template: { metadata, spec: { ...template.spec, restartPolicy: 'Never' } } },
  };
  const spec =
    kind === 'CronJob'
      ? { schedule: '0 3 29 2 *', jobTemplate }
      : {
          selector: { matchLabels: { app: name } },
          template,
          ...(kind !== 'DaemonSet' && { replicas: pods }),
        };
  const group = kind === 'CronJob' ? 'batch' : 'apps';
  const created = (await client.request({
    method: 'POST',
    path: collectionPath({ group, version: 'v1', plural: `${kind.toLowerCase()}s` }, namespace),
    body: { metadata: { name, labels: { app: name, team: namespace } }, spec },
  })) as KubeObject;
  return { apiVersion: `${group}/v1`, kind, name, uid: created.metadata.uid };
}

async function createPods(client: ApiClient, workload: CompanyWorkload, labels: Fields): Promise<void> {
  const { namespace, name: app, kind } = workload;
  const owner =
    kind === 'Deployment' ? ownerReference('ReplicaSet', `${app}-${HASH}`) : ownerReference(kind, app);
  for (const { name, nodeName } of podsOf(workload)) {
    const revision = {
      [kind === 'Deployment' ? 'pod-template-hash' : 'controller-revision-hash']: HASH,
      ...(kind === 'StatefulSet' && { 'statefulset.kubernetes.io/pod-name': name }),
    };
    await client.request({
      method: 'POST',
      path: collectionPath(PODS, namespace),
      body: {
        metadata: { name, labels: { app, ...labels, ...revision }, ownerReferences: [owner] },
        spec: { ...podSpecOf(workload), nodeName },
      },
    });
  }
}

async function createProposal(
  contents: ClusterContents,
  workload: CompanyWorkload,
  owner: Fields,
  { first = {}, more = [] }: (typeof UNUSUAL_LEARNING)[string] = {},
): Promise<void> {
  const pods = podsOf(workload);
  const [server, ...others] = pathsOf(workload).map((executablePath) => ({ executablePath }));
  const observations = [{ ...server, firstProcess: true, ...first }, ...others, ...more].map(
    (fields: Fields): Fields => ({
      containerName: 'app',
      count: 14,
      firstSeen: minutesAgo(2_880),
      lastSeen: minutesAgo(30),
      origins: ['entrypoint'],
      pods: pods.length > 0 ? pods.map(({ name }) => name) : [`${workload.name}-29500000-x2x4l`],
      nodes: COMPANY_NODES,
      images: [imageOf(workload)],
      ...fields,
    }),
  );
  const allowed = observations.map((each) => String(each['executablePath']));
  await contents.proposal(
    nameOf(workload),
    { app: allowed },
    { metadata: { ownerReferences: [owner] }, status: { observations } },
  );
}

async function createPolicy(contents: ClusterContents, workload: CompanyWorkload): Promise<void> {
  const name = nameOf(workload);
  const mode = workload.stage === 'protect' ? 'protect' : 'monitor';
  const pods = podsOf(workload);
  const violations = (VIOLATIONS[keyOf(workload)] ?? []).map((fields, id) => {
    const pod = pods[id % pods.length];
    const lastSeen = minutesAgo(workload.namespace.length + 3 * id);
    return violation(id, '', {
      workloadKind: workload.kind,
      workloadName: workload.name,
      podName: pod?.name,
      nodeName: pod?.nodeName,
      action: mode,
      origin: 'entrypoint',
      caller: fields['origin'] === undefined ? `/app/${workload.name}` : 'Runtime',
      parentName: workload.name,
      image: imageOf(workload),
      firstObservedTimestamp: fields['occurrences'] === undefined ? lastSeen : minutesAgo(150 + 7 * id),
      lastObservedTimestamp: lastSeen,
      ...fields,
    });
  });
  const status = {
    phase: 'Ready',
    observedGeneration: 1,
    totalNodes: COMPANY_NODES.length,
    successfulNodes: COMPANY_NODES.length,
    violationCount: violations.reduce((sum, each) => sum + Number(each['occurrences']), 0),
    activeViolationCount: violations.length,
    violations,
  };
  const executables = { allowed: pathsOf(workload), drift: 'Deny' };
  const metadata = { labels: { [PROMOTED_FROM_LABEL]: name } };
  await contents.policy(
    name,
    {},
    { metadata, spec: { mode, rulesByContainer: { app: { executables } } }, status },
  );
}

function podsOf({ name, kind, pods }: CompanyWorkload) {
  const prefix = kind === 'Deployment' ? `${name}-${HASH}` : name;
  return POD_SUFFIXES.slice(0, pods).map((suffix, index) => ({
    name: `${prefix}-${kind === 'StatefulSet' ? index : suffix}`,
    nodeName: COMPANY_NODES[(name.length + index) % COMPANY_NODES.length],
  }));
}

function podSpecOf(workload: CompanyWorkload) {
  return { containers: [{ name: 'app', image: imageOf(workload) }] };
}

function pathsOf({ name }: CompanyWorkload): readonly string[] {
  return [`/app/${name}`, '/app/healthcheck', '/app/migrate'];
}

function imageOf({ namespace, name }: CompanyWorkload): string {
  return `registry.example/${namespace}/${name}:2.4`;
}

/** The name of its proposal and its policy. */
function nameOf({ kind, name }: CompanyWorkload): string {
  return `${SHORT_KINDS[kind]}-${name}`;
}

function keyOf({ namespace, name }: CompanyWorkload): string {
  return `${namespace}/${name}`;
}

function ownerReference(kind: string, name: string) {
  return { apiVersion: 'apps/v1', kind, name, uid: name, controller: true };
}

function minutesAgo(minutes: number): string {
  return new Date(Date.now() - minutes * 60_000).toISOString();
}
