import { API_VERSION } from '@runtime-enforcer/api/resources/api-names';
import { toPolicyCopy, toTrialPolicy } from '@runtime-enforcer/api/policy/cluster-policy';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { EVENTS, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import { expect, it, onTestFinished } from 'vitest';
import { CLUSTER_POLICIES, clusterPolicyOf, PODS, POLICIES } from '../../cluster/objects.ts';
import { ClusterCache } from './cluster-cache.ts';
import { parseRoute } from './route.ts';
import { toFrame } from './views.ts';

const WEB = { namespace: 'shop', name: 'web' };

it('shows the pods of a policy that it cannot read as not confirmed, and none of its rules', async () => {
  const api = createMemoryApi();
  const spec = { mode: 'protect', binding: { allPods: true }, laterField: 'Deny' };
  api.put(objectPath({ resource: POLICIES, ...WEB }), {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: WEB,
    spec,
  });
  api.put(objectPath({ resource: PODS, ...WEB }), { metadata: WEB, spec: { containers: [{ name: 'app' }] } });
  const cache = new ClusterCache(api.client, undefined);
  cache.start();
  onTestFinished(async () => await cache.stop());
  await expect
    .poll(() => cache.snapshot().namespaces, { timeout: 60_000 })
    .toMatchObject([{ rows: [{ state: 'unknown', policies: [{ name: 'web' }] }] }]);
  const route = parseRoute('view=policy&namespace=shop&name=web');
  const { view } = toFrame(cache.snapshot(), route, { context: '', scope: '' });
  expect(view).toMatchObject({ kind: 'missing' });
  expect(JSON.stringify(view)).toContain('cannot be read: spec.laterField');
});

it("says on which node a pod waits for the agent, also during the kubelet's back-off", async () => {
  const api = createMemoryApi();
  api.put(objectPath({ resource: POLICIES, ...WEB }), {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: WEB,
    spec: { mode: 'protect', binding: { allPods: true }, defaultRules: {} },
  });
  api.put(objectPath({ resource: PODS, ...WEB }), {
    metadata: WEB,
    spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
    status: { containerStatuses: [{ name: 'app', state: { waiting: { reason: 'CrashLoopBackOff' } } }] },
  });
  api.put(objectPath({ resource: EVENTS, ...WEB }), {
    metadata: WEB,
    involvedObject: { ...WEB, fieldPath: 'spec.containers{app}' },
    source: { component: 'kubelet', host: 'node-1' },
    lastTimestamp: '2026-01-01T10:00:00Z',
    reason: 'Failed',
    message: 'Error: it waits for the agent of Runtime Enforcer, which is not answering on this node',
  });
  const cache = new ClusterCache(api.client, undefined);
  cache.start();
  onTestFinished(async () => await cache.stop());
  await expect
    .poll(() => cache.snapshot().namespaces, { timeout: 60_000 })
    .toMatchObject([{ rows: [{ state: 'unknown', note: 'the pod waits for the agent on node node-1' }] }]);
});

it('never shows a status that cannot be read as free of violations', async () => {
  const api = createMemoryApi();
  api.put(objectPath({ resource: POLICIES, ...WEB }), {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: WEB,
    spec: { mode: 'protect' },
    status: { violations: 'many' },
  });
  const cache = new ClusterCache(api.client, undefined);
  cache.start();
  onTestFinished(async () => await cache.stop());
  const frameOf = (query: string) => toFrame(cache.snapshot(), parseRoute(query), { context: '', scope: '' });
  await expect
    .poll(() => frameOf('view=violations'), { timeout: 60_000 })
    .toMatchObject({
      notices: [
        expect.stringMatching(/^The states on this page are not confirmed: the cluster has no agent/),
        expect.stringContaining('"web"'),
      ],
      view: { reporting: 'unreadable' },
    });
  expect(frameOf('view=policies').view).toMatchObject({
    policies: { rows: [{ violations: null, rollout: 'notConfirmed' }] },
  });
});

it('shows what a cluster policy does, whom its exceptions cover, and the violations of its trial', async () => {
  const api = createMemoryApi();
  const spec = {
    mode: 'protect',
    executables: { imageFiles: 'All' },
    trial: { executables: { shells: 'Deny' } },
    exceptions: [
      { namespace: 'shop', container: 'app', mode: 'monitor', until: '2999-01-01T00:00:00Z' },
      { namespace: 'shop', container: 'typo', mode: 'monitor', until: '2001-01-01T00:00:00Z' },
    ],
  };
  const source = { apiVersion: API_VERSION, kind: 'ClusterWorkloadPolicy', metadata: { name: 'base' }, spec };
  api.put(objectPath({ resource: CLUSTER_POLICIES, name: 'base' }), source);
  const putPolicy = (policy: Parameters<typeof workloadPolicyObject>[0], executablePath: string) => {
    const place = { podName: 'web', containerName: 'app', nodeName: 'node-1' };
    const record = {
      id: 0,
      ...place,
      executablePath,
      action: 'monitor',
      lastObservedTimestamp: '2026-01-01T00:00:00Z',
    };
    const path = objectPath({ resource: POLICIES, namespace: 'shop', name: policy.metadata.name });
    api.put(path, { ...workloadPolicyObject(policy), status: { violations: [record] } });
  };
  putPolicy(toPolicyCopy(clusterPolicyOf(source), 'shop'), '/tmp/miner');
  const trial = toTrialPolicy(clusterPolicyOf(source), 'shop');
  if (trial !== undefined) putPolicy(trial, '/usr/bin/dash');
  api.put(objectPath({ resource: PODS, ...WEB }), {
    metadata: WEB,
    spec: { containers: [{ name: 'app', image: 'web:1' }] },
    status: { phase: 'Running' },
  });
  const cache = new ClusterCache(api.client, undefined);
  cache.start();
  onTestFinished(async () => await cache.stop());
  const route = parseRoute('view=cluster&name=base');
  await expect
    .poll(() => toFrame(cache.snapshot(), route, { context: '', scope: '' }).view, { timeout: 20_000 })
    .toMatchObject({
      rules: { effects: [expect.stringContaining('files of the image may run')] },
      exceptions: [
        { containers: 1, isOpening: true, hasEnded: false },
        { containers: 0, hasEnded: true },
      ],
      trial: {
        rules: { effects: ['a shell that the application starts is a violation'] },
        violations: { rows: [{ executable: '/usr/bin/dash' }] },
      },
    });
});
