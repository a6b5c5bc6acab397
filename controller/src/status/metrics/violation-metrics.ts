/**
 * The metrics on which the alerts for violations are based. The leader derives them from the statuses of the policies
 * at each scrape. The series of a violation holds the time of its last occurrence instead of a count, so a failed
 * scrape or a new leader does not change its value.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isTrial } from '@runtime-enforcer/api/policy/applied-policies';
import type { ViolationAction } from '@runtime-enforcer/api/resources/violation';
import type { DisplacedViolations } from '@runtime-enforcer/api/resources/workload-policy-status';
import {
  recentlyDisplaced,
  type AlertSeverity,
  isRecent,
  modeOf,
  NamespaceAlerts,
  type PolicyViolations,
} from '@runtime-enforcer/api/status/violations/violation-alerts';
import { Gauge, type Registry } from '@prometheus-io/client';
import { type PauseSources, TemporaryMonitors } from './temporary-monitors.ts';
import { type KnownPolicy, statusOf } from '../known-policy.ts';
import {
  type NamespacedAlert,
  type SeriesSelection,
  VIOLATION_LABELS,
  ViolationSeries,
} from './violation-series.ts';

const MS_PER_SECOND = 1_000;

/** Returns the cached policies, or undefined unless this process is the leader and has read all policies. */
export type ReadPolicies = () => readonly KnownPolicy[] | undefined;

export function observeViolations(
  registry: Registry,
  readPolicies: ReadPolicies,
  pauses: PauseSources = { history: () => undefined, clusterPolicies: () => [] },
): void {
  const registers = [registry];
  const reader = new ViolationReader(readPolicies, new TemporaryMonitors(pauses));
  new Gauge({
    name: 'runtime_enforcer_violation_last_timestamp_seconds',
    help: 'The time at which a program last violated a policy in a container of a workload, in seconds since 1970. If the violation reached the controller more than five minutes late, it is the time of its arrival. The series ends an hour later, or when the violation is acknowledged or allowed.',
    labelNames: VIOLATION_LABELS,
    registers,
    async collect() {
      const selection = await reader.read();
      this.reset();
      for (const { labels, lastMs } of selection?.series ?? []) this.set(labels, lastMs / MS_PER_SECOND);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_violation_series_omitted',
    help: "The number of recent violations that have no series of their own and so raise no alert of their own, because there are too many series or the policy's status is full.",
    labelNames: ['k8s_namespace_name', 'severity', 'mode'],
    registers,
    async collect() {
      const selection = await reader.read();
      this.reset();
      for (const { namespace, severity, mode, count } of selection?.omitted ?? [])
        this.inc({ k8s_namespace_name: namespace, severity, mode }, count);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_controller_violations_synced',
    help: '1 if this replica of the controller exports the metrics about violations, which it does when it is the leader and has read all policies.',
    registers,
    async collect() {
      this.set((await reader.read()) === undefined ? 0 : 1);
    },
  });
}

/** A number of recent violations that get no Prometheus series of their own, because a limit was reached. */
interface Omission {
  readonly namespace: string;
  readonly severity: AlertSeverity;
  readonly mode: ViolationAction;
  readonly count: number;
}

interface Reading {
  readonly series: SeriesSelection['series'];
  readonly omitted: readonly Omission[];
}

class ViolationReader {
  readonly #readPolicies: ReadPolicies;
  readonly #openings: TemporaryMonitors;
  readonly #series = new ViolationSeries();
  /** The cached policies that were found to have no recent violation. They are skipped until the policy changes. */
  readonly #quiet = new WeakSet<KnownPolicy>();
  #reading: Promise<Reading> | undefined;

  constructor(readPolicies: ReadPolicies, openings: TemporaryMonitors) {
    this.#openings = openings;
    this.#readPolicies = readPolicies;
  }

  /** Returns the series to export. All gauges of one scrape share the same computation, so that their values agree. */
  read(): Promise<Reading | undefined> {
    const policies = this.#readPolicies();
    if (policies === undefined) return Promise.resolve(undefined);
    this.#reading ??= this.#select(policies).finally(() => (this.#reading = undefined));
    return this.#reading;
  }

  /**
   * Computes the series for all policies. It lets the event loop run after each policy with recent violations, so that
   * webhooks are answered meanwhile.
   */
  async #select(policies: readonly KnownPolicy[]): Promise<Reading> {
    const nowMs = Date.now();
    const alerts: NamespacedAlert[] = [];
    const omitted: Omission[] = [];
    const candidates = policies.filter((policy) => !this.#quiet.has(policy));
    for (const [namespace = '', known] of Map.groupBy(
      candidates,
      ({ object }) => object.metadata.namespace,
    )) {
      const finder = new NamespaceAlerts(nowMs);
      const violated = new Map<KnownPolicy, PolicyViolations>();
      for (const policy of known) {
        const violations = this.#violationsOf(policy, nowMs);
        if (violations === undefined) continue;
        finder.add(violations);
        violated.set(policy, violations);
        // A full status drops violations and only counts them, so their mode is unknown. Even a policy in monitor mode
        // can have some containers in protect mode. The dropped violations are therefore labelled `monitor` only if the
        // policy and all remaining violations are in monitor mode.
        const isMonitored =
          policy.policy?.spec.mode === 'monitor' &&
          violations.violations.every((record) => modeOf(record, violations) === 'monitor');
        const mode = isMonitored ? 'monitor' : 'protect';
        for (const { severity, count } of violations.displaced)
          omitted.push({ namespace, severity: violations.isTrial ? 'warning' : severity, mode, count });
        await nextTurn();
      }
      for (const [{ policy }, violations] of violated) {
        const own = finder.alertsOf(violations).map((alert) => ({
          namespace,
          alert,
          opening: policy && this.#openings.find(policy, alert),
        }));
        const { kept, displaced } = this.#series.preselect(own, nowMs);
        alerts.push(...kept);
        omitted.push(...displaced.map(toOmission));
        await nextTurn();
      }
    }
    const selection = this.#series.select(alerts, nowMs);
    return { series: selection.series, omitted: [...omitted, ...selection.omitted.map(toOmission)] };
  }

  /**
   * Returns the violations in a policy's status, or undefined if no active, acknowledged or dropped violation is recent
   * enough for an alert.
   */
  #violationsOf(
    known: KnownPolicy,
    nowMs: number,
  ): (PolicyViolations & { readonly displaced: readonly DisplacedViolations[] }) | undefined {
    const status = statusOf(known.object);
    const { violations, acknowledgedViolations } = status;
    const displaced = recentlyDisplaced(status, nowMs);
    const records = [...violations, ...acknowledgedViolations.map(({ violation }) => violation)];
    if (displaced.length === 0 && !records.some((record) => isRecent(record, nowMs))) {
      this.#quiet.add(known);
      return undefined;
    }
    return {
      name: known.object.metadata.name,
      isTrial: known.policy !== undefined && isTrial(known.policy),
      spec: known.policy?.spec,
      violations,
      acknowledgedViolations,
      displaced,
    };
  }
}

function toOmission({ namespace, alert }: NamespacedAlert): Omission {
  return { namespace, severity: alert.severity, mode: alert.mode, count: 1 };
}
