import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect, it } from 'vitest';
import { findings } from '../testing/doctor-facts.ts';

const NAMESPACE = 'runtime-enforcer';
const ALL_NAMESPACES = { ruleNamespaceSelector: {}, serviceMonitorNamespaceSelector: {} };
const RELEASE = { matchLabels: { release: 'stack' } };
const STACK = { ...ALL_NAMESPACES, ruleSelector: RELEASE, serviceMonitorSelector: RELEASE };
const SHOW = 'kubectl get prometheus main -n monitoring -o yaml';

function server(spec: object, kind = 'Prometheus', namespace = 'monitoring'): KubeObject {
  return { kind, metadata: { name: 'main', namespace }, spec };
}

async function check(servers: readonly KubeObject[], labels: Record<string, string> = {}) {
  const metadata = { name: 'ours', namespace: NAMESPACE, labels };
  const objects = ['ServiceMonitor', 'PrometheusRule'].map((kind) => ({ kind, metadata }));
  const namespaces = [{ metadata: { name: NAMESPACE, labels: { team: 'platform' } } }];
  return await findings({ monitoring: { ok: true, value: { objects, namespaces, servers } } });
}

it('names the Prometheus and the missing label, and the values that add it', async () => {
  expect(await check([server(STACK)], { release: 'other' })).toEqual([
    {
      check: 'prometheus',
      severity: 'warning',
      subject: 'Prometheus monitoring/main',
      message:
        "Runtime Enforcer's alerts cannot fire, because this server does not select the chart's ServiceMonitor, PrometheusRule. To be selected, each of these objects needs the label release=stack. To repair this:",
      repair: expect.stringMatching(
        / --set-string monitoring.serviceMonitor.labels.release=stack,monitoring.prometheusRule.labels.release=stack$/,
      ) as unknown,
    },
  ]);
});

it.each<[string, KubeObject[], Record<string, string>?]>([
  ['the objects have the label', [server(STACK)], RELEASE.matchLabels],
  [
    'another Prometheus selects everything',
    [server(STACK), server({ ruleSelector: {}, serviceMonitorSelector: {} }, 'Prometheus', NAMESPACE)],
  ],
  [
    'an agent scrapes and a ruler evaluates',
    [
      server(STACK),
      server({ ...ALL_NAMESPACES, serviceMonitorSelector: {} }, 'PrometheusAgent'),
      server(
        { ruleSelector: {}, ruleNamespaceSelector: { matchLabels: { team: 'platform' } } },
        'ThanosRuler',
      ),
    ],
  ],
  ['the operator runs no server, as beside another scraper', []],
])('finds nothing if %s', async (_, servers, labels) => {
  expect(await check(servers, labels)).toEqual([]);
});

it.each<[object, string, string]>([
  [{ ruleSelector: undefined }, 'The server has no ruleSelector', SHOW],
  [{ ruleNamespaceSelector: undefined }, 'it reads only its own namespace', SHOW],
  [
    { ruleNamespaceSelector: { matchLabels: { team: 'a' } } },
    `the namespace ${NAMESPACE} needs the label team=a`,
    SHOW,
  ],
  [
    { ruleSelector: { matchExpressions: [{ key: 'release', operator: 'DoesNotExist' }] } },
    'must not have the label release',
    SHOW,
  ],
  [
    { ruleSelector: { matchLabels: { 'app.kubernetes.io/name': 'x' } } },
    'needs the label app.kubernetes.io/name=x',
    SHOW,
  ],
  [
    { ruleNamespaceSelector: { matchLabels: { 'openshift.io/cluster-monitoring': 'true' } } },
    "PrometheusRule. The server monitors only OpenShift's own namespaces. Set enableUserWorkload: true",
    SHOW,
  ],
  [{ ruleSelector: { matchLabels: { a: 'b,agent.nriFailopen=true' } } }, 'not a label selector', SHOW],
  [
    {
      ruleSelector: {
        matchExpressions: [{ key: 'example.org/scrape', operator: 'In', values: ['true', 'yes'] }],
      },
    },
    'needs the label example.org/scrape=true or example.org/scrape=yes',
    String.raw`--set-string 'monitoring.prometheusRule.labels.example\.org/scrape=true'`,
  ],
])('explains %j', async (spec, message, repair) => {
  const found = await check([server({ ...STACK, ...spec })], RELEASE.matchLabels);
  expect(found).toHaveLength(1);
  expect(found[0]?.message).toContain(message);
  expect(found[0]?.repair).toContain(repair);
});

it('notes that it may not read the objects', async () => {
  expect(await findings({ monitoring: { ok: false, why: 'forbidden', isForbidden: true } })).toMatchObject([
    {
      severity: 'note',
      message:
        "The plugin could not read the Prometheus operator's objects, so it skipped their checks: forbidden",
    },
  ]);
});
