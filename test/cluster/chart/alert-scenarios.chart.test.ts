// Plays failures on the cluster in memory, scrapes that cluster once a minute, and gives the samples to the chart's rules
// in promtool. The controller's metrics are real. Those of kube-state-metrics are derived from the pods and nodes.
import { PRODUCT } from '@runtime-enforcer/api/resources/api-names';
import { collectionPath, objectPath, PODS } from '@runtime-enforcer/kube/resource-path';
import { describe, expect, it } from 'vitest';
import { type MemoryCluster, startCluster } from '../../harness/memory-cluster/cluster.ts';
import { toPolicyFor } from '../../harness/memory-cluster/container-policy.ts';
import { MESH_LABEL, MESH_SIDECAR, type PodObject } from '../../harness/memory-cluster/workload-objects.ts';
import { AGENT_POD, agentReady } from './alert-cases.ts';
import type { Sample } from './alert-histories.ts';
import { EVER_FIRED, FIRING, runTests, testOf } from './alert-rules.ts';

const LOST_PROTECTION = 'RuntimeEnforcerWorkloadLostProtection';
const CONTROLLER_METRICS = [
  'runtime_enforcer_controller_leader',
  'runtime_enforcer_controller_excluded_node',
  'runtime_enforcer_workloads',
  'runtime_enforcer_workload_protection',
  'runtime_enforcer_workloads_lost_protection',
];

class Scraper {
  readonly samples = new Map<string, Sample[]>();
  readonly #cluster: MemoryCluster;
  #scrapes = 0;

  constructor(cluster: MemoryCluster) {
    this.#cluster = cluster;
  }

  /** The minute of the latest scrape. */
  get minute(): number {
    return this.#scrapes - 1;
  }

  /** Lets some minutes pass, with a scrape at the end of each minute. */
  async run(minutes: number): Promise<void> {
    for (let left = minutes; left > 0; left--) {
      await this.#cluster.advance('1m');
      const values = new Map([...(await this.#readController()), ...this.#readKubeState()]);
      for (const series of values.keys()) {
        if (!this.samples.has(series))
          this.samples.set(
            series,
            Array.from({ length: this.#scrapes }, () => '_'),
          );
      }
      for (const [series, samples] of this.samples)
        samples.push(values.get(series) ?? (typeof samples.at(-1) === 'number' ? 'stale' : '_'));
      this.#scrapes++;
    }
  }

  async #readController(): Promise<Map<string, number>> {
    const values = new Map<string, number>();
    for (const name of CONTROLLER_METRICS) {
      for (const { labels, value } of await this.#cluster.controller.series(name)) {
        const pairs = Object.entries(labels).filter(([, text]) => text !== '');
        values.set(`${name}{${pairs.map(([label, text]) => `${label}="${text}"`).join(', ')}}`, value);
      }
    }
    return values;
  }

  #readKubeState(): Map<string, number> {
    const values = new Map(this.#cluster.nodes.map(({ name }) => [`kube_node_info{node="${name}"}`, 1]));
    for (const { metadata, spec, status } of listAgentPods(this.#cluster)) {
      const pod = `AGENT-DAEMONSET-${metadata.name.replaceAll('-', '')}`;
      values.set(`kube_pod_info{${AGENT_POD}, node="${spec.nodeName}", pod="${pod}"}`, 1);
      const ready = status?.conditions?.find(({ type }) => type === 'Ready');
      if (ready !== undefined) values.set(agentReady(pod), ready.status === 'True' ? 1 : 0);
    }
    return values;
  }
}

function listAgentPods({ api }: MemoryCluster): PodObject[] {
  const pods = api.list(collectionPath(PODS, PRODUCT)) as PodObject[];
  return pods.filter(({ metadata }) => metadata.labels?.['app.kubernetes.io/component'] === 'agent');
}

it('pages once within 15 minutes for a node whose kubelet rejects every pod of the agent', async () => {
  const cluster = await startCluster();
  const scraper = new Scraper(cluster);
  const [, node] = cluster.nodes;
  await scraper.run(1);
  await node.agent.stop();
  // The DaemonSet doubles its delay after each failed pod. These are the minutes that its pods last.
  for (const [index, minutes] of [1, 1, 2, 4, 7].entries()) {
    const previous = listAgentPods(cluster).find(({ spec }) => spec.nodeName === node.name);
    const { metadata, spec } = previous ?? expect.fail('the node has no agent pod');
    cluster.api.remove(objectPath({ resource: PODS, namespace: PRODUCT, name: metadata.name }));
    cluster.api.put(objectPath({ resource: PODS, namespace: PRODUCT, name: `rejected-${index}` }), {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { labels: metadata.labels },
      spec,
      status: { phase: 'Failed', reason: 'Evicted' },
    });
    await scraper.run(minutes);
  }
  await cluster.stop();

  const page = 'count(ALERTS{alertstate="firing", severity="critical", node="node-2"})';
  await runTests(
    ['RuntimeEnforcerAgentDown', 'RuntimeEnforcerNodeWithoutAgent'],
    [testOf('rejected pods', scraper.samples, 15, { [page]: 1, [EVER_FIRED]: 1 })],
  );
});

describe('the alert on lost protection', () => {
  async function startProtectedCluster() {
    const cluster = await startCluster({ learning: true, statusInterval: '30s' });
    await cluster.run('protect cluster --mode protect --yes');
    return { cluster, scraper: new Scraper(cluster) };
  }

  /** Protects the Deployment `web` with its own policy, and then creates it again without the policy label. */
  async function loseLabel(cluster: MemoryCluster, scraper: Scraper): Promise<void> {
    const web = await cluster.deploy('web');
    await cluster.untilQuiet();
    await cluster.run('protect deploy/web --yes');
    await cluster.run('protect deploy/web --mode protect --yes');
    await scraper.run(2);
    expect(web.pod.decide('/usr/bin/curl')).toMatchObject({ verdict: 'denied' });
    await web.delete();
    await cluster.untilQuiet();
    expect((await cluster.deploy('web')).exec('/usr/bin/curl')).toBe('allowed');
  }

  it('names a workload that has lost its own policy and keeps the cluster policy, also after a restart of the controller', async () => {
    const { cluster, scraper } = await startProtectedCluster();
    await loseLabel(cluster, scraper);
    await cluster.controller.restart();
    await scraper.run(11);
    await cluster.stop();

    const { samples, minute } = scraper;
    const expected = {
      exp_labels: { severity: 'warning', namespace: 'shop', k8s_namespace_name: 'shop' },
      exp_annotations: {
        summary: 'A workload in namespace shop has lost its protection',
        description:
          'A workload is no longer protected by a policy that protected it within the last hour, or an unprotected workload with the same image has replaced it. ' +
          'Programs that the policy denied may now run. ' +
          'Deployment web is no longer protected by policy deploy-web. ' +
          'To see the state and the policies of each workload, run: kubectl runtime-enforcer workloads -n shop',
      },
    };
    const alertTest = { alertname: LOST_PROTECTION, eval_time: `${minute}m`, exp_alerts: [expected] };
    await runTests(LOST_PROTECTION, [
      { ...testOf('no label', samples, minute, {}), alert_rule_test: [alertTest] },
    ]);
  });

  it('fires for a workload beyond the limit of the series, and ends when the workload is bound again', async () => {
    const { cluster, scraper } = await startProtectedCluster();
    await Promise.all(Array.from({ length: 100 }, (_, index) => cluster.deploy(`api-${index}`)));
    await loseLabel(cluster, scraper);
    await scraper.run(11);
    const firing = testOf('fires', scraper.samples, scraper.minute, { [`count(${FIRING})`]: 1 });
    const series = await cluster.controller.series('runtime_enforcer_workload_protection');
    await cluster.run('bind deploy/web deploy-web --yes');
    await scraper.run(7);
    await cluster.stop();

    const workloads = new Set(series.map(({ labels }) => labels['workload']));
    expect(workloads.size).toBe(100);
    expect(workloads).not.toContain('web');
    const ended = testOf('ends', scraper.samples, scraper.minute, { [`count(${FIRING})`]: 0 });
    await runTests(LOST_PROTECTION, [firing, ended]);
  });

  it('stays silent while protected and monitored workloads start, end and scale to zero', async () => {
    const { cluster, scraper } = await startProtectedCluster();
    const web = await cluster.deploy('web');
    const cleanup = await cluster.deploy('cleanup', { kind: 'CronJob' });
    const backup = await cluster.deploy('backup', { kind: 'CronJob' });
    await cluster.run('unprotect cronjob/backup --for 2h --reason test --yes');
    const cleanupPod = await cleanup.trigger();
    await scraper.run(2);
    await cleanupPod.finish();
    await scraper.run(15);
    const backupPod = await backup.trigger();
    expect(backupPod.exec('/tmp/tool', { fileState: 'Created' })).toBe('reported');
    await web.scale(0);
    await scraper.run(20);
    await cluster.stop();

    await runTests(LOST_PROTECTION, [testOf('jobs', scraper.samples, scraper.minute, { [EVER_FIRED]: 0 })]);
  });
});

describe('the alert on lost protection without a cluster policy', () => {
  const containers = [{ name: 'app', image: 'shop/web:1' }];
  const protectedOptions = { containers, policy: 'web' };

  async function startWithPolicy() {
    const cluster = await startCluster({ statusInterval: '30s' });
    await cluster.apply(toPolicyFor('web', ['app']));
    return { cluster, scraper: new Scraper(cluster) };
  }

  function testFiring(name: string, { samples, minute }: Scraper, count: number) {
    return testOf(name, samples, minute, { [`count(${FIRING})`]: count });
  }

  it.each(['Deployment', 'Job'] as const)(
    'fires for a %s that is replaced under another name',
    async (kind) => {
      const { cluster, scraper } = await startWithPolicy();
      const blue = await cluster.deploy('web-blue', { kind, ...protectedOptions });
      await scraper.run(2);
      await blue.delete();
      const green = await cluster.deploy('web-green', {
        kind,
        containers: [{ name: 'app', image: 'shop/web:2' }],
      });
      expect(green.exec('/usr/bin/curl')).toBe('allowed');
      await scraper.run(12);
      await cluster.stop();

      await runTests(LOST_PROTECTION, [testFiring('replaced', scraper, 1)]);
    },
  );

  it('stays silent for an unrelated new workload that has the same injected proxy', async () => {
    const { cluster, scraper } = await startWithPolicy();
    await cluster.apply(toPolicyFor('web', ['app', MESH_SIDECAR.name]));
    const labels = { [MESH_LABEL]: 'true' };
    const web = await cluster.deploy('web', { ...protectedOptions, labels });
    await cluster.deploy('cart', { labels });
    await scraper.run(2);
    await web.delete();
    await cluster.deploy('search', { labels });
    await scraper.run(12);
    await cluster.stop();

    await runTests(LOST_PROTECTION, [
      testOf('unrelated', scraper.samples, scraper.minute, { [EVER_FIRED]: 0 }),
    ]);
  });

  it('fires for a CronJob whose runs last a minute, also after a restart of the controller', async () => {
    const { cluster, scraper } = await startWithPolicy();
    const report = await cluster.deploy('report', { kind: 'CronJob', ...protectedOptions });
    async function runOnce(): Promise<void> {
      const pod = await report.trigger();
      await scraper.run(1);
      await pod.finish();
      await scraper.run(11);
    }
    await runOnce();
    await cluster.run('unbind cronjob/report --yes');
    await cluster.controller.restart();
    await runOnce();
    await cluster.stop();

    await runTests(LOST_PROTECTION, [testFiring('short runs', scraper, 1)]);
  });

  it('ignores a debug container, and fires for a real loss while that container runs', async () => {
    const { cluster, scraper } = await startWithPolicy();
    const web = await cluster.deploy('web', { ...protectedOptions, replicas: 3 });
    await scraper.run(2);
    await web.pod.debug();
    await scraper.run(12);
    const silent = testOf('debug container', scraper.samples, scraper.minute, { [EVER_FIRED]: 0 });
    await cluster.run('policy monitor web');
    await scraper.run(12);
    await cluster.stop();

    await runTests(LOST_PROTECTION, [silent, testFiring('monitor mode', scraper, 1)]);
  });
});
