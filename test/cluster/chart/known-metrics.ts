import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { agentMetricsText, controllerMetricsText } from '../../harness/telemetry/metrics-texts.ts';
import { CHART } from '../../../tools/host/repository.ts';

/** Prometheus' own `up`, and names from the kube-state-metrics documentation. */
const CLUSTER_METRICS = [
  'up',
  'kube_node_info',
  'kube_node_status_condition',
  'kube_pod_status_ready',
  'kube_pod_info',
  'kube_pod_created',
  'kube_daemonset_status_number_unavailable',
];

interface CollectorConfiguration {
  readonly connectors: {
    readonly signal_to_metrics: { readonly logs: readonly { readonly name: string }[] };
  };
}

/** The names of all product metrics, and of the external metrics that the alerts use. */
export async function knownMetrics(): Promise<ReadonlySet<string>> {
  const texts = await Promise.all([agentMetricsText(), controllerMetricsText()]);
  const configuration = parse(
    await readFile(join(CHART, 'files/otel-collector.yaml'), 'utf8'),
  ) as CollectorConfiguration;
  const counted = configuration.connectors.signal_to_metrics.logs.map(({ name }) => `${name}_total`);
  const rules = await readFile(join(CHART, 'files/alerts.yaml'), 'utf8');
  const recorded = Array.from(rules.matchAll(/- record: (\S+)/g), ([, name = '']) => name);
  return new Set([...texts.flatMap(seriesOf), ...counted, ...recorded, ...CLUSTER_METRICS]);
}

function seriesOf(text: string): string[] {
  return Array.from(text.matchAll(/^# TYPE (\S+) (\S+)$/gm), ([, name = '', type]) =>
    type === 'histogram' ? [`${name}_bucket`, `${name}_sum`, `${name}_count`] : [name],
  ).flat();
}
