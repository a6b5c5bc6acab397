// The cluster and the files that the examples of the reference pages use. The objects are in memory, and do not react to
// a write: no controller, node or rollout follows.
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { toPolicyCopy } from '@runtime-enforcer/api/policy/cluster-policy';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import {
  workloadPolicyObject,
  workloadPolicyProposalObject,
} from '@runtime-enforcer/api/resources/plain-object';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { learnChain, parseExecs } from '@runtime-enforcer/api/testing/learned-chains';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES, PODS } from '@runtime-enforcer/kube/resource-path';
import {
  CLUSTER_POLICIES,
  clusterPolicyOf,
  POLICIES,
  PROPOSALS,
} from '@runtime-enforcer/kubectl-plugin/cluster/objects';
import { componentPod } from '@runtime-enforcer/kubectl-plugin/testing/component-pod';
import { createFakeCluster, type FakeCluster } from '@runtime-enforcer/kubectl-plugin/testing/fake-cluster';
import {
  BASE_FILES,
  createTestDirectory,
  PROGRAM,
  writeImage,
} from '@runtime-enforcer/kubectl-plugin/testing/image-example';

/** The time at which the examples are typed. */
export const EXAMPLE_TIME = '2026-01-31T14:00:00Z';
const POLICIES_CREATED = '2026-01-30T12:00:00Z';
const PODS_CREATED = '2026-01-31T12:00:00Z';
const VIOLATED = '2026-01-31T13:45:00Z';

const NODE = 'node-1';
const IMAGE = 'example.org/shop:1.0';
const TEMPLATE_HASH = '5d8f7c9b64';
const DEPLOYMENTS = { group: 'apps', version: 'v1', plural: 'deployments' };
const REPLICA_SETS = { group: 'apps', version: 'v1', plural: 'replicasets' };
const READY = { phase: 'Ready', state: 'Ready', observedGeneration: 1, totalNodes: 1, successfulNodes: 1 };

const CLUSTER_POLICY: KubeObject = {
  apiVersion: API_VERSION,
  kind: 'ClusterWorkloadPolicy',
  metadata: { name: 'only-images', generation: 1, creationTimestamp: POLICIES_CREATED },
  spec: {
    mode: 'protect',
    namespaceSelector: {},
    executables: { imageFiles: 'All', drift: 'Deny', readOnlyVolumes: 'Allow' },
  },
  status: { state: 'Ready', observedGeneration: 1 },
};

const WEB_POLICY: KubeObject = {
  apiVersion: API_VERSION,
  kind: 'WorkloadPolicy',
  metadata: { name: 'deploy-web', namespace: 'shop' },
  spec: {
    mode: 'protect',
    rulesByContainer: {
      app: {
        executables: {
          allowed: ['/app/server', '/usr/bin/ping'],
          allowedInScripts: ['/entrypoint.sh', '/usr/bin/dash'],
          allowedShellCommands: ['ping -c1 {}'],
          drift: 'Deny',
          violationArguments: 'Record',
        },
      },
    },
  },
};

const WEB_VIOLATIONS = [
  { executablePath: '/usr/bin/curl', reason: 'Unlisted', fileState: 'Image' },
  ...['/data/2026-01.csv', '/data/2026-02.csv'].map((file) => ({
    executablePath: '/usr/bin/dash',
    reason: 'Caller',
    fileState: 'Image',
    arguments: ['sh', '-c', `gzip ${file}`],
  })),
];

const CLUSTER_POLICY_VIOLATIONS = [
  {
    executablePath: '/tmp/jna8042173596168780042.tmp',
    reason: 'Changed',
    fileState: 'Created',
    loadedAs: 'Library',
  },
];

const LEARNED_BY_REPORTS = `
  FirstProgram /entrypoint.sh
  /usr/bin/dash /usr/bin/mkdir
  /usr/bin/dash /app/reports`;
const UNUSED_EXEC = { caller: '/app/reports', path: '/usr/bin/gzip', time: '2026-01-01T12:00:00Z' };

/**
 * The namespace `shop` under the cluster policy `only-images`. The Deployment `web` has an allow-list, the Deployment
 * `reports` has a proposal, and `checkout` is a Rollout.
 */
export function createExampleShop(): FakeCluster {
  const cluster = createFakeCluster();
  cluster.put(NAMESPACES, { metadata: { name: 'shop', labels: { 'kubernetes.io/metadata.name': 'shop' } } });
  cluster.put(PODS, componentPod('agent'));
  cluster.put(PODS, componentPod('controller'));
  putDeployment(cluster, 'web', { [POLICY_LABEL]: 'deploy-web' });
  putDeployment(cluster, 'reports', {});
  putPod(cluster, { apiVersion: 'argoproj.io/v1alpha1', kind: 'Rollout', name: 'checkout' }, {});

  cluster.put(CLUSTER_POLICIES, CLUSTER_POLICY);
  const managed = workloadPolicyObject(toPolicyCopy(clusterPolicyOf(CLUSTER_POLICY), 'shop'));
  putPolicy(cluster, managed as KubeObject, 3, toViolations('reports', CLUSTER_POLICY_VIOLATIONS));
  putPolicy(cluster, WEB_POLICY, 1, toViolations('web', WEB_VIOLATIONS));

  const execs = [...parseExecs(LEARNED_BY_REPORTS), UNUSED_EXEC];
  const learned = learnChain({ execs, running: ['/app/reports'], files: {} });
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'Deployment', name: 'reports', uid: 'reports' }];
  cluster.put(PROPOSALS, {
    ...workloadPolicyProposalObject(learned),
    metadata: { name: 'deploy-reports', creationTimestamp: PODS_CREATED, ownerReferences },
  });
  // The nodes confirm each change of a policy at once.
  cluster.written = (object) => {
    const status = { ...(object['status'] as object), observedGeneration: object.metadata['generation'] };
    if (object.kind === POLICIES.kind) cluster.put(POLICIES, { ...object, status });
  };
  return cluster;
}

/** Writes `shop.tar`, `web.yaml` and `policy.yaml`, whose allow-list is out of date. Returns their temporary directory. */
export async function writeExampleFiles(): Promise<string> {
  const directory = createTestDirectory();
  const files = {
    ...BASE_FILES,
    'entrypoint.sh': '#!/bin/sh\n/usr/bin/mkdir /tmp/cache\nexec /app/server\n',
    'usr/bin/mkdir': PROGRAM,
    'app/server': PROGRAM,
  };
  const archive = await writeImage([files], { entrypoint: ['/entrypoint.sh'] }, IMAGE);
  renameSync(archive, join(directory, 'shop.tar'));
  const allowed = ['/entrypoint.sh', '/usr/bin/mkdir', '/opt/server'];
  const policy = {
    ...WEB_POLICY,
    spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed } } } },
  };
  writeFileSync(join(directory, 'policy.yaml'), yamlText(policy));
  writeFileSync(join(directory, 'web.yaml'), yamlText(toDeployment('web', { [POLICY_LABEL]: 'deploy-web' })));
  return directory;
}

function toDeployment(name: string, labels: Readonly<Record<string, string>>): KubeObject {
  const template = {
    metadata: { labels: { app: name, ...labels } },
    spec: { containers: [{ name: 'app', image: IMAGE }] },
  };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name, namespace: 'shop' },
    spec: { replicas: 1, selector: { matchLabels: { app: name } }, template },
  };
}

function putDeployment(cluster: FakeCluster, name: string, labels: Readonly<Record<string, string>>): void {
  const deployment = toDeployment(name, labels);
  cluster.put(DEPLOYMENTS, {
    ...deployment,
    metadata: { ...deployment.metadata, uid: name },
    status: { observedGeneration: 1, replicas: 1, updatedReplicas: 1, availableReplicas: 1 },
  });
  const podLabels = { app: name, 'pod-template-hash': TEMPLATE_HASH, ...labels };
  putPod(cluster, { apiVersion: 'apps/v1', kind: 'Deployment', name }, podLabels);
}

/** A running pod, and the ReplicaSet between the pod and its workload. */
function putPod(
  cluster: FakeCluster,
  workload: Readonly<Record<'apiVersion' | 'kind' | 'name', string>>,
  labels: Readonly<Record<string, string>>,
): void {
  const name = `${workload.name}-${TEMPLATE_HASH}`;
  cluster.put(REPLICA_SETS, {
    metadata: { name, uid: name, ownerReferences: [{ ...workload, uid: workload.name, controller: true }] },
  });
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'ReplicaSet', name, uid: name, controller: true }];
  cluster.put(PODS, {
    metadata: { name: toPodName(workload.name), creationTimestamp: PODS_CREATED, labels, ownerReferences },
    spec: { nodeName: NODE, containers: [{ name: 'app', image: IMAGE }] },
    status: { phase: 'Running', conditions: [{ type: 'Ready', status: 'True' }] },
  });
}

function toPodName(workloadName: string): string {
  return `${workloadName}-${TEMPLATE_HASH}-x2x4l`;
}

function putPolicy(
  cluster: FakeCluster,
  policy: KubeObject,
  pods: number,
  violations: readonly object[],
): void {
  const counts = { violationCount: violations.length * 2, activeViolationCount: violations.length };
  cluster.put(POLICIES, {
    ...policy,
    metadata: { ...policy.metadata, creationTimestamp: POLICIES_CREATED },
    status: { ...READY, ...counts, pods, violations },
  });
}

/** Denials of a Deployment's application, each with two occurrences. */
function toViolations(workloadName: string, execs: readonly object[]): object[] {
  return execs.map((exec, index) => ({
    id: index * 2,
    podName: toPodName(workloadName),
    workloadKind: 'Deployment',
    workloadName,
    containerName: 'app',
    nodeName: NODE,
    action: 'protect',
    origin: 'entrypoint',
    caller: workloadName === 'web' ? '/app/server' : '/app/reports',
    occurrences: 2,
    firstObservedTimestamp: PODS_CREATED,
    lastObservedTimestamp: VIOLATED,
    ...exec,
  }));
}
