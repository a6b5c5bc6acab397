import { CLUSTER_POLICY_LABEL, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { statusOf } from '@runtime-enforcer/controller/status/known-policy';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { afterAll, beforeAll } from 'vitest';
import type { Browser } from 'playwright-core';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import {
  type ClusterContents,
  createClusterContents,
  violation,
  violationStatus,
} from '../../harness/plugin/cluster-contents.ts';
import { launchChromium } from '../../harness/plugin/chromium.ts';
import {
  createUser,
  READ_POLICIES,
  startUi,
  type UiProcess,
  type User,
  WRITER,
} from '../../harness/plugin/ui-process.ts';

const HASH = '7d4b9c6f58';
const POD_SUFFIXES = ['x2x4l', 'k9q7m'];
const READY = { observedGeneration: 1, totalNodes: 3, successfulNodes: 3 };

export interface Example {
  readonly plane: ControlPlane;
  readonly shop: ClusterContents;
  readonly browser: Browser;
  /** May change policies in all namespaces. */
  readonly writer: User;
  readonly ui: UiProcess;
}

/** Provides the tests of a file with workloads in every state. No controller runs, so the statuses stay as written. */
export function useExample(): () => Example {
  return useCluster(async (client, shop) => {
    await fillShop(shop);
    await fillPayments(await createClusterContents(client, 'payments'));
    await createAgents(client, 'security');
  });
}

/** Provides the tests of a file with an API server that `fill` has filled, the page and a browser. */
export function useCluster(fill: (client: ApiClient, shop: ClusterContents) => Promise<void>): () => Example {
  let example: Example;
  const stops: (() => Promise<void>)[] = [];
  beforeAll(async () => {
    const plane = await startControlPlane({ apiServerArguments: ['--allow-privileged=true'] });
    stops.push(async () => await plane.stop());
    const { client } = plane.admin;
    await installCustomResources(client);
    const shop = await createClusterContents(client, 'shop');
    await fill(client, shop);
    const patchAll = { apiGroups: ['apps', 'batch'], resources: ['*'], verbs: ['patch'] };
    const readCluster = { ...READ_POLICIES, resources: ['clusterworkloadpolicies'] };
    const writer = await createUser(plane, 'writer', { clusterRules: [...WRITER, patchAll, readCluster] });
    const ui = await startUi(writer);
    stops.push(ui.stop);
    const browser = await launchChromium();
    stops.push(async () => await browser.close());
    example = { plane, shop, browser, writer, ui };
  });
  afterAll(async () => {
    for (const stop of stops.toReversed()) await stop();
  });
  return () => example;
}

async function fillShop(shop: ClusterContents): Promise<void> {
  await createWorkload(shop, 'search');
  await createWorkload(shop, 'web');
  const observations = [
    observed('/app/server', { firstProcess: true }),
    observed('/app/healthcheck', { origins: ['probe'], count: 8_640, lastSeen: minutesAgo(1) }),
    observed('/usr/bin/bash', { origins: ['exec'], count: 1, firstSeen: minutesAgo(300) }),
    observed('/opt/render/1.8.2/thumbnail'),
    observed('/opt/render/1.9.0/thumbnail'),
  ];
  await shop.proposal(
    'deploy-web',
    { app: observations.map((each) => each.executablePath) },
    { status: { observations } },
  );
  await createBound(
    shop,
    'cart',
    'monitor',
    violationStatus([
      violation(0, '/app/exporter', { ...occurred('cart', 205, 120), origin: 'snapshot', occurrences: 2 }),
      violation(1, '/app/migrate', { ...occurred('cart', 150, 35), occurrences: 12 }),
    ]),
  );
  await createBound(
    shop,
    'checkout',
    'protect',
    violationStatus([
      ...podsOf('checkout').map((podName, id) =>
        violation(id, '/usr/bin/curl', {
          ...occurred('checkout', 75, 2),
          podName,
          action: 'protect',
          occurrences: 21,
        }),
      ),
      violation(2, '/tmp/update', {
        ...occurred('checkout', 14, 14),
        action: 'protect',
        reason: 'Changed',
        fileState: 'Created',
      }),
    ]),
  );
}

/** Gives the shop a managed policy, which denied the exec that the cart's own policy reported. */
export async function addClusterPolicy({ shop }: Example): Promise<void> {
  const cart = statusOf((await shop.get(WORKLOAD_POLICIES, 'deploy-cart')) ?? { metadata: { name: '' } });
  const denied = { ...cart.violations.at(-1), id: 0, action: 'protect', fileState: 'Volume' };
  const executables = { imageFiles: 'All', drift: 'Deny' };
  await shop.policy(
    'cluster-policy',
    {},
    {
      metadata: { labels: { [CLUSTER_POLICY_LABEL]: 'only-images' } },
      spec: { mode: 'protect', binding: { allPods: true }, defaultRules: { executables } },
      status: { ...violationStatus([denied]), ...READY },
    },
  );
}

async function fillPayments(payments: ClusterContents): Promise<void> {
  for (const name of ['gateway', 'invoices', 'refunds'])
    await createBound(payments, name, 'protect', { phase: 'Ready' });
  const nodesWithIssues = { 'node-1': { code: 'Failed', message: 'the allow-list map is full' } };
  await createBound(payments, 'ledger', 'protect', {
    phase: 'Failed',
    successfulNodes: 2,
    failedNodes: 1,
    nodesWithIssues,
  });
}

async function createAgents(client: ApiClient, namespace: string): Promise<void> {
  const contents = await createClusterContents(client, namespace);
  for (const node of ['node-1', 'node-2', 'node-3']) {
    const name = `agent-${node}`;
    await contents.agent(name, node);
    await client.request({
      method: 'PATCH',
      path: objectPath({ resource: PODS, namespace, name }),
      patchType: 'application/merge-patch+json',
      body: { metadata: ownedBy('DaemonSet', 'agent') },
    });
  }
}

function ownedBy(kind: string, name: string) {
  return { ownerReferences: [{ apiVersion: 'apps/v1', kind, name, uid: name, controller: true }] };
}

async function createBound(
  contents: ClusterContents,
  name: string,
  mode: string,
  status: Readonly<Record<string, unknown>>,
): Promise<void> {
  const counts = status['phase'] === 'Failed' ? { ...READY, ...status } : { ...status, ...READY };
  const executables = { allowed: ['/app/healthcheck', '/app/server'], drift: 'Deny' };
  await contents.policy(
    `deploy-${name}`,
    {},
    { spec: { mode, rulesByContainer: { app: { executables } } }, status: counts },
  );
  await createWorkload(contents, name, { [POLICY_LABEL]: `deploy-${name}` });
}

async function createWorkload(contents: ClusterContents, name: string, labels = {}): Promise<void> {
  await contents.deployment(name, { template: labels });
  const metadata = ownedBy('ReplicaSet', `${name}-${HASH}`);
  for (const pod of podsOf(name))
    await contents.pod(pod, {
      labels: { app: name, ...labels, 'pod-template-hash': HASH },
      metadata,
    });
}

function observed(executablePath: string, more = {}) {
  return {
    containerName: 'app',
    executablePath,
    count: 14,
    firstSeen: minutesAgo(2_880),
    lastSeen: minutesAgo(300),
    origins: ['entrypoint'],
    pods: podsOf('web'),
    nodes: ['node-1'],
    images: ['registry.example/web:2.4'],
    ...more,
  };
}

function occurred(workloadName: string, firstMinutes: number, lastMinutes: number) {
  return {
    workloadKind: 'Deployment',
    workloadName,
    podName: podsOf(workloadName)[0],
    parentName: 'server',
    image: `registry.example/${workloadName}:1.7`,
    firstObservedTimestamp: minutesAgo(firstMinutes),
    lastObservedTimestamp: minutesAgo(lastMinutes),
  };
}

function podsOf(workload: string): string[] {
  return POD_SUFFIXES.map((suffix) => `${workload}-${HASH}-${suffix}`);
}

export function minutesAgo(minutes: number): string {
  return new Date(Date.now() - minutes * 60_000).toISOString();
}
