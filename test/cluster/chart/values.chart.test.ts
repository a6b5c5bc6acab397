import { describe, expect, it } from 'vitest';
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
      'telemetry.externalCollector.endpoint: name the collector',
    ],
    [
      'a missing secret',
      { certificates: { mode: 'secret' } },
      /certificates\.secret\.\w+: (name the secret|set the PEM-encoded CA)/,
    ],
    ["kubelet's port in the host network", { controller: { hostNetwork: true } }, 'set another port'],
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
    ['an unknown strategy', { telemetry: { collectorStrategy: 'both' } }, 'collectorStrategy'],
    ['an unknown log level', { agent: { logLevel: 'loud' } }, 'logLevel'],
    ['a duration without a unit', { controller: { wpStatusUpdateInterval: '30' } }, 'wpStatusUpdateInterval'],
    ['a port out of range', { agent: { metricsPort: 70_000 } }, 'metricsPort'],
    ['a toleration that is a string', { agent: { tolerations: ['all'] } }, 'tolerations'],
  ])('refuses %s', async (_, values, message) => {
    await expect(renderChart({ values })).rejects.toThrow(message);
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
