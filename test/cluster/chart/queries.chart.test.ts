import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { agentMetricsText, controllerMetricsText } from '../../harness/telemetry/metrics-texts.ts';
import { startPrometheus } from '../../harness/telemetry/prometheus.ts';
import { knownMetrics } from './known-metrics.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { CHART } from '../../../tools/host/repository.ts';

const METRIC = /\b(?:runtime_enforcer|kube|up)(?:[_:][\w:]+)?\b(?=[{[\s),]|$)/g;

interface Dashboard {
  readonly templating: { readonly list: readonly { readonly name: string; readonly query: string }[] };
  readonly panels: readonly {
    readonly title: string;
    readonly description?: string;
    readonly targets?: readonly { readonly expr: string }[];
  }[];
}

async function readDashboard(): Promise<Dashboard> {
  return JSON.parse(await readFile(join(CHART, 'files/dashboard.json'), 'utf8')) as Dashboard;
}

async function dashboardQueries(): Promise<string[]> {
  const { panels } = await readDashboard();
  return panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
}

async function alertQueries(): Promise<string[]> {
  const { groups } = parse(await readFile(join(CHART, 'files/alerts.yaml'), 'utf8')) as {
    readonly groups: readonly { readonly rules: readonly { readonly expr: string }[] }[];
  };
  return groups.flatMap(({ rules }) => rules.map(({ expr }) => expr));
}

it.each([
  ['the dashboard', dashboardQueries, 20],
  ['the alerts', alertQueries, 15],
] as const)('%s queries only existing metrics', async (_, queries, least) => {
  const known = await knownMetrics();
  const asked = await queries();
  expect(asked.length).toBeGreaterThan(least);
  for (const query of asked) {
    const names = query.match(METRIC) ?? [];
    expect(names.length, query).toBeGreaterThan(0);
    for (const name of names) expect([...known], query).toContain(name);
  }
});

it('every query runs in a real Prometheus, and those of the dashboard return series', async () => {
  await using cleanUp = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-queries-'));
  cleanUp.defer(() => rm(directory, { recursive: true }));
  const texts = { agent: await agentMetricsText(), controller: await controllerMetricsText() };
  const programs = createServer(({ url }, response) =>
    response.end(url === '/agent' ? texts.agent : texts.controller),
  );
  await once(programs.listen(0, '127.0.0.1'), 'listening');
  cleanUp.use(programs);
  const targets = [`127.0.0.1:${(programs.address() as AddressInfo).port}`];
  const scrapeConfigs = Object.keys(texts).map((name) => ({
    job_name: name,
    metrics_path: `/${name}`,
    static_configs: [{ targets, labels: { cluster: 'prod' } }],
  }));
  const prometheus = await startPrometheus({ directory, scrapeConfigs });
  cleanUp.defer(() => prometheus.stop());
  // A rate needs two samples.
  await expect.poll(() => prometheus.query('sum_over_time(up[5m]) >= 2')).toHaveLength(2);

  const run = (query: string, cluster: string, namespace: string) =>
    prometheus.query(
      query
        .replace(/\$__(rate_interval|range)/g, '5m')
        .replaceAll('$cluster', cluster)
        .replaceAll('$namespace', namespace),
    );
  for (const query of await dashboardQueries()) {
    expect(await run(query, '.*', '.*'), query).not.toEqual([]);
    expect(await run(query, 'prod', 'shop'), query).not.toEqual([]);
    expect(await run(query, 'staging', '.*'), query).toEqual([]);
    const namespaces = (await run(query, '.*', 'blog')).map((labels) => labels['k8s_namespace_name']);
    expect(namespaces, query).not.toContain('shop');
  }
  for (const query of await alertQueries()) await prometheus.query(query);

  const values: Record<string, unknown> = {};
  for (const { name, query } of (await readDashboard()).templating.list) {
    const [, series, label = ''] = /^label_values\((.*), (\w+)\)$/.exec(query) ?? [];
    if (series !== undefined) values[name] = (await run(series, '.*', '.*'))[0]?.[label];
  }
  expect(values).toEqual({ cluster: 'prod', namespace: 'shop' });
});

it('the ConfigMap contains the dashboard unchanged', async () => {
  const rendered = await renderChart({
    values: { monitoring: { dashboard: { enabled: true, annotations: { folder: 'security' } } } },
  });
  const map = rendered.find(({ object }) => object.metadata.name === 'runtime-enforcer-dashboard')?.object;
  const { 'runtime-enforcer.json': text = '' } = (map?.['data'] ?? {}) as Record<string, string>;
  expect(JSON.parse(text)).toEqual(JSON.parse(await readFile(join(CHART, 'files/dashboard.json'), 'utf8')));
  expect(map?.metadata).toMatchObject({
    labels: { grafana_dashboard: '1' },
    annotations: { folder: 'security' },
  });
});
