// The chart's rules in a real Prometheus, and the guide's routes in a real Alertmanager, beside kube-prometheus-stack.

import { once } from 'node:events';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { parse } from 'yaml';
import { objectsOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import {
  type RuleGroups,
  STACK_VALUES,
  withInfoInhibitor,
} from '../../harness/telemetry/prometheus-stack.ts';
import { startPrometheus } from '../../harness/telemetry/prometheus.ts';
import { guideBlockWith, startTeamAlerts } from '../../harness/telemetry/team-alerts.ts';
import { SYNCED, violation } from './alert-cases.ts';

const RAN = { outcome: 'ran', mode: 'monitor' };
const VIOLATIONS = [
  { workload: 'attacked' },
  { workload: 'found-running', outcome: 'ran' },
  { workload: 'monitored', ...RAN },
  { workload: 'on-trial', ...RAN, severity: 'warning' },
  { workload: 'debugged', cause: 'session', severity: 'warning' },
];
const CRITICAL = [
  'shop: [critical] Denied /tmp/miner in Deployment shop/attacked',
  'shop: [critical] Namespace shop has too many violations to alert on each of them',
  'shop: [critical] Ran /tmp/miner in Deployment shop/found-running, against its policy',
  'shop: [critical] Ran /tmp/miner in Deployment shop/monitored, against its policy',
];
const WARNINGS = [
  'shop: [warning] Denied /tmp/miner in Deployment shop/debugged',
  'shop: [warning] Ran /tmp/miner in Deployment shop/on-trial, against its policy',
];
const ENDING = 'billing: [warning] An exception of policy billing/web ends within a day';
const PAGES = [
  'shop: Denied /tmp/miner in Deployment shop/attacked',
  'shop: Ran /tmp/miner in Deployment shop/found-running, against its policy',
];

const stackValues = parse(await readFile(STACK_VALUES, 'utf8')) as object;
const { alertmanager } = parse(guideBlockWith('inhibit_rules')) as {
  alertmanager: { config: { inhibit_rules: object[] } };
};

function metricsText(): string {
  const now = Math.floor(Date.now() / 1_000);
  const exception =
    'k8s_namespace_name="billing", policy_name="web", covers="every container", announced="true"';
  const lines = [
    `${SYNCED} 1`,
    `runtime_enforcer_exception_end_timestamp_seconds{${exception}} ${now + 7_200}`,
    'runtime_enforcer_violation_series_omitted{k8s_namespace_name="shop", severity="critical", mode="monitor"} 90',
    ...VIOLATIONS.map((labels) => `${violation(labels)} ${now}`),
  ];
  return `${lines.join('\n')}\n`;
}

/** The rules on violations, without their delays. alerts.chart.test.ts tests those. */
async function renderRules(values: object): Promise<RuleGroups> {
  const [object] = objectsOf(await renderChart({ values }), 'PrometheusRule');
  const spec = object?.['spec'] as RuleGroups;
  const groups = spec.groups.filter(({ name }) => name.endsWith('.violations'));
  return {
    groups: groups.map(({ name, rules }) => ({
      name,
      rules: rules.map((rule) => ({ ...rule, for: undefined })),
    })),
  };
}

describe.concurrent('the chat and the pager', () => {
  it.for([
    {
      name: "the stack mutes the end of an exception, and a namespace's warnings",
      values: { monitoring: { prometheusRule: { enabled: true } } },
      chat: CRITICAL,
      muted: 3,
    },
    {
      name: "with the chart's values, the end arrives",
      values: stackValues,
      chat: [ENDING, ...CRITICAL],
      muted: 2,
    },
    {
      name: "with the guide's inhibit rules too, everything arrives",
      values: stackValues,
      inhibitRules: alertmanager.config.inhibit_rules,
      chat: [ENDING, ...CRITICAL, ...WARNINGS],
      muted: 0,
    },
  ])('$name, and only protect mode pages', async ({ values, inhibitRules, chat, muted }, { expect }) => {
    await using cleanUp = new AsyncDisposableStack();
    const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-routes-'));
    cleanUp.defer(() => rm(directory, { recursive: true }));
    const controller = createServer((_, response) => response.end(metricsText()));
    await once(controller.listen(0, '127.0.0.1'), 'listening');
    cleanUp.use(controller);
    const teams = cleanUp.use(await startTeamAlerts(directory, ['shop', 'billing'], inhibitRules));
    const targets = [`127.0.0.1:${(controller.address() as AddressInfo).port}`];
    const prometheus = await startPrometheus({
      directory,
      scrapeConfigs: [{ job_name: 'controller', static_configs: [{ targets }] }],
      rules: withInfoInhibitor(await renderRules(values)),
      alertmanager: teams.address,
    });
    cleanUp.defer(() => prometheus.stop());

    const alerts = async (query: string): Promise<unknown> => {
      const filter = encodeURIComponent('alertname=~"RuntimeEnforcer.*"');
      return await (await fetch(`http://${teams.address}/api/v2/alerts?filter=${filter}&${query}`)).json();
    };
    await expect
      .poll(() => teams.messages.map(({ namespace, title }) => `${namespace}: ${title}`).toSorted())
      .toEqual(chat);
    await expect.poll(() => teams.pages.toSorted()).toEqual(PAGES);
    // No further message or page is on its way.
    expect(await alerts('active=false')).toHaveLength(muted);
    expect(await alerts('receiver=shop/pager')).toHaveLength(PAGES.length);
  });
});
