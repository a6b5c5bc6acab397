// This file checks that a Prometheus server selects the chart's monitors and rules. The Prometheus operator silently
// ignores those that no server selects, and the alerts then never fire.
import type { Requirement } from '@runtime-enforcer/api/policy/label-requirement';
import { isJsonObject, type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { LabelSelectorError, matchesLabels, toLabelSelector } from '@runtime-enforcer/kube/label-selector';
import { kubectl } from '../base/command.ts';
import { withChartRepair } from './chart-repair.ts';
import { type ClusterFacts, describeUnreadable, type Finding, type Monitoring, targetOf } from './facts.ts';

interface SelectedKind {
  readonly kind: string;
  /**
   * The start of the names of the Prometheus fields that select this kind of object. For example, `rule` stands for
   * `ruleSelector` and `ruleNamespaceSelector`.
   */
  readonly prefix: string;
  /** The chart value below `monitoring` that configures this kind of object, such as `serviceMonitor`. */
  readonly value: string;
  readonly serverKinds: readonly string[];
}

const SCRAPERS = ['Prometheus', 'PrometheusAgent'];
const SELECTED_KINDS: readonly SelectedKind[] = [
  { kind: 'ServiceMonitor', prefix: 'serviceMonitor', value: 'serviceMonitor', serverKinds: SCRAPERS },
  { kind: 'PodMonitor', prefix: 'podMonitor', value: 'podMonitor', serverKinds: SCRAPERS },
  {
    kind: 'PrometheusRule',
    prefix: 'rule',
    value: 'prometheusRule',
    serverKinds: ['Prometheus', 'ThanosRuler'],
  },
];
/** Matches the labels that the chart sets itself, and that the values `monitoring.*.labels` cannot override. */
const CHART_LABEL = /^(helm\.sh\/chart|app\.kubernetes\.io\/(name|instance|version|managed-by|part-of))$/;

/** The label by which OpenShift's own Prometheus selects namespaces. Red Hat reserves it for the platform. */
const OPENSHIFT_PLATFORM_LABEL = 'openshift.io/cluster-monitoring';
const OPENSHIFT_STEP =
  "The server monitors only OpenShift's own namespaces. Set enableUserWorkload: true in the key config.yaml of the ConfigMap openshift-monitoring/cluster-monitoring-config";

/** A reason why a Prometheus server does not select one of the chart's monitors or rules. */
interface Obstacle {
  readonly text: string;
  /**
   * The chart values, for `--set-string`, that make Prometheus select the object. The list is empty if no chart value
   * helps, because Prometheus or the namespace must be changed instead.
   */
  readonly values: readonly string[];
}

/**
 * Reports the chart's ServiceMonitors, PodMonitors and PrometheusRules that no Prometheus server selects. The report
 * says what each server would require, such as a label.
 */
export function checkPrometheusSelectors(facts: ClusterFacts): readonly Finding[] {
  const check = 'prometheus';
  if (!facts.monitoring.ok)
    return [
      {
        check,
        severity: 'note',
        subject: 'Prometheus',
        message: describeUnreadable("the Prometheus operator's objects", facts.monitoring.why),
      },
    ];
  const findings: Finding[] = [];
  for (const [server, own] of Map.groupBy(findUnselected(facts.monitoring.value), (each) => each.server)) {
    const { kind = '' } = server;
    for (const [text, same] of Map.groupBy(own, ({ obstacle }) => obstacle.text)) {
      const kinds = [...new Set(same.map(({ object }) => object.kind))].join(', ');
      const values = [...new Set(same.flatMap(({ obstacle }) => obstacle.values))].join(',');
      const message = `Runtime Enforcer's alerts cannot fire, because this server does not select the chart's ${kinds}. ${text}.`;
      const cause =
        values === ''
          ? { message, repair: kubectl`get ${kind.toLowerCase()} ${targetOf(server)} -o yaml` }
          : withChartRepair(facts, message, { option: '--set-string', text: values });
      findings.push({ check, severity: 'warning', subject: `${kind} ${objectKey(server)}`, ...cause });
    }
  }
  return findings;
}

function findUnselected({ objects, namespaces, servers }: Monitoring) {
  const unselected: { server: KubeObject; object: KubeObject; obstacle: Obstacle }[] = [];
  for (const selected of SELECTED_KINDS) {
    const candidates = servers.filter(({ kind = '' }) => selected.serverKinds.includes(kind));
    for (const object of objects.filter(({ kind }) => kind === selected.kind)) {
      const name = object.metadata.namespace ?? '';
      const namespace = namespaces.find(({ metadata }) => metadata.name === name) ?? { metadata: { name } };
      const byServer = candidates.map((server) =>
        findObstacles(server, selected, object, namespace).map((obstacle) => ({ server, object, obstacle })),
      );
      if (byServer.every((obstacles) => obstacles.length > 0)) unselected.push(...byServer.flat());
    }
  }
  return unselected;
}

/**
 * Returns the reasons why a Prometheus server does not select an object. A server without a selector selects nothing,
 * and a server without a namespace selector reads only its own namespace.
 */
function findObstacles(
  server: KubeObject,
  { prefix, value }: SelectedKind,
  object: KubeObject,
  namespace: KubeObject,
): Obstacle[] {
  const spec = isJsonObject(server['spec']) ? server['spec'] : {};
  const selector = spec[`${prefix}Selector`];
  const namespaceSelector = spec[`${prefix}NamespaceSelector`];
  if (!isJsonObject(selector)) return [{ text: `The server has no ${prefix}Selector`, values: [] }];
  const obstacles: Obstacle[] = [];
  try {
    const { name } = namespace.metadata;
    if (isJsonObject(namespaceSelector)) {
      const unmet = findUnmet(namespaceSelector, namespace);
      if (unmet.some(({ key, operator }) => key === OPENSHIFT_PLATFORM_LABEL && operator === 'In'))
        return [{ text: OPENSHIFT_STEP, values: [] }];
      if (unmet.length > 0)
        obstacles.push({ text: `To be selected, the namespace ${name} ${describeUnmet(unmet)}`, values: [] });
    } else if (name !== server.metadata.namespace) {
      obstacles.push({
        text: 'The server has no namespace selector, so it reads only its own namespace',
        values: [],
      });
    }
    const unmet = findUnmet(selector, object);
    if (unmet.length > 0)
      obstacles.push({
        text: `To be selected, each of these objects ${describeUnmet(unmet)}`,
        values: toChartValues(value, unmet),
      });
  } catch (error) {
    if (!(error instanceof LabelSelectorError)) throw error;
    obstacles.push({ text: `The server's selector is invalid: ${error.message}`, values: [] });
  }
  return obstacles;
}

/**
 * Returns the requirements of a label selector that the object does not meet.
 * @throws LabelSelectorError if the selector is invalid
 */
function findUnmet(selector: unknown, { metadata }: KubeObject): Requirement[] {
  return toLabelSelector(selector).filter((requirement) => !matchesLabels([requirement], metadata.labels));
}

function describeUnmet(unmet: readonly Requirement[]): string {
  const texts = unmet.map((requirement) => {
    const { key, operator } = requirement;
    const label =
      'values' in requirement ? requirement.values.map((each) => `${key}=${each}`).join(' or ') : key;
    return operator === 'In' || operator === 'Exists'
      ? `needs the label ${label}`
      : `must not have the label ${label}`;
  });
  return texts.join(', and ');
}

/**
 * Returns the chart values that give an object the labels which a Prometheus selector requires, such as
 * `monitoring.serviceMonitor.labels.release=prom`. Returns an empty list if adding labels cannot satisfy the selector.
 */
function toChartValues(value: string, unmet: readonly Requirement[]): string[] {
  const values: string[] = [];
  for (const requirement of unmet) {
    const { key, operator } = requirement;
    if (CHART_LABEL.test(key) || (operator !== 'In' && operator !== 'Exists')) return [];
    const [wanted = 'true'] = 'values' in requirement ? requirement.values : [];
    values.push(`monitoring.${value}.labels.${key.replaceAll('.', String.raw`\.`)}=${wanted}`);
  }
  return values;
}
