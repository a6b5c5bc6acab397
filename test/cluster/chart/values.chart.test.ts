import { describe, expect, it } from 'vitest';
import schema from '../../../charts/runtime-enforcer/values.schema.json' with { type: 'json' };
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { CHART } from '../../../tools/host/repository.ts';
import { GENERATED, objectsOf } from '../../harness/chart/component-values.ts';
import { renderChart } from '../../harness/chart/render-chart.ts';
import { VALUE_CASES } from './value-cases.ts';

describe('values', () => {
  const plain = renderChart({ values: { debugger: { enabled: true } } });

  it.each(VALUE_CASES)('%s', async (name, values, shows, expected) => {
    const rendered = await renderChart({ values });
    expect(shows(rendered)).toEqual(expected);
    // The result must differ from the default, unless the case tests the default.
    const isDefault = JSON.stringify(values) === '{}';
    if (!isDefault && !CHECKED_AGAINST_NOTHING.has(name)) {
      const standard = await plain;
      expect(safely(() => shows(standard))).not.toEqual(expected);
    }
  });

  it.each([
    [
      'a missing endpoint',
      { telemetry: { collectorStrategy: 'external' } },
      'telemetry.externalCollector.endpoint is required',
    ],
    [
      'a gRPC endpoint with a path',
      { global: { otel: { endpoint: 'https://c/v1/logs' } } },
      'is not a valid address for the protocol grpc',
    ],
    [
      'an HTTP endpoint that is no URL',
      {
        global: { otel: { endpoint: 'c:4318' } },
        telemetry: { externalCollector: { protocol: 'http/protobuf' } },
      },
      'Write a URL, such as',
    ],
    [
      'an exporter with a name in use',
      { telemetry: { defaultCollector: { exporters: { debug: {} } } } },
      'such as debug/mine',
    ],
    [
      'a missing secret',
      { certificates: { mode: 'secret' } },
      /certificates\.secret\.\w+ is required.* Set it to the (name of a Secret|CA certificate)/,
    ],
    ["kubelet's port in the host network", { controller: { hostNetwork: true } }, 'Set another port'],
    [
      'a prefix in use',
      { workloadKinds: [{ apiVersion: 'batch.volcano.sh/v1alpha1', kind: 'Job', resource: 'jobs' }] },
      'workloadKinds[0].prefix',
    ],
    [
      'a missing API, without a claim about the cluster',
      { apiVersions: [], admission: { autoBind: 'required' } },
      'admission.autoBind: the chart is rendered without MutatingAdmissionPolicies',
    ],
    [
      'a taint of Kubernetes as the startup taint',
      { startupTaint: { enabled: true, key: 'node.kubernetes.io/not-ready' } },
      'Choose a key of your own',
    ],
    ['a taint with its effect as the key', { startupTaint: { key: 'new:NoSchedule' } }, 'startupTaint'],
    ['an unknown strategy', { telemetry: { collectorStrategy: 'both' } }, 'collectorStrategy'],
    ['an unknown log level', { agent: { logLevel: 'loud' } }, 'logLevel'],
    ['a duration without a unit', { controller: { wpStatusUpdateInterval: '30' } }, 'wpStatusUpdateInterval'],
    ['a port out of range', { agent: { metricsPort: 70_000 } }, 'metricsPort'],
    ['a toleration that is a string', { agent: { tolerations: ['all'] } }, 'tolerations'],
  ])('refuses %s', async (_, values, message) => {
    await expect(renderChart({ values })).rejects.toThrow(message);
  });

  it("names no host but localhost and the collector's registry by default", async () => {
    const values = { debugger: { enabled: true }, monitoring: { prometheusRule: { enabled: true } } };
    const text = JSON.stringify(await renderChart({ values }));
    expect(Array.from(text.matchAll(/"image":"([^"]+):/g), ([, name]) => name ?? '').toSorted()).toEqual([
      'docker.io/otel/opentelemetry-collector-contrib',
      // The gate uses the agent's image.
      ...['agent', 'agent', 'controller', 'debugger'].map((name) => `localhost/runtime-enforcer/${name}`),
    ]);
    expect(text).not.toContain('runbook_url');
    expect(text.match(/https?:\/\/[^"/]+/g)?.filter((url) => !url.includes('.svc')) ?? []).toEqual([]);
  });

  it.each([
    ['text', 'INFO', ['imageRegistry', 'priorityClassName']],
    ['number', 7, []],
    ['list of numbers', [1], []],
    ['nested map', { annotations: ['x'], endpoint: { host: 'x' } }, []],
  ])('ignores a %s in global where it expects another form', async (_, value, known: readonly string[]) => {
    const keys = Object.keys(schema.properties.global.properties).filter((key) => !known.includes(key));
    const global = Object.fromEntries(keys.map((key) => [key, value]));
    expect(await renderChart({ values: { global, debugger: { enabled: true } } })).toEqual(await plain);
  });

  it("ignores the global affinity of Argo CD's chart, and reports that and the local images in its notes", async () => {
    const affinity = 'global.affinity.podAntiAffinity=soft,global.affinity.nodeAffinity.type=hard';
    const flags = ['--dry-run=client', `--set=controller.image.tag=0.1.0,${affinity}`];
    const notes = await runHostCommand([await helmBinary(), 'install', 'x', CHART, ...flags]);
    expect(notes).not.toContain('type: hard');
    expect(notes).toContain('kubectl runtime-enforcer protect cluster');
    expect(notes).toContain('WARNING: global.affinity is ignored');
    expect(notes).toContain('WARNING: controller.image.tag is 0.1.0');
    expect(notes).toMatch(/must be on every node:\s+localhost\/runtime-enforcer\/agent:/);
  });

  it('accepts a stored telemetry.legacyAttributes, and says that it has no effect', async () => {
    const flags = ['--dry-run=client', '--set=telemetry.legacyAttributes=true'];
    const output = await runHostCommand([await helmBinary(), 'install', 'x', CHART, ...flags]);
    expect(output).toContain('WARNING: telemetry.legacyAttributes no longer has an effect');
    expect(output).not.toContain('--otlp-legacy-attributes');
  });

  it('accepts a header that cannot be sent, and names it in its notes', async () => {
    const headers = { 'api key': 'x', 'x-trace-bin': 'AAAA', lines: 'a\nb', tenant: 'shop' };
    const flags = [
      '--dry-run=client',
      '--set=global.otel.endpoint=c:1',
      `--set-json=telemetry.externalCollector.headers=${JSON.stringify(headers)}`,
    ];
    const notes = await runHostCommand([await helmBinary(), 'install', 'x', CHART, ...flags]);
    expect(notes.match(/(?<=WARNING: \S+headers: ").*(?=" is not sent)/g)).toEqual([
      'api key',
      'lines',
      'x-trace-bin',
    ]);
  });

  it('keeps names within Kubernetes limits for the longest release name', async () => {
    const rendered = await renderChart({
      release: 'r'.repeat(53),
      values: { ...GENERATED, debugger: { enabled: true } },
    });
    for (const { object } of rendered)
      expect(object.metadata.name.length, object.metadata.name).toBeLessThanOrEqual(63 + 20);
    for (const kind of ['Service', 'DaemonSet', 'Deployment', 'Secret'])
      for (const { metadata } of objectsOf(rendered, kind))
        expect(metadata.name.length, metadata.name).toBeLessThanOrEqual(63);
  });
});

/** Cases whose expected result equals the default. */
const CHECKED_AGAINST_NOTHING: ReadonlySet<string> = new Set(['certificates.mode: cert-manager-csi']);

function safely(read: () => unknown): unknown {
  try {
    return read();
  } catch (error) {
    return error;
  }
}
