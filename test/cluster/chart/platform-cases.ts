import { expect } from 'vitest';
import {
  argsOf,
  environmentOf,
  named,
  objectsOf,
  podOf,
  type ValueCase,
} from '../../harness/chart/component-values.ts';
import type { RenderedObject } from '../../harness/chart/render-chart.ts';
import { workloadOf } from '../../harness/chart/rendered-pods.ts';

const ROLLOUTS = [{ apiVersion: 'argoproj.io/v1alpha1', kind: 'Rollout', resource: 'rollouts' }];
const RELABELED = {
  enabled: true,
  relabelings: [{ targetLabel: 'target' }],
  metricRelabelings: [{ targetLabel: 'sample' }],
};

/** The values of a field, at any depth, in all objects of a kind. */
const fieldsOf = (kind: string, field: string) => (all: readonly RenderedObject[]) => {
  const found: unknown[] = [];
  JSON.stringify(objectsOf(all, kind), (key, value: unknown) => {
    if (key === field) found.push(value);
    return value;
  });
  return found;
};
const fixedIds = (all: readonly RenderedObject[]) =>
  ['runAsUser', 'runAsGroup', 'fsGroup', 'csi.cert-manager.io/fs-group'].flatMap((field) =>
    fieldsOf('Deployment', field)(all),
  );
const otlp =
  (...names: readonly string[]) =>
  (all: readonly RenderedObject[]) =>
    names.map((name) => environmentOf('agent', `OTEL_EXPORTER_OTLP_${name}`)(all));
const external = (values: object) => ({
  telemetry: {
    collectorStrategy: 'external',
    externalCollector: { endpoint: 'https://c/', protocol: 'http/protobuf', ...values },
  },
});
const deliveryOf = environmentOf('controller', 'RUNTIME_ENFORCER_OTLP_DELIVERY');
const alertsOf = (all: readonly RenderedObject[]) =>
  ['AgentDown', 'NoController'].filter((name) =>
    fieldsOf('PrometheusRule', 'alert')(all).includes(`RuntimeEnforcer${name}`),
  );

/** Cases for the values that adapt the chart to a cluster and its tools. */
export const PLATFORM_CASES: readonly ValueCase[] = [
  [
    'the webhook port, anti-affinity, delivery and missing policies, by default',
    {},
    (all) => [
      argsOf('controller', 'webhook-bind')(all),
      fieldsOf('Deployment', 'topologyKey')(all),
      deliveryOf(all),
      environmentOf('agent', 'POLICY_FAILOPEN')(all),
    ],
    [['--webhook-bind-address=:10250'], ['kubernetes.io/hostname'], 'at-most-once', undefined],
  ],
  [
    'controller.hostNetwork and controller.webhook.port and controller.metricsPort and controller.healthPort',
    { controller: { hostNetwork: true, webhook: { port: 1 }, metricsPort: 2, healthPort: 3 } },
    (all) => {
      const { pod, container } = workloadOf(all, 'controller');
      const ports = container.ports?.map(({ containerPort }) => containerPort);
      return [pod['hostNetwork'], pod['dnsPolicy'], ports, fieldsOf('NetworkPolicy', 'from')(all)];
    },
    [true, 'ClusterFirstWithHostNet', [1, 2, 3], []],
  ],
  [
    'controller.webhook and controller.dnsPolicy',
    { controller: { dnsPolicy: 'Default', webhook: { timeoutSeconds: 25, shutdownDelaySeconds: 20 } } },
    (all) => [
      new Set(fieldsOf('ValidatingWebhookConfiguration', 'timeoutSeconds')(all)),
      argsOf('controller', 'webhook-shutdown')(all),
      ['terminationGracePeriodSeconds', 'dnsPolicy'].map((field) => podOf('controller', field)(all)),
    ],
    [new Set([25, 2]), ['--webhook-shutdown-delay=20s'], [30, 'Default']],
  ],
  ...[{ minAvailable: 2 }, { maxUnavailable: 1, unhealthyPodEvictionPolicy: 'AlwaysAllow' }].map(
    (budget): ValueCase => [
      `controller.podDisruptionBudget: ${Object.keys(budget).join(', ')}`,
      { controller: { podDisruptionBudget: budget } },
      fieldsOf('PodDisruptionBudget', 'spec'),
      [{ ...budget, selector: expect.anything() as unknown }],
    ],
  ),
  ['agent.maxSurge: 0', { agent: { maxSurge: 0 } }, fieldsOf('DaemonSet', 'maxUnavailable'), [1]],
  [
    'agent.policyFailopen',
    { agent: { policyFailopen: false } },
    environmentOf('agent', 'POLICY_FAILOPEN'),
    'false',
  ],
  ['agent.denialError, by default', {}, argsOf('agent', 'denial-error'), []],
  [
    'agent.denialError',
    { agent: { denialError: 'EACCES' } },
    argsOf('agent', 'denial-error'),
    ['--denial-error=EACCES'],
  ],
  [
    'agent.denialError, with EPERM for Node.js too',
    { agent: { denialError: 'EPERM' } },
    argsOf('agent', 'denial-error'),
    ['--denial-error=EPERM'],
  ],
  [
    'agent.violationsFile',
    { agent: { violationsFile: { enabled: true, directory: '/logs' } } },
    (all) => [argsOf('agent', 'violations')(all), fieldsOf('DaemonSet', 'path')(all).includes('/logs')],
    [['--violations-file=/var/log/runtime-enforcer/violations.jsonl'], true],
  ],
  [
    'apiVersions: OpenShift without MutatingAdmissionPolicies',
    { apiVersions: ['security.openshift.io/v1/SecurityContextConstraints'], debugger: { enabled: true } },
    (all) => [
      fixedIds(all),
      objectsOf(all, 'MutatingAdmissionPolicy'),
      objectsOf(all, 'SecurityContextConstraints'),
    ],
    [
      [],
      [],
      [
        expect.objectContaining({
          users: ['system:serviceaccount:runtime-enforcer:runtime-enforcer-agent'],
          allowHostPID: true,
          allowedCapabilities: ['BPF', 'PERFMON', 'SYS_RESOURCE', 'SYS_PTRACE', 'KILL'],
        }),
      ],
    ],
  ],
  [
    'apiVersions: beta MutatingAdmissionPolicies',
    { apiVersions: ['admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy'] },
    (all) => objectsOf(all, 'MutatingAdmissionPolicy')[0]?.apiVersion,
    'admissionregistration.k8s.io/v1beta1',
  ],
  [
    "openshift, with the user's own IDs",
    {
      openshift: { enabled: true, securityContextConstraints: false },
      controller: { podSecurityContext: { fsGroup: 1_000_660_000 } },
    },
    (all) => [fixedIds(all), objectsOf(all, 'SecurityContextConstraints')],
    [[1_000_660_000, '1000660000', '1000660000'], []],
  ],
  ['crds.enabled', { crds: { enabled: false } }, (all) => objectsOf(all, 'CustomResourceDefinition'), []],
  [
    'extraObjects',
    {
      extraObjects: [
        { apiVersion: 'v1', kind: 'Pod', metadata: { name: '{{ .Release.Name }}' } },
        'apiVersion: v1\nkind: Pod\nmetadata: { name: text }',
      ],
    },
    fieldsOf('Pod', 'name'),
    ['runtime-enforcer', 'text'],
  ],
  [
    'workloadKinds',
    { workloadKinds: ROLLOUTS },
    (all) => ['agent', 'controller'].flatMap((each) => argsOf(each, 'workload-kinds')(all)),
    Array.from({ length: 2 }, () => `--workload-kinds=${JSON.stringify(ROLLOUTS)}`),
  ],
  [
    'admission.exemptNamespaces',
    { admission: { exemptNamespaces: ['calico-system'] } },
    fieldsOf('ValidatingAdmissionPolicy', 'expression'),
    expect.arrayContaining([expect.stringContaining('["kube-system","calico-system"]')]),
  ],
  [
    'admission.exemptLabel.users',
    { admission: { exemptLabel: { users: ['ann "a"'] } } },
    fieldsOf('ValidatingAdmissionPolicy', 'expression'),
    expect.arrayContaining([expect.stringContaining(String.raw`username in ["ann \"a\"",`)]),
  ],
  [
    'admission.exemptLabel.groups',
    { admission: { exemptLabel: { groups: ['platform'] } } },
    fieldsOf('ValidatingAdmissionPolicy', 'expression'),
    expect.arrayContaining([expect.stringContaining('group in ["platform",')]),
  ],
  [
    'admission.waitForAgent',
    { admission: { waitForAgent: false } },
    (all) => JSON.stringify(all).match(/wait-for-agent|waiting-pod/g),
    null,
  ],
  [
    'admission.recordSessions',
    { admission: { recordSessions: false } },
    argsOf('controller', 'session-config-map'),
    [],
  ],
  [
    'openReports.enabled',
    { openReports: { enabled: false } },
    argsOf('controller', 'open-reports-managed-by'),
    [],
  ],
  [
    'openReports.managedBy',
    { openReports: { managedBy: 'kubewarden' } },
    argsOf('controller', 'open-reports-managed-by'),
    ['--open-reports-managed-by=kubewarden'],
  ],
  [
    'clusterName',
    { clusterName: 'eu, 1' },
    environmentOf('agent', 'OTEL_RESOURCE_ATTRIBUTES'),
    'k8s.cluster.name=eu%2C%201',
  ],
  [
    'global.otel',
    {
      global: {
        otel: { endpoint: 'https://c:4317', caSecretName: 'ca', clientCertificateSecretName: 'client' },
      },
    },
    (all) => [
      otlp('ENDPOINT')(all),
      fieldsOf('DaemonSet', 'secretName')(all),
      deliveryOf(all),
      named(all, 'Deployment', 'runtime-enforcer-otel-collector'),
    ],
    [['https://c:4317'], ['ca', 'client'], undefined, undefined],
  ],
  [
    'global.otel, with a URL without a port and a Secret that may be missing',
    { global: { otel: { endpoint: 'https://collector.example', caSecretName: 'ca' } } },
    (all) => [otlp('ENDPOINT')(all), fieldsOf('DaemonSet', 'secret')(all)],
    [
      ['https://collector.example'],
      expect.arrayContaining([expect.objectContaining({ secretName: 'ca', optional: true })]),
    ],
  ],
  [
    'telemetry.externalCollector.endpoint, with a path',
    external({ endpoint: 'https://c/in' }),
    otlp('LOGS_ENDPOINT'),
    ['https://c/in'],
  ],
  [
    'telemetry.externalCollector.headers',
    external({ headers: { authorization: 'Basic a+b=', tenant: 'x' } }),
    otlp('HEADERS', 'LOGS_ENDPOINT'),
    ['authorization=Basic%20a%2Bb%3D,tenant=x', undefined],
  ],
  [
    'telemetry.externalCollector.headersSecret',
    external({ headersSecret: 's' }),
    fieldsOf('DaemonSet', 'secretKeyRef'),
    [{ name: 's', key: 'headers', optional: true }],
  ],
  [
    'monitoring.serviceMonitor and monitoring.podMonitor: relabelings, tokenSecret',
    { monitoring: { serviceMonitor: { ...RELABELED, tokenSecret: 's' }, podMonitor: RELABELED } },
    (all) => [
      fieldsOf('PodMonitor', 'targetLabel')(all),
      ...['targetLabel', 'credentials', 'bearerTokenFile'].map((field) =>
        fieldsOf('ServiceMonitor', field)(all),
      ),
      objectsOf(all, 'Secret'),
    ],
    [
      ['node', 'target', 'sample'],
      ['target', 'sample', 'target', 'sample'],
      [{ name: 's', key: 'token' }],
      [],
      [],
    ],
  ],
  [
    'monitoring.prometheusRule, without a monitor',
    { monitoring: { prometheusRule: { enabled: true } } },
    alertsOf,
    ['AgentDown'],
  ],
  [
    'monitoring.prometheusRule.scrapedElsewhere',
    { monitoring: { prometheusRule: { enabled: true, scrapedElsewhere: true } } },
    alertsOf,
    ['AgentDown', 'NoController'],
  ],
  [
    'monitoring.prometheusRule.alerts',
    {
      monitoring: {
        prometheusRule: {
          enabled: true,
          scrapedElsewhere: true,
          alerts: { RuntimeEnforcerAgentDown: { enabled: false } },
        },
      },
    },
    alertsOf,
    ['NoController'],
  ],
  [
    'monitoring.prometheusRule.alertLabels',
    { monitoring: { prometheusRule: { enabled: true, alertLabels: { team: 'security' } } } },
    (all) => [...new Set(fieldsOf('PrometheusRule', 'team')(all))],
    ['security'],
  ],
];
