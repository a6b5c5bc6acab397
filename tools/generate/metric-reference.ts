import { startMetrics } from '@runtime-enforcer/agent/base/metrics';
import {
  createControllerMetrics,
  observeClusterPolicies,
  observeExportLosses,
  observeStartupTaints,
} from '@runtime-enforcer/controller/metrics';
import {
  observeExceptions,
  observePauses,
} from '@runtime-enforcer/controller/status/metrics/exception-metrics';
import { createStatusMetrics } from '@runtime-enforcer/controller/status/metrics/status-metrics';
import { observeCertificateEnds } from '@runtime-enforcer/telemetry/certificate-metric';
import { observeExportSettings } from '@runtime-enforcer/telemetry/export-metric';
import { Registry } from '@prometheus-io/client';
import { toCodeList, toPage, toSentence } from './markdown.ts';

export interface MetricDescription {
  readonly name: string;
  readonly type: string;
  readonly help: string;
  readonly labelNames: readonly string[];
}

const INTRODUCTION = `\`\`\`promql
sum by (state) (runtime_enforcer_workloads)
\`\`\`

This page lists the Prometheus metrics of the agent and the controller. For example, the query above counts the workloads
in each state, such as protected or monitored. [Installation](../operate/install-options.md#monitoring) shows
how to collect the metrics, and the [runbooks](../runbooks.md) explain
the alerts.

An agent leaves out the metrics about enforcement while it does not enforce. That is the case during an upgrade, while
another agent still enforces on the same node, and after \`agent release\`. The bundled OpenTelemetry Collector serves a
further metric, [\`runtime_enforcer_violations_total\`](telemetry.md#log-records-for-a-collector).

If Prometheus scrapes the agents through the chart's PodMonitor, the labels \`node\`, \`namespace\`, \`pod\` and
\`container\` describe the agent's own pod. Where this page lists one of those labels for a metric of the agent,
Prometheus stores that label with the prefix \`exported_\`. For example, the name of an unchecked container is in the
label \`exported_container\` of \`runtime_enforcer_unchecked_container_info\`.`;

/**
 * A dummy for any argument of the functions that register metrics. That is enough, because this script needs only the
 * descriptions of the metrics, and never scrapes their values.
 */
const UNREAD: never = new Proxy({}, { get: () => UNREAD }) as never;

// oxlint-disable typescript/no-unsafe-never -- `UNREAD` has that type so that it fits every parameter.
/** Returns the metrics that the agent and the controller register when all their features are on. */
export function listMetrics(): Readonly<Record<'agent' | 'controller', readonly MetricDescription[]>> {
  return {
    agent: registeredBy(() => {
      const metrics = startMetrics();
      metrics.observe(UNREAD);
      metrics.observeReports(UNREAD);
      metrics.observeGate(UNREAD);
      metrics.observeServer(UNREAD);
      metrics.observeBarredPods(UNREAD);
      metrics.observeCertificate(UNREAD);
      metrics.observeExport(UNREAD);
      metrics.stop();
    }),
    controller: registeredBy(() => {
      const { registry } = createControllerMetrics(UNREAD);
      createStatusMetrics(registry, UNREAD);
      observeClusterPolicies(registry, UNREAD);
      observeExceptions(registry, UNREAD);
      observePauses(registry, UNREAD, UNREAD);
      observeStartupTaints(registry, UNREAD);
      observeExportLosses(registry, UNREAD);
      observeExportSettings(registry, UNREAD);
      observeCertificateEnds(registry, UNREAD);
    }),
  };
}
// oxlint-enable typescript/no-unsafe-never

/**
 * Returns the metrics that `register` creates, by temporarily replacing `Registry.prototype.registerMetric`. The
 * agent keeps its registries private, and a scrape would omit the labels of a metric that has no samples.
 */
function registeredBy(register: () => void): MetricDescription[] {
  const original = Object.getOwnPropertyDescriptor(Registry.prototype, 'registerMetric') ?? {};
  const metrics: MetricDescription[] = [];
  Object.defineProperty(Registry.prototype, 'registerMetric', {
    value: (metric: MetricDescription) => metrics.push(metric),
  });
  try {
    register();
  } finally {
    Object.defineProperty(Registry.prototype, 'registerMetric', original);
  }
  return metrics.toSorted((one, other) => one.name.localeCompare(other.name, 'en'));
}

export function metricReference(): string {
  const sections = Object.entries(listMetrics()).flatMap(([program, metrics]) => [
    `## The ${program}`,
    metrics
      .map(({ name, type, help, labelNames }) => {
        const labels = labelNames.length === 0 ? '' : ` Labels: ${toCodeList(labelNames)}.`;
        return `- \`${name}\` (${type}). ${toSentence(help)}${labels}`;
      })
      .join('\n'),
  ]);
  return toPage('Metrics', 'the metrics that the programs register', [INTRODUCTION, ...sections]);
}
