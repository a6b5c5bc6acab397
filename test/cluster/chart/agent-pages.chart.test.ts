// Two alerts report a node without a working agent. These tests run them together in promtool, and check that such a
// node pages exactly once, and that a node with a working agent never pages.
import { describe, it } from 'vitest';
import { AGENT_POD, agentReady, DAEMON_SET, inCluster, type SeriesValues } from './alert-cases.ts';
import { toSamples } from './alert-histories.ts';
import { EVER_FIRED, FIRING, readRuleFile, type RuleFile, runTests, testOf } from './alert-rules.ts';

const DOWN = 'RuntimeEnforcerAgentDown';
const WITHOUT_AGENT = 'RuntimeEnforcerNodeWithoutAgent';
const LAST_MINUTE = 40;

/** The node n1. Another node is unreachable, so the DaemonSet always has an unavailable pod. */
const NODES: SeriesValues = {
  'kube_node_info{node="n1"}': '1',
  'kube_node_info{node="lost"}': '1',
  'kube_node_status_condition{node="lost", condition="Ready", status="unknown"}': '1',
  [`kube_daemonset_status_number_unavailable{${DAEMON_SET}}`]: '1',
};

/** An agent's pod on n1, with the samples of its readiness and of its role `standby`. */
function agent(name: 'old' | 'new', ready: string, standby: string): SeriesValues {
  const pod = `AGENT-DAEMONSET-${name}`;
  return {
    [`kube_pod_info{${AGENT_POD}, node="n1", pod="${pod}"}`]: '1',
    [`kube_pod_created{namespace="RELEASE-NAMESPACE", pod="${pod}"}`]: name === 'old' ? '100' : '200',
    [agentReady(pod)]: ready,
    [`runtime_enforcer_role{node="n1", pod="${pod}", role="standby"}`]: standby,
  };
}

/** Each situation of n1, with the one alert that must fire for it. */
const SITUATIONS: readonly (readonly [name: string, series: SeriesValues, alert?: string])[] = [
  ['a new agent waits beside the working one', { ...agent('old', '1', '0'), ...agent('new', '0', '1') }],
  [
    'the previous agent is unready beside the working one',
    { ...agent('old', '0', '1'), ...agent('new', '1', '0') },
  ],
  [
    'the previous agent stands by beside the working one',
    { ...agent('old', '1', '1'), ...agent('new', '1', '0') },
  ],
  [
    'a failed agent gives the node back',
    { ...agent('old', '1', '0 1x4 0'), ...agent('new', '0', '1 0x4 1') },
  ],
  ['the role is not scraped', { ...agent('old', '1', '_'), ...agent('new', '0', '_') }],
  ['the role is no longer scraped', { ...agent('old', '1', '1x8 stale'), ...agent('new', '0', '_') }],
  [
    'the only ready agent stays on standby',
    { ...agent('old', '1', '1'), ...agent('new', '0', '0') },
    WITHOUT_AGENT,
  ],
  ['the only agent stays on standby', agent('old', '1', '1'), WITHOUT_AGENT],
  ['the agent on standby then becomes unready', agent('old', '1x14 0', '1'), WITHOUT_AGENT],
  ['the only agent is unready', agent('old', '0', '0'), DOWN],
  ['both agents are unready', { ...agent('new', '0', '0'), ...agent('old', '0', '1') }, DOWN],
  [
    'a second agent becomes unready later',
    { ...agent('new', '_x9 0', '0'), ...agent('old', '0', '1') },
    DOWN,
  ],
];

function testSituation(name: string, series: SeriesValues, alert?: string) {
  return testOf(name, toSamples(series, LAST_MINUTE + 1), LAST_MINUTE, {
    [EVER_FIRED]: alert === undefined ? 0 : 1,
    ...(alert !== undefined && {
      [`count(ALERTS{alertname="${alert}", alertstate="firing", node="n1"})`]: 1,
    }),
  });
}

/** Returns the rules with a label `cluster` on every alert, as the chart value `alertLabels` sets it. */
function readRulesWithClusterLabel(): RuleFile {
  const groups = readRuleFile().groups.map(({ name, rules }) => ({
    name,
    rules: rules.map((rule) =>
      rule.alert === undefined ? rule : { ...rule, labels: { ...rule.labels, cluster: 'Frankfurt' } },
    ),
  }));
  return { groups };
}

describe('a node pages once without a working agent, and never with one', () => {
  it.each([
    ['no series has a cluster', /^$/, readRuleFile()],
    ['every series has a cluster', /^/, readRuleFile()],
    ['only kube-state-metrics has a cluster', /^kube_/, readRuleFile()],
    ['only the agents have a cluster', /^runtime_/, readRuleFile()],
    ['only the alerts have a cluster', /^$/, readRulesWithClusterLabel()],
    ['the alerts have another cluster than the series', /^/, readRulesWithClusterLabel()],
  ])('if %s', async (_, labelled, file) => {
    const tests = SITUATIONS.map(([name, series, alert]) =>
      testSituation(name, inCluster('prod', { ...NODES, ...series }, labelled), alert),
    );
    await runTests([DOWN, WITHOUT_AGENT], tests, '1m', file);
  });

  it('whatever a node and pods of the same names do in another cluster', async () => {
    const other = inCluster('dev', { ...NODES, ...agent('old', '0', '1') });
    const tests = SITUATIONS.map(([name, series, alert]) => {
      const samples = toSamples({ ...inCluster('prod', { ...NODES, ...series }), ...other }, LAST_MINUTE + 1);
      return testOf(name, samples, LAST_MINUTE, {
        [EVER_FIRED]: alert === undefined ? 1 : 2,
        'count(ALERTS{alertstate="firing", cluster="dev"})': 1,
      });
    });
    await runTests([DOWN, WITHOUT_AGENT], tests);
  });
});

it('ends the page for an agent on standby when that agent has the node back', async () => {
  const series = { ...NODES, ...agent('old', '1', '1x19 0'), ...agent('new', '0', '0x19 1') };
  const samples = toSamples(series, LAST_MINUTE + 1);
  await runTests(
    [DOWN, WITHOUT_AGENT],
    [
      testOf('on standby', samples, 15, { [`count(${FIRING})`]: 1 }),
      testOf('back', samples, 26, { [`count(${FIRING})`]: 0 }),
      testOf('later', samples, LAST_MINUTE, { [`count(${FIRING})`]: 0, [EVER_FIRED]: 1 }),
    ],
  );
});

it('pages for each unready agent whose node is unknown', async () => {
  const series = { [agentReady('AGENT-DAEMONSET-a')]: '0', [agentReady('AGENT-DAEMONSET-b')]: '0' };
  await runTests(DOWN, [testOf('no nodes', toSamples(series, 11), 10, { [`count(${FIRING})`]: 2 })]);
});

it('names a missing agent as the first cause of a silent node', async () => {
  const alertname = 'RuntimeEnforcerAgentsSilent';
  const samples = toSamples({ 'runtime_enforcer_controller_silent_node{node_name="n1"}': '1' }, 11);
  const expected = {
    exp_labels: { severity: 'warning', namespace: 'RELEASE-NAMESPACE', node_name: 'n1' },
    exp_annotations: {
      summary: 'The agent of node n1 is not reporting to the controller',
      description:
        'The controller has had no report from an agent on node n1 for five minutes, so violations on that node raise no alert. ' +
        'The node may have no working agent, for example because the kubelet has evicted it. The command "kubectl runtime-enforcer doctor" checks that. ' +
        "If the agent works, the controller cannot connect to it, and the controller's log shows why: " +
        'kubectl -n RELEASE-NAMESPACE logs -l app.kubernetes.io/component=controller',
    },
  };
  const alertTest = { alertname, eval_time: '10m', exp_alerts: [expected] };
  await runTests(alertname, [{ ...testOf('silent', samples, 10, {}), alert_rule_test: [alertTest] }]);
});
