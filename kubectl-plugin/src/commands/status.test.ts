import { API_VERSION, POLICY_LABEL, PRODUCT, PRODUCT_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { describe, expect, it } from 'vitest';
import { PODS, POLICIES } from '../cluster/objects.ts';
import { CRON_JOBS } from '../cluster/workloads.ts';
import { MUTATING_WEBHOOKS } from '../cluster/components.ts';
import { componentPod } from '../testing/component-pod.ts';
import { createFakeCluster, type FakeCluster } from '../testing/fake-cluster.ts';

function putPolicy(cluster: FakeCluster, name: string, mode: string): void {
  const status = { phase: 'Ready', observedGeneration: 1, totalNodes: 1 };
  const spec = { mode, defaultRules: {} };
  cluster.put(POLICIES, {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { name },
    spec,
    status,
  });
}

function clusterOfTwo() {
  const cluster = createFakeCluster();
  for (const namespace of ['shop', 'bank']) {
    cluster.put(POLICIES, {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name: 'web', namespace },
      spec: { mode: 'protect', rulesByContainer: {} },
    });
    cluster.put(PODS, {
      metadata: { name: `${namespace}-0`, namespace, labels: { [POLICY_LABEL]: 'web' } },
      spec: { nodeName: 'node-1' },
    });
  }
  return cluster;
}

describe('status', () => {
  it('counts every pod in one state, and keeps the previous fields', async () => {
    const cluster = createFakeCluster();
    const putPod = (name: string, labels: object, more: object = {}) =>
      cluster.put(PODS, {
        metadata: { name, labels },
        spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
        ...more,
      });
    for (const mode of ['protect', 'monitor']) {
      putPolicy(cluster, mode, mode);
      putPod(mode, { [POLICY_LABEL]: mode });
    }
    const agent = { [PRODUCT_LABEL]: PRODUCT, 'app.kubernetes.io/component': 'agent' };
    putPod('agent', agent, { status: { conditions: [{ type: 'Ready', status: 'True' }] } });
    putPod('free', {});
    putPod('done', {}, { status: { phase: 'Succeeded' } });
    putPod('lost', { [POLICY_LABEL]: 'absent' });
    putPod(
      'silent',
      { [POLICY_LABEL]: 'protect' },
      { spec: { nodeName: 'node-2', containers: [{ name: 'app' }] } },
    );
    expect((await cluster.run('status')).stdout).toContain(
      '1 protected, 1 monitored, 1 without a policy, 1 exempt, 1 not enforceable, 1 not confirmed',
    );
    expect(JSON.parse((await cluster.run('status -o json')).stdout)).toMatchObject({
      pods: { enforced: 2, notEnforced: 2, pending: 0, finished: 0, withoutPolicy: 1 },
    });
    expect((await cluster.run('status --pods')).stdout).toMatch(/silent .* not confirmed: no agent is ready/);
  });

  it.each([
    { conditions: [{ type: 'Ready', status: 'False', lastTransitionTime: '2026-01-01T10:00:00Z' }] },
    { phase: 'Failed', reason: 'Evicted' },
  ])('marks the containers that started after their agent got the status %j', async (status) => {
    const cluster = createFakeCluster();
    putPolicy(cluster, 'web', 'protect');
    const agent = componentPod('agent');
    cluster.put(PODS, {
      ...agent,
      metadata: { ...agent.metadata, creationTimestamp: '2026-01-01T10:00:00Z' },
      status,
    });
    for (const [name, time] of Object.entries({ older: '09:00:00', newer: '10:05:00' })) {
      cluster.put(PODS, {
        metadata: { name, labels: { [POLICY_LABEL]: 'web' } },
        spec: { nodeName: 'node-1', containers: [{ name: 'app' }] },
        status: {
          containerStatuses: [{ name: 'app', state: { running: { startedAt: `2026-01-01T${time}Z` } } }],
        },
      });
    }
    const { stdout } = await cluster.run('status --pods');
    expect(stdout).toMatch(/older .* not confirmed: no agent is ready/);
    expect(stdout).toMatch(/newer .* not confirmed: container app may run unchecked/);
  });

  it('counts the policies of a restarting agent as not confirmed', async () => {
    const cluster = createFakeCluster();
    putPolicy(cluster, 'web', 'protect');
    const status = {
      phase: 'Failed',
      observedGeneration: 1,
      nodesWithIssues: { 'node-1': { code: 'Missing' } },
    };
    cluster.put(POLICIES, { ...cluster.get(POLICIES, 'web'), status });
    cluster.put(PODS, componentPod('agent', { isReady: false }));
    const { stdout, stderr } = await cluster.run('status');
    expect(stdout).toContain('0 ready, 1 not confirmed, 0 failed');
    expect(stderr).toContain('kubectl runtime-enforcer doctor');
  });

  it('says first that the product was uninstalled, and counts no policy as ready', async () => {
    const cluster = createFakeCluster();
    putPolicy(cluster, 'web', 'protect');
    for (const line of ['status', 'policy show protection', 'violations'])
      expect((await cluster.run(line)).stderr).toMatch(
        /^warning: the cluster has no agent and no controller/,
      );
    expect((await cluster.run('status')).stdout).toContain('0 ready, 1 not confirmed');
  });

  it("does not take a tenant's pod with the product's labels for an agent", async () => {
    const cluster = createFakeCluster();
    const labels = { [PRODUCT_LABEL]: PRODUCT, 'app.kubernetes.io/component': 'agent' };
    for (const namespace of ['shop', 'enforcer'])
      cluster.put(PODS, {
        metadata: { name: 'agent', namespace, labels },
        spec: { containers: [{ name: 'app' }] },
      });
    cluster.put(MUTATING_WEBHOOKS, {
      metadata: { name: 'enforcer', labels: { [PRODUCT_LABEL]: PRODUCT } },
      webhooks: [{ clientConfig: { service: { namespace: 'enforcer' } } }],
    });
    expect((await cluster.run('status -A')).stdout).toContain('1 without a policy, 1 exempt');
  });

  it('lists a CronJob between its runs, and does not call its policy in force', async () => {
    const cluster = createFakeCluster();
    putPolicy(cluster, 'backup', 'protect');
    const template = {
      metadata: { labels: { [POLICY_LABEL]: 'backup' } },
      spec: { containers: [{ name: 'app' }] },
    };
    cluster.put(CRON_JOBS, { metadata: { name: 'backup' }, spec: { jobTemplate: { spec: { template } } } });
    expect((await cluster.run('policy show protection')).stdout).toMatch(
      /shop\/backup +CronJob +backup +Protect/,
    );
    expect((await cluster.run('policy protect backup --wait')).stdout).toContain(
      'known on the only node. No pod uses it.',
    );
  });

  it.each([
    ['', 'shop', 1],
    [' -n bank', 'bank', 1],
    [' -A', 'all', 2],
    [' -n bank -A', 'all', 2],
  ])('reports the namespace that "status%s" selects', async (flags, namespace, policies) => {
    const cluster = clusterOfTwo();
    const { stdout } = await cluster.run(`status${flags}`);
    expect(stdout).toContain(`Namespace:  ${namespace}\n`);
    expect(stdout).toContain(`Policies:   ${policies} (`);
    const pods = await cluster.run(`status --pods --no-headers${flags}`);
    expect(pods.stdout.trimEnd().split('\n')).toHaveLength(policies);
  });
});
