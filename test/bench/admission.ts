import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { REQUIRED_PLUGINS_ANNOTATION } from '@runtime-enforcer/kubectl-plugin/doctor/required-plugins';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { collectionPath, PODS, type Resource } from '@runtime-enforcer/kube/resource-path';
import { CHART } from '../../tools/host/repository.ts';
import { UNTAGGED_RELEASES } from '../harness/released/releases.ts';
import { type ControlPlane, startControlPlane } from '../harness/control-plane/control-plane.ts';
import { installCustomResources } from '../harness/control-plane/custom-resources.ts';
import { chartObjects, createAll } from '../harness/controller/chart-objects.ts';
import { startCpuClock } from '../harness/host-agent/host-process.ts';
import { extractRelease } from '../harness/released/released-sources.ts';
import { eventually } from '../harness/runner/eventually.ts';
import { createReport, type Measured } from './figure.ts';

/** The last release whose chart ran a mutation for every policy of the namespace. */
const COMPARED_RELEASE = UNTAGGED_RELEASES[8];
const POLICY_COUNT = 200;
/** A series of objects takes this much processor time, so that it includes garbage collections. */
const SERIES_SECONDS = 2;
const MAX_OBJECTS = 30;
/** The fastest series counts, because a growing heap and other processes only add time. */
const SERIES_COUNT = 4;
const JOBS = { group: 'batch', version: 'v1', plural: 'jobs' };

/** The namespaces, each with the `binding` of its policies. The namespace `empty` has no policies. */
const BINDINGS = { plain: {}, automatic: { autoBind: true } };

const POD_SPEC = {
  restartPolicy: 'Never',
  containers: ['app', 'proxy'].map((name) => ({
    name,
    image: `example.org/${name}:1`,
    ports: [{ containerPort: name === 'app' ? 8080 : 8443 }],
    resources: { requests: { cpu: '100m', memory: '128Mi' }, limits: { memory: '256Mi' } },
    readinessProbe: { httpGet: { path: '/ready', port: 8080 } },
    env: Array.from({ length: 20 }, (_, index) => ({ name: `SETTING_${index}`, value: 'x'.repeat(52) })),
  })),
};

function createPod(deployment: string, labels: object = {}): object {
  const owner = { apiVersion: 'apps/v1', kind: 'ReplicaSet', name: `${deployment}-5d59d67564` };
  return {
    metadata: {
      name: 'new',
      labels: { 'pod-template-hash': '5d59d67564', ...labels },
      ownerReferences: [{ ...owner, uid: 'u', controller: true }],
    },
    spec: POD_SPEC,
  };
}

const POD = createPod('web');
/** The last policy of the namespace `automatic` binds this pod. */
const BOUND_POD = createPod(`app-${POLICY_COUNT}`);
const LABELLED_POD = createPod('web', { [POLICY_LABEL]: 'deploy-web' });
const JOB = { metadata: { name: 'new' }, spec: { template: { spec: POD_SPEC } } };

/**
 * Measures the processor time that a real API server spends on a new pod or Job of 4 KB, in a namespace with 200
 * policies. It compares the mutating admission policies of the chart with those of an earlier release.
 */
export async function benchAdmission(report: (measured: Measured) => void): Promise<void> {
  const figure = createReport('admission', report);
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-admission-'));
  try {
    await extractRelease(COMPARED_RELEASE, directory, ['charts']);
    const before = await measureChart(join(directory, 'charts/runtime-enforcer'));
    for (const [name, nowMs] of await measureChart(CHART)) {
      const beforeMs = before.get(name) ?? NaN;
      figure(`${name}_before_ms`, Math.round(beforeMs), 'ms');
      figure(`${name}_ms`, Math.round(nowMs), 'ms');
      figure(`${name}_ratio`, Number((nowMs / beforeMs).toFixed(3)), 'ratio');
    }
  } finally {
    await rm(directory, { recursive: true });
  }
}

/** Returns the milliseconds for one object, by the name of the case. */
async function measureChart(chart: string): Promise<Map<string, number>> {
  const plane = await startControlPlane();
  const { client } = plane.admin;
  const timesMs = new Map<string, number>();
  try {
    await createPolicies(plane);
    await createAll(client, await chartObjects('admission/auto-bind.yaml', {}, chart));
    await eventually('automatic binding is in force', async () => {
      const { metadata } = await admit(plane, PODS, 'automatic', BOUND_POD);
      return metadata.labels?.[POLICY_LABEL];
    });
    timesMs.set('pod_without_policies', await measure(plane, PODS, 'empty', POD));
    timesMs.set('pod', await measure(plane, PODS, 'plain', POD));
    timesMs.set('pod_among_automatic', await measure(plane, PODS, 'automatic', POD));
    timesMs.set('bound_pod', await measure(plane, PODS, 'automatic', BOUND_POD));
    timesMs.set('labelled_pod', await measure(plane, PODS, 'plain', LABELLED_POD));
    timesMs.set('job', await measure(plane, JOBS, 'plain', JOB));

    await createAll(client, await chartObjects('admission/required-plugin.yaml', {}, chart));
    await eventually('the NRI plugin is required', async () => {
      const { metadata } = await admit(plane, PODS, 'empty', LABELLED_POD);
      return metadata.annotations?.[REQUIRED_PLUGINS_ANNOTATION];
    });
    timesMs.set('nri_pod', await measure(plane, PODS, 'plain', POD));
    timesMs.set('nri_labelled_pod', await measure(plane, PODS, 'plain', LABELLED_POD));
    return timesMs;
  } finally {
    await plane.stop();
  }
}

async function createPolicies(plane: ControlPlane): Promise<void> {
  const { client } = plane.admin;
  await installCustomResources(client);
  await plane.serviceAccount('empty', 'default');
  for (const [namespace, binding] of Object.entries(BINDINGS)) {
    await plane.serviceAccount(namespace, 'default');
    for (let index = 1; index <= POLICY_COUNT; index++) {
      await client.request({
        method: 'POST',
        path: collectionPath(WORKLOAD_POLICIES, namespace),
        body: {
          apiVersion: API_VERSION,
          kind: 'WorkloadPolicy',
          metadata: { name: `deploy-app-${index}` },
          spec: { mode: 'monitor', binding },
        },
      });
    }
  }
}

/** Returns the object as admission has changed it, without storing it. */
async function admit(plane: ControlPlane, resource: Resource, namespace: string, body: object) {
  const path = collectionPath(resource, namespace);
  const query = { dryRun: 'All' };
  return (await plane.admin.client.request({ method: 'POST', path, query, body })) as KubeObject;
}

async function measure(
  plane: ControlPlane,
  resource: Resource,
  namespace: string,
  body: object,
): Promise<number> {
  const meansMs: number[] = [];
  while (meansMs.length < SERIES_COUNT) {
    const usedSeconds = startCpuClock([plane.apiServer.pid]);
    let count = 0;
    while (count < MAX_OBJECTS && usedSeconds() < SERIES_SECONDS) {
      await admit(plane, resource, namespace, body);
      count++;
    }
    meansMs.push((usedSeconds() * 1_000) / count);
  }
  return Math.min(...meansMs);
}
