import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ALERT_WINDOW_MS } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { describe, expect, it } from 'vitest';
import { promtoolBinary } from '../../harness/telemetry/promtool-binary.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART, REPOSITORY } from '../../../tools/host/repository.ts';
import {
  ALERT_CASES,
  type AlertCase,
  DAEMON_SET,
  inCluster,
  type SeriesValues,
  SYNCED,
  violation,
} from './alert-cases.ts';
import { HISTORIES, type Samples, toSamples } from './alert-histories.ts';
import {
  ALERTS,
  EVER_FIRED,
  FIRING,
  readRuleFile,
  type Rule,
  type RuleFile,
  rulesBehind,
  runTests,
  testOf,
} from './alert-rules.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';

const DENIED = 'RuntimeEnforcerExecutableDenied';
const LEADER = 'runtime_enforcer_controller_leader{pod="witness"}';
const NODE = 'kube_node_info{node="witness"}';
const AGENTS = `kube_daemonset_status_number_unavailable{${DAEMON_SET}}`;
/** How long an alert is watched after an event has begun. */
const WATCHED_MINUTES = 5;

const file = readRuleFile();
const alerts = alertsOf(file).map(({ alert }) => alert);

function alertsOf({ groups }: RuleFile): Rule[] {
  return groups.flatMap(({ rules }) => rules).filter(({ alert }) => alert !== undefined);
}

/** The expression of an alert, followed by those of the recording rules that it reads. */
function expressionsOf(alert: string): string {
  return rulesBehind(file, [alert])
    .map(({ expr }) => expr)
    .join('\n');
}

function samplesOf({ atMinute }: AlertCase, series: SeriesValues): Samples {
  return toSamples(series, atMinute + WATCHED_MINUTES + 1);
}

describe('the alerts', () => {
  it('are valid Prometheus rules', async () => {
    const promtool = await promtoolBinary();
    expect(
      await runHostCommand([promtool, 'check', 'rules', '--lint=all', '--lint-fatal', ALERTS]),
    ).toContain(`${file.groups.flatMap(({ rules }) => rules).length} rules found`);
  });

  it('each have a firing test case, a severity, and a namespace by which they are routed', () => {
    expect(new Set(ALERT_CASES.map(({ alert }) => alert))).toEqual(new Set(alerts));
    for (const { alert, labels = {} } of alertsOf(file))
      expect(Object.keys(labels), alert).toEqual(expect.arrayContaining(['severity', 'namespace']));
  });

  it.each([...Map.groupBy(ALERT_CASES, ({ alert }) => alert)])(
    '%s fires when it should, and only then, whatever else happens',
    async (alert, cases) => {
      const tests = cases.flatMap((each, index) => [
        testOf(`case ${index} fires`, samplesOf(each, each.fires), each.atMinute, {
          [`count(${FIRING})`]: 1,
        }),
        ...each.quiet.map((series, position) =>
          testOf(`case ${index}, quiet ${position}`, samplesOf(each, series), each.atMinute, {
            [EVER_FIRED]: 0,
          }),
        ),
      ]);
      const [first = expect.fail('there is no case')] = cases;
      const { atMinute, fires, quiet, withoutHistory } = first;
      const endMinute = atMinute + WATCHED_MINUTES;
      for (const history of HISTORIES.filter(({ name }) => name !== withoutHistory)) {
        // The alert fires in every minute, and one that does not name a pod is always the same alert.
        const withoutBreak = {
          [`sum(count_over_time(group(${FIRING})[${WATCHED_MINUTES * 60 - 1}s:1m]))`]: WATCHED_MINUTES,
          [`count(group without (pod) (count_over_time(${FIRING}[1d])))`]: 1,
        };
        const firing = history.apply(samplesOf(first, fires), atMinute + 1);
        const calm = history.apply(samplesOf(first, quiet[0] ?? {}), atMinute - 1);
        tests.push(
          testOf(`continues after ${history.name}`, firing, endMinute, withoutBreak),
          testOf(`stays quiet after ${history.name}`, calm, endMinute, { [EVER_FIRED]: 0 }),
        );
      }
      await runTests(alert, tests);
    },
  );

  it.each([...Map.groupBy(ALERT_CASES, ({ alert }) => alert)])(
    '%s names its cluster, whatever the nodes and workloads of the same names do in another',
    async (alert, cases) => {
      const { expr = '' } = alertsOf(file).find((rule) => rule.alert === alert) ?? {};
      // An alert on missing metrics knows a cluster from the other source.
      const witnesses = expr.includes('absent(kube_') ? { [LEADER]: '1' } : { [NODE]: '1', [AGENTS]: '0' };
      const known = expr.includes('absent(') ? witnesses : {};
      const tests = cases.flatMap((each, index) =>
        each.quiet.map((quiet, position) => {
          const series = {
            ...inCluster('prod', { ...known, ...each.fires }),
            ...inCluster('dev', { ...known, ...quiet }),
          };
          return testOf(`case ${index}, beside quiet ${position}`, samplesOf(each, series), each.atMinute, {
            'count(ALERTS{alertstate="firing", cluster="prod"})': 1,
            [EVER_FIRED]: 1,
          });
        }),
      );
      await runTests(alert, tests);
    },
  );

  it('are silent for a cluster that has shown no part of the product for a day', async () => {
    const ofAbsence = ['NodeWithoutAgent', 'NoController', 'ViolationMetricsMissing', 'CollectorDown'];
    const tested = [...ofAbsence, 'KubeStateMetricsMissing'].map((name) => `RuntimeEnforcer${name}`);
    const inDev = 'count(ALERTS{alertstate="firing", cluster="dev"})';
    const test = (name: string, series: SeriesValues, minute: number, expected: Record<string, number>) =>
      testOf(name, toSamples(series, minute + 1), minute, expected);
    const dev = (series: SeriesValues = {}) => inCluster('dev', { [NODE]: '1', ...series });
    const prod = inCluster('prod', { [LEADER]: '1', [SYNCED]: '1' });
    const removed = dev({ [LEADER]: '1x5 stale' });
    await runTests(tested, [
      test('beside one with the product', { ...dev(), ...prod }, 20, { [inDev]: 0 }),
      test('alone', dev(), 20, { [EVER_FIRED]: 0 }),
      test('only the DaemonSet', { ...dev({ [AGENTS]: '0' }), ...prod }, 20, { [inDev]: ofAbsence.length }),
      test('only an agent', dev({ 'runtime_enforcer_role{role="owner"}': '1' }), 20, {
        [inDev]: ofAbsence.length,
      }),
      // These rules came with the chart, so a cluster without a name has the product.
      test('without a name', { [NODE]: '1' }, 20, { [`count(${FIRING})`]: tested.length }),
    ]);
    const afterRemoval = [
      test('23 hours after its removal', removed, 23 * 60, { [inDev]: ofAbsence.length }),
      test('26 hours after its removal', removed, 26 * 60, { [`count(${FIRING})`]: 0 }),
    ];
    await runTests(tested, afterRemoval, '5m');
  });

  it('page only once for an agent whose pod stays unready', async () => {
    const [down = expect.fail('there is no case')] = ALERT_CASES.filter(
      ({ alert }) => alert === 'RuntimeEnforcerAgentDown',
    );
    const samples = toSamples({ ...down.fires, 'kube_node_info{node="n1"}': '1' }, 31);
    await runTests(
      [down.alert, 'RuntimeEnforcerNodeWithoutAgent'],
      [testOf('unready', samples, 30, { [EVER_FIRED]: 1 })],
    );
  });

  it('keep the label cluster in every aggregation and every match', () => {
    for (const { alert, record, expr } of file.groups.flatMap(({ rules }) => rules)) {
      // These also serve a single cluster in which one source lacks the label, or alertLabels replaces it in an alert.
      const hasFallback = expr.includes('cluster=""') || expr.includes('unless on (node) (ALERTS{');
      const clauses = expr.match(hasFallback ? /\bby \([^)]*\)/g : /\b(by|on) \([^)]*\)/g) ?? [];
      for (const clause of clauses) expect(clause, alert ?? record).toMatch(/\bcluster\b/);
      expect(expr, alert ?? record).not.toMatch(/\b(sum|min|max|avg|count|group|topk)\((?!absent)/);
    }
  });

  it.each(['kube_', '(?!kube_)'])('are the same if only the series ^%s have a cluster', async (prefix) => {
    const labelled = (series: SeriesValues): SeriesValues =>
      inCluster('prod', series, new RegExp(`^${prefix}`));
    for (const { alert = '' } of alertsOf(file).filter(({ alert = '' }) =>
      expressionsOf(alert).includes('kube_'),
    )) {
      const tests = ALERT_CASES.filter((each) => each.alert === alert).flatMap((each) => {
        const { atMinute, fires, quiet } = each;
        const others = {
          [LEADER]: '0',
          ...(!/KubeState|WithoutAgent/.test(alert) && { kube_node_info: '1' }),
        };
        const samples = (series: SeriesValues) => samplesOf(each, labelled({ ...others, ...series }));
        return [
          testOf(`${alert} fires`, samples(fires), atMinute, { [`count(${FIRING})`]: 1 }),
          ...quiet.map((series) =>
            testOf(`${alert} is quiet`, samples(series), atMinute, { [EVER_FIRED]: 0 }),
          ),
        ];
      });
      await runTests(alert, tests);
    }
  });

  it('fail the promtool test when the expectation is wrong', async () => {
    const [each = expect.fail('there is no case')] = ALERT_CASES;
    const wrong = testOf('wrong', samplesOf(each, each.fires), each.atMinute, { [EVER_FIRED]: 0 });
    await expect(runTests(each.alert, [wrong])).rejects.toThrow();
  });
});

describe('the alert of a denial', () => {
  const minutesFiring = `sum(count_over_time(${FIRING}[1d]))`;
  const test = (name: string, series: SeriesValues, expected: Readonly<Record<string, number>>) =>
    testOf(name, toSamples(series, 71), 70, expected);

  it('ends with an acknowledgement or after an hour, and not with an outage of the controller', async () => {
    const collector = 'runtime_enforcer_violations_total{action="protect", k8s_namespace_name="shop"}';
    const outage = { [SYNCED]: '1x9 stale _x19 1' };
    await runTests(DENIED, [
      test('an hour', { [SYNCED]: '1', [violation()]: '0' }, { [minutesFiring]: ALERT_WINDOW_MS / 60_000 }),
      test(
        'an outage beside a cluster without one',
        {
          ...inCluster('prod', { ...outage, [violation()]: '0x9 stale _x19 0' }),
          ...inCluster('dev', { [SYNCED]: '1' }),
        },
        { [minutesFiring]: 60 },
      ),
      test('outage', { ...outage, [violation()]: '0x9 stale _x19 0' }, { [minutesFiring]: 60 }),
      test('acknowledged, then an outage', { ...outage, [violation()]: '0x7 stale' }, { [minutesFiring]: 8 }),
      test(
        'the collector misses a scrape',
        { [SYNCED]: '1', [collector]: '42x30 stale 42' },
        { [EVER_FIRED]: 0 },
      ),
      test(
        'a new denial beside one that repeats',
        { [SYNCED]: '1', [violation()]: '0+60x70', [violation({ executable: '/tmp/new' })]: '_x70 4190' },
        { [`count(${FIRING})`]: 2 },
      ),
    ]);
  });

  it.each<[string, Record<string, string>, string, string]>([
    [
      'a dropped program',
      {},
      'Denied /tmp/miner in Deployment shop/web',
      '/usr/bin/node tried to start /tmp/miner in container app. Policy shop/cluster-policy denied this (reason: Changed). ' +
        'The file is in a writable place, or was changed after the container started, so an attacker may have put it there. For the details and the next steps, run: ' +
        'kubectl runtime-enforcer explain deployment/web /tmp/miner -n shop -c app --caller /usr/bin/node --changed',
    ],
    [
      'a path that a shell would interpret',
      {
        executable: '/bin/a b',
        caller: 'Runtime',
        reason: 'Unlisted',
        cause: 'session',
        severity: 'warning',
      },
      'Denied /bin/a b in Deployment shop/web',
      'The container runtime tried to start /bin/a b in container app. Policy shop/cluster-policy denied this (reason: Unlisted). ' +
        'The command probably came from kubectl exec or kubectl debug. For the details and the next steps, run: ' +
        'kubectl runtime-enforcer violations -n shop --workload web -o wide',
    ],
    [
      'pods that run once',
      { workload_kind: 'Pod', workload: 'load-1', image: 'example.org/tasks', cause: 'other' },
      'Denied /tmp/miner in Pod shop/load-1',
      '/usr/bin/node tried to start /tmp/miner in container app. Policy shop/cluster-policy denied this (reason: Changed). ' +
        'This alert covers all Jobs and other one-off pods of the image example.org/tasks. For the details and the next steps, run: ' +
        'kubectl runtime-enforcer violations -n shop --policy cluster-policy --since 1h -o wide',
    ],
    [
      'a workload in temporary monitor mode',
      {
        outcome: 'ran',
        mode: 'monitor',
        cause: 'other',
        open: 'true',
        opened_by: 'ann',
        open_until: '2026-05-20T12:00:00Z',
      },
      'Ran /tmp/miner in Deployment shop/web, against its policy, during temporary monitor mode',
      '/usr/bin/node started /tmp/miner in container app. Policy shop/cluster-policy does not allow this, but only reported it (reason: Changed). ' +
        'The workload was in temporary monitor mode, which ann had switched on until 2026-05-20T12:00:00Z. For the details and the next steps, run: ' +
        'kubectl runtime-enforcer explain deployment/web /tmp/miner -n shop -c app --caller /usr/bin/node --changed',
    ],
    [
      'a library that was loaded',
      { executable: '/a.so', outcome: 'ran', loaded_as: 'Library', cause: 'other', caller: '/app' },
      'Ran /a.so in Deployment shop/web, against its policy',
      '/app loaded /a.so in container app. Policy shop/cluster-policy does not allow this, but only reported it (reason: Changed). ' +
        'For the details and the next steps, run: kubectl runtime-enforcer explain deployment/web /a.so -n shop -c app --caller /app --changed --library',
    ],
  ])('describes %s', async (name, labels, summary, description) => {
    const series = violation(labels);
    const alertname = labels['outcome'] === 'ran' ? 'RuntimeEnforcerExecutableNotAllowed' : DENIED;
    const own = Array.from(
      series.matchAll(/(\w+)="(.*?)"/g),
      ([, label = '', value]) => [label, value] as const,
    );
    const expected = {
      exp_labels: { ...Object.fromEntries(own), namespace: 'shop', container: 'app' },
      exp_annotations: { summary, description },
    };
    await runTests(alertname, [
      {
        ...testOf(name, toSamples({ [series]: '0' }, 3), 2, {}),
        alert_rule_test: [{ alertname, eval_time: '2m', exp_alerts: [expected] }],
      },
    ]);
  });
});

describe('the PrometheusRule', () => {
  const MONITORS = { serviceMonitor: { enabled: true }, podMonitor: { enabled: true } };

  async function renderFile(monitoring: object, others: object = {}): Promise<RuleFile> {
    const rendered = await renderChart({
      release: 'mine',
      namespace: '2024',
      values: { monitoring, ...others },
    });
    return rendered.find(({ object }) => object.kind === 'PrometheusRule')?.object['spec'] as RuleFile;
  }

  async function render(monitoring: object, others: object = {}): Promise<Rule[]> {
    return alertsOf(await renderFile(monitoring, others));
  }

  it('has every alert, with the release names and a valid runbook link', async () => {
    const runbooks = await readFile(join(REPOSITORY, 'docs/runbooks.md'), 'utf8');
    const headings = Array.from(runbooks.matchAll(/^## (\S+)$/gm), ([, heading]) => heading ?? '');
    expect(new Set(headings)).toEqual(new Set(alerts));
    const runbookUrl = 'https://example.org/books';
    const rendered = await renderFile({ ...MONITORS, prometheusRule: { enabled: true }, runbookUrl });
    const rules = alertsOf(rendered);
    expect(rules.map(({ alert }) => alert)).toEqual(alerts);
    expect(JSON.stringify(rendered)).not.toMatch(/AGENT-DAEMONSET|COLLECTOR-SERVICE|RELEASE-NAMESPACE/);
    expect(JSON.stringify(rendered)).toContain('daemonset=\\"mine-runtime-enforcer-agent\\"');
    expect(rules.at(-1)?.labels).toEqual({ severity: 'warning', namespace: '2024' });
    for (const { alert = '', annotations } of rules)
      expect(annotations?.['runbook_url']).toBe(`${runbookUrl}#${alert.toLowerCase()}`);
  });

  it('lacks only the alert of the collector if that is not bundled', async () => {
    const global = { otel: { endpoint: 'collector:4317' } };
    const rules = await render({ ...MONITORS, prometheusRule: { enabled: true } }, { global });
    expect(rules.map(({ alert }) => alert)).toEqual(
      alerts.filter((name) => name !== 'RuntimeEnforcerCollectorDown'),
    );
  });

  it('takes the severity and further labels of an alert from the values', async () => {
    const own = { [DENIED]: { severity: 'critical', labels: { team: 'security' } } };
    const [denied, ran] = await render({
      prometheusRule: { enabled: true, alertLabels: { team: 'platform', site: 'a' }, alerts: own },
    });
    expect(denied?.labels).toMatchObject({ severity: 'critical', team: 'security', site: 'a' });
    expect(ran?.labels).toMatchObject({ severity: '{{ $labels.severity }}', team: 'platform', site: 'a' });
  });

  it('is refused with an alert or a label that cannot exist', async () => {
    await expect(render({ prometheusRule: { enabled: true, alerts: { Denied: {} } } })).rejects.toThrow(
      'there is no alert "Denied"',
    );
    await expect(render({ prometheusRule: { alertLabels: { 'a-b': 'c' } } })).rejects.toThrow('a-b');
  });

  it('comes with a warning that names the alerts that cannot fire', async () => {
    const notesWith = async (...values: string[]): Promise<string> => {
      const flags = ['prometheusRule.enabled=true', ...values].map((value) => `--set=monitoring.${value}`);
      const helm = await helmBinary();
      const output = await runHostCommand([helm, 'install', 'x', CHART, '--dry-run=client', ...flags]);
      return output.slice(output.lastIndexOf('NOTES:'));
    };
    const ofController = await notesWith('podMonitor.enabled=true');
    expect(ofController).toMatch(new RegExp(`nothing scrapes the controller.*${DENIED}`, 's'));
    expect(ofController).not.toContain('RuntimeEnforcerNodeDegraded');
    const ofAgents = await notesWith('serviceMonitor.enabled=true');
    expect(ofAgents).toMatch(/nothing scrapes the agents.*RuntimeEnforcerContainersUnenforced/s);
    expect(ofAgents).not.toContain(DENIED);
    expect(ofAgents).not.toMatch(/AgentDown|NodeWithoutAgent/);
    expect(await notesWith('prometheusRule.scrapedElsewhere=true')).not.toContain('cannot fire');
  });
});
