import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { expect, it, onTestFinished } from 'vitest';
import { SILENT_LOG } from '../testing/silent.ts';
import { createKnownPolicies } from './known-policies.ts';
import { UnscheduledPods } from './unscheduled-pods.ts';
import { createBindingAdmission, markUnschedulable } from './wait-for-agent.ts';
import { Watches } from '../watches.ts';

const NAMESPACE = 'shop';
const USER = { username: 'system:kube-scheduler', uid: '', groups: [], extra: {} };

/** A cluster in which every node is new. */
function createCluster() {
  const api = createMemoryApi();
  const { client } = api;
  const watchErrors: unknown[] = [];
  const watches = new Watches({
    client,
    log: { ...SILENT_LOG, warn: (fields: object) => void watchErrors.push(fields) },
  });
  const policies = createKnownPolicies(client, watches);
  const pods = new UnscheduledPods({ client, watches, exemptNamespaces: [] });
  const admit = createBindingAdmission(policies, {
    pods,
    newNodes: { awaitsAgent: () => Promise.resolve(true) },
  });
  onTestFinished(() => watches.stop());

  function putPolicy(name: string, mode: string, allowed = ['/app'], metadata: object = {}): void {
    api.put(objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name }), {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name, namespace: NAMESPACE, ...metadata },
      spec: { mode, rulesByContainer: { app: { executables: { allowed } } } },
    });
  }

  const podPath = (name: string) => objectPath({ resource: PODS, namespace: NAMESPACE, name });
  const putPod = (name: string, policy: string, image = 'app') =>
    api.put(podPath(name), {
      metadata: { name, namespace: NAMESPACE, labels: { [POLICY_LABEL]: policy } },
      spec: { containers: [{ name: 'app', image }] },
    });

  /** Returns whether the binding is allowed, and how many requests the webhook sent for it. */
  async function bind({ metadata: { name, uid } }: KubeObject, username = USER.username) {
    const before = api.requests.length;
    const object = { metadata: { name, ...(uid !== undefined && { uid }) }, target: { name: 'new' } };
    const request = {
      uid: '1',
      kind: 'Binding',
      namespace: NAMESPACE,
      name,
      user: { ...USER, username },
      object,
      oldObject: undefined,
    };
    const { allowed } = await admit({ ...request, operation: 'CREATE' }, new AbortController().signal);
    return { allowed, requests: api.requests.length - before };
  }

  async function start(): Promise<void> {
    putPolicy('protect', 'protect');
    putPolicy('monitor', 'monitor');
    const probe = putPod('probe', 'protect');
    watches.start();
    await expect.poll(() => bind(probe)).toEqual({ allowed: false, requests: 0 });
  }

  return { api, watchErrors, podPath, putPolicy, putPod, bind, start };
}

it('decides on the binding of a known pod without a request, and follows an edit of its policy', async () => {
  const cluster = createCluster();
  const pod = cluster.putPod('web', 'monitor');
  await cluster.start();
  expect(await cluster.bind(pod)).toEqual({ allowed: true, requests: 0 });
  cluster.putPolicy('monitor', 'protect');
  await expect.poll(() => cluster.bind(pod)).toEqual({ allowed: false, requests: 0 });
});

it('does not hold back a pod whose cached policy is in temporary monitor mode', async () => {
  const cluster = createCluster();
  const until = new Date(Date.now() + 3_600_000).toISOString();
  const stored = toStoredExceptions([{ mode: 'monitor', until, temporary: true }]);
  cluster.putPolicy('paused', 'protect', ['/app'], withStoredExceptions({}, stored));
  const pod = cluster.putPod('web', 'paused');
  await cluster.start();
  expect(await cluster.bind(pod)).toEqual({ allowed: true, requests: 0 });
});

it('reads a pod and a policy that the watches have not delivered yet', async () => {
  const cluster = createCluster();
  await cluster.start();
  cluster.api.holdEvents(() => true);
  cluster.putPolicy('unseen', 'monitor');
  expect(await cluster.bind(cluster.putPod('web', 'unseen'))).toEqual({ allowed: true, requests: 2 });
});

it('does not take a new pod for the cached pod of the same name', async () => {
  const cluster = createCluster();
  cluster.putPod('db-0', 'monitor');
  await cluster.start();
  cluster.api.holdEvents(() => true);
  cluster.api.remove(cluster.podPath('db-0'));
  expect(await cluster.bind(cluster.putPod('db-0', 'protect'))).toEqual({ allowed: false, requests: 1 });
  expect(await cluster.bind({ metadata: { name: 'db-0' } })).toEqual({ allowed: false, requests: 1 });
});

it('reads a pod and a policy that are too large for the caches', async () => {
  const cluster = createCluster();
  const paths = Array.from({ length: 500 }, (_, index) => `/usr/bin/program-${index}`);
  cluster.putPolicy('large', 'protect', paths);
  const pod = cluster.putPod('web', 'large', 'x'.repeat(5_000));
  await cluster.start();
  expect(await cluster.bind(pod)).toEqual({ allowed: false, requests: 2 });
});

it('keeps only the newest 2,000 pods and policies', async () => {
  const cluster = createCluster();
  await cluster.start();
  const put = (index: number) => {
    cluster.putPolicy(`policy-${index}`, 'protect');
    return cluster.putPod(`pod-${index}`, `policy-${index}`);
  };
  const oldest = put(0);
  for (let index = 1; index < 2_000; index++) put(index);
  const newest = put(2_000);
  await expect.poll(() => cluster.bind(newest)).toEqual({ allowed: false, requests: 0 });
  expect(await cluster.bind(oldest)).toEqual({ allowed: false, requests: 2 });
});

it('does not trust a cached policy after its watch has failed', async () => {
  const cluster = createCluster();
  const pod = cluster.putPod('web', 'monitor');
  await cluster.start();
  const isPolicyWatch = ({ path }: { readonly path: string }) => path.endsWith('/workloadpolicies');
  cluster.api.intercept = (_moment, request) => {
    if (isPolicyWatch(request)) throw new Error('the API server is overloaded');
  };
  cluster.api.endWatches(isPolicyWatch);
  await expect.poll(() => cluster.watchErrors).not.toEqual([]);
  cluster.putPolicy('monitor', 'protect');
  expect(await cluster.bind(pod)).toEqual({ allowed: false, requests: 1 });
});

it('holds back a pod whose cached policy has been deleted', async () => {
  const cluster = createCluster();
  const pod = cluster.putPod('web', 'monitor');
  await cluster.start();
  cluster.api.remove(objectPath({ resource: WORKLOAD_POLICIES, namespace: NAMESPACE, name: 'monitor' }));
  await expect.poll(() => cluster.bind(pod)).toEqual({ allowed: false, requests: 1 });
});

it.each([
  ['yunikorn', 'system:serviceaccount:yunikorn:yunikorn-admin', true],
  ['gke.io/optimize-utilization-scheduler', 'system:kube-scheduler', false],
  ['default-scheduler', 'aksService', false],
])('refuses only a scheduler that is known to try again: %s', async (schedulerName, username, allowed) => {
  const cluster = createCluster();
  await cluster.start();
  const pod = cluster.api.put(cluster.podPath('driver'), {
    metadata: { labels: { [POLICY_LABEL]: 'protect' } },
    spec: { schedulerName, containers: [{ name: 'app', image: 'etl' }] },
  });
  expect(await cluster.bind(pod, username)).toMatchObject({ allowed });
});

it.each([
  ['DaemonSet', true],
  ['StatefulSet', false],
])('decides on the pod of a %s', async (kind, allowed) => {
  const cluster = createCluster();
  await cluster.start();
  const ownerReferences = [{ apiVersion: 'apps/v1', kind, name: 'logs', uid: '1', controller: true }];
  const pod = cluster.api.put(cluster.podPath('logs-0'), {
    metadata: { labels: { [POLICY_LABEL]: 'protect' }, ownerReferences },
    spec: { containers: [{ name: 'app', image: 'logs' }] },
  });
  expect(await cluster.bind(pod)).toMatchObject({ allowed });
});

it.each([
  ['Unschedulable', [{ op: 'replace', path: '/status/conditions/0/reason', value: 'Unschedulable' }]],
  ['SchedulerError', undefined],
  [undefined, undefined],
])('marks a refused pod as unschedulable only if it was so before: %s', (reason, patch) => {
  const toPod = (conditions: object[]) => ({ metadata: { name: 'web' }, status: { conditions } });
  const message = 'this pod waits for the agent of Runtime Enforcer';
  const verdict = markUnschedulable({
    uid: '1',
    kind: 'Pod',
    operation: 'UPDATE',
    namespace: NAMESPACE,
    name: 'web',
    user: USER,
    object: toPod([{ type: 'PodScheduled', reason: 'SchedulerError', message }]),
    oldObject: toPod(reason === undefined ? [] : [{ type: 'PodScheduled', reason }]),
  });
  expect(verdict).toEqual({ allowed: true, patch });
});
