import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import type { ClusterPolicyStatus } from '@runtime-enforcer/api/resources/cluster-policy-status';
import type { LogExport } from '@runtime-enforcer/telemetry/log-export';
import { Counter, Gauge, Histogram, Registry } from '@prometheus-io/client';
import type { AdmissionResult } from './admission/admission-server.ts';
import type { PromotionOutcome } from './promotion/promotion-step.ts';

const SECONDS = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];
const MS_PER_SECOND = 1_000;

/** The controller's Prometheus registry, and the functions that update its general metrics. */
export interface ControllerMetrics {
  /** The registry in which all parts of the controller register their metrics. */
  readonly registry: Registry;
  admission(route: string, result: AdmissionResult, durationMs: number): void;
  promotion(outcome: PromotionOutcome | 'error', durationMs: number): void;
  readonly sessionsLost: (reason: string, count: number) => void;
}

export interface MetricsSources {
  readonly isLeader: () => boolean;
  /** Returns the number of proposals in the promotion queue, or 0 if this process is not the leader. */
  readonly promotionDepth: () => number;
}

export function createControllerMetrics({ isLeader, promotionDepth }: MetricsSources): ControllerMetrics {
  const registry = new Registry();
  const registers = [registry];
  new Gauge({
    name: 'runtime_enforcer_controller_build_info',
    help: 'Always 1. The label gives the version of the controller.',
    labelNames: ['version'],
    registers,
  }).set({ version: PRODUCT_VERSION }, 1);
  new Gauge({
    name: 'runtime_enforcer_controller_leader',
    help: '1 if this replica of the controller is the leader, which writes statuses and promotes proposals, and otherwise 0.',
    registers,
    collect() {
      this.set(isLeader() ? 1 : 0);
    },
  });
  new Gauge({
    name: 'runtime_enforcer_controller_promotion_queue_depth',
    help: 'The number of proposals that are waiting for the controller to check whether they are to be promoted. If the value stays high, promotions are delayed.',
    registers,
    collect() {
      this.set(promotionDepth());
    },
  });
  const outcomes = new Counter({
    name: 'runtime_enforcer_controller_promotions_total',
    help: 'Times that the controller checked whether a proposal is to be promoted, by outcome.',
    labelNames: ['outcome'],
    registers,
  });
  const promotions = new Histogram({
    name: 'runtime_enforcer_controller_promotion_duration_seconds',
    help: 'How long it took to turn a proposal into a policy and to delete the proposal, in seconds.',
    buckets: SECONDS,
    registers,
  });
  const reviews = new Histogram({
    name: 'runtime_enforcer_controller_admission_duration_seconds',
    help: "How long the controller took to answer an admission webhook, in seconds, by the webhook's path and the result.",
    labelNames: ['path', 'result'],
    buckets: SECONDS,
    registers,
  });
  const lostSessions = new Counter({
    name: 'runtime_enforcer_controller_sessions_lost_total',
    help: 'Calls of kubectl exec and kubectl debug whose record was lost, so that a violation cannot name their user. The reason is limit (too many calls in a namespace), version (the ConfigMap of these records has an unknown version) or damaged (its content was unreadable, which counts once).',
    labelNames: ['reason'],
    registers,
  });
  return {
    registry,
    sessionsLost: (reason, count) => lostSessions.inc({ reason }, count),
    admission: (path, result, durationMs) => reviews.observe({ path, result }, durationMs / MS_PER_SECOND),
    promotion(outcome, durationMs) {
      outcomes.inc({ outcome });
      if (outcome === 'promoted') promotions.observe(durationMs / MS_PER_SECOND);
    },
  };
}

export function observeClusterPolicies(
  registry: Registry,
  statuses: () => ReadonlyMap<string, ClusterPolicyStatus>,
): void {
  new Gauge({
    name: 'runtime_enforcer_cluster_policy_namespaces',
    help: 'The number of namespaces that a cluster policy selects, by state: ready, transitioning (nodes are still loading it), failed, or overridden (another cluster policy applies instead).',
    labelNames: ['policy_name', 'state'],
    registers: [registry],
    collect() {
      this.reset();
      for (const [name, status] of statuses()) {
        for (const state of ['ready', 'transitioning', 'failed', 'overridden'] as const)
          this.set({ policy_name: name, state }, status[`${state}Namespaces`]);
      }
    },
  });
}

export function observeStartupTaints(registry: Registry, taintedNodes: () => readonly string[]): void {
  new Gauge({
    name: 'runtime_enforcer_controller_startup_taint',
    help: '1 for each node that still has the startup taint, which keeps workloads off the node until its agent is ready.',
    labelNames: ['node_name'],
    registers: [registry],
    collect() {
      this.reset();
      for (const name of taintedNodes()) this.set({ node_name: name }, 1);
    },
  });
}

export function observeExportLosses(registry: Registry, exporter: Pick<LogExport, 'counts'>): void {
  new Counter({
    name: 'runtime_enforcer_controller_export_lost_records_total',
    help: 'Log records that the controller could not export over OTLP, by the reason for the loss. If the value rises, records are missing from your OTLP collector.',
    labelNames: ['reason'],
    registers: [registry],
    collect() {
      this.reset();
      for (const [reason, { records }] of Object.entries(exporter.counts().lost))
        this.inc({ reason }, records);
    },
  });
}
