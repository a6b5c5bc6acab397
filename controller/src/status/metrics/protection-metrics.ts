// The metrics from which the alert RuntimeEnforcerWorkloadLostProtection finds the workloads that have lost a protection.
//
// A protection of a workload is either one policy that denies programs in all of its pods, or the state `protected` of
// the workload as a whole. For example, a Deployment that loses its policy label can keep the state `protected` through
// the cluster policy, but it loses the protection of its own policy. Pods that are exempt or not confirmed are ignored.
//
// Prometheus gets a series for each protection and compares it with earlier samples, which also works across a restart
// of the controller. The number of these series is limited. To cover the remaining workloads, the controller also
// compares the protections of all workloads itself, and exports one count for each namespace.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { isPerRunKind } from '@runtime-enforcer/api/resources/pod-workload';
import type { Protection } from '@runtime-enforcer/api/status/workloads/workload-protection';
import { Gauge, type Registry } from '@prometheus-io/client';

const MAX_WORKLOADS_WITH_SERIES = 100;
/**
 * The most workloads of one namespace whose past protection is remembered. The limit saves memory in a namespace where
 * many pods with new names come and go.
 */
const MAX_REMEMBERED_WORKLOADS = 10_000;
/**
 * A workload counts as having lost its protection if it was last protected more than `MISSING_FOR_MS` ago, but less
 * than `REMEMBERED_FOR_MS` ago. The chart's Prometheus rule `runtime_enforcer:workload_lost_protection:bool` uses the
 * same two durations.
 */
const MISSING_FOR_MS = 300_000;
const REMEMBERED_FOR_MS = 3_600_000;
/**
 * The metrics record each policy that protects a workload, and also whether the workload as a whole has the state
 * `protected`. For the latter, this value takes the place of the policy's name.
 */
const WHOLE_WORKLOAD = '';

export interface WorkloadProtection extends Protection {
  readonly kind: string;
  readonly name: string;
}

type ProtectionsByNamespace = ReadonlyMap<string, { readonly protections: readonly WorkloadProtection[] }>;

/**
 * Registers the metrics on the protection of workloads. `readWorkloads` returns undefined unless this is the leader.
 */
export function observeProtection(
  registry: Registry,
  readWorkloads: () => Promise<ProtectionsByNamespace> | undefined,
): void {
  const histories = new Map<string, ProtectionHistory>();
  new Gauge({
    name: 'runtime_enforcer_workload_protection',
    help: `1 for each policy that denies programs in all running pods of a workload. The series with an empty policy_name is 1 if the workload as a whole is protected, and otherwise 0. At most ${MAX_WORKLOADS_WITH_SERIES} workloads of a namespace have these series, and Jobs and other one-off pods have none.`,
    labelNames: ['k8s_namespace_name', 'workload_kind', 'workload', 'policy_name'],
    registers: [registry],
    async collect() {
      const byNamespace = await readWorkloads();
      this.reset();
      for (const [namespace, { protections }] of byNamespace ?? []) {
        for (const { kind, name, isProtected, denyingPolicies } of selectForSeries(protections)) {
          const labels = { k8s_namespace_name: namespace, workload_kind: kind, workload: name };
          this.set({ ...labels, policy_name: WHOLE_WORKLOAD }, isProtected ? 1 : 0);
          for (const policy of denyingPolicies) this.set({ ...labels, policy_name: policy }, 1);
        }
      }
    },
  });
  new Gauge({
    name: 'runtime_enforcer_workloads_lost_protection',
    help: 'The number of running workloads that were protected, as a whole or by one policy, within the last hour but not within the last five minutes. A value above 0 means that a workload has recently lost protection. The count begins at 0 when another controller becomes the leader.',
    labelNames: ['k8s_namespace_name'],
    registers: [registry],
    async collect() {
      const byNamespace = await readWorkloads();
      const nowMs = Date.now();
      this.reset();
      for (const [namespace, { protections }] of byNamespace ?? []) {
        const history = histories.get(namespace) ?? new ProtectionHistory();
        histories.set(namespace, history);
        for (const workload of protections) history.record(workload, nowMs);
        const lost = protections.filter((workload) => history.hasLostProtection(workload, nowMs));
        this.set({ k8s_namespace_name: namespace }, lost.length);
      }
      for (const [namespace, history] of histories) {
        history.expire(nowMs);
        if (history.isEmpty) histories.delete(namespace);
      }
    },
  });
}

/**
 * Returns the workloads that get their own Prometheus series, up to a limit. They are sorted, so that a new leader
 * selects the same ones. Workloads that get a new name for each run, such as Jobs, are left out, because every run
 * would add new series.
 */
function selectForSeries(workloads: readonly WorkloadProtection[]): WorkloadProtection[] {
  const lasting = workloads.filter(({ kind }) => !isPerRunKind(kind));
  lasting.sort((one, other) => (keyOf(one) < keyOf(other) ? -1 : 1));
  return lasting.slice(0, MAX_WORKLOADS_WITH_SERIES);
}

function keyOf({ kind, name }: WorkloadProtection): string {
  return `${kind}/${name}`;
}

/** Remembers when each workload of one namespace was last protected, as a whole and by each policy. */
class ProtectionHistory {
  /**
   * For each workload, the time at which each policy was last seen to protect it. The key `WHOLE_WORKLOAD` has the time
   * at which the workload last had the state `protected`.
   */
  readonly #lastSeenMs = new Map<string, Map<string, number>>();

  get isEmpty(): boolean {
    return this.#lastSeenMs.size === 0;
  }

  record(workload: WorkloadProtection, nowMs: number): void {
    const protections = [...workload.denyingPolicies];
    if (workload.isProtected) protections.push(WHOLE_WORKLOAD);
    if (protections.length === 0) return;
    const times = this.#lastSeenMs.get(keyOf(workload)) ?? new Map<string, number>();
    for (const [protection, atMs] of times) if (nowMs - atMs >= REMEMBERED_FOR_MS) times.delete(protection);
    for (const protection of protections) times.set(protection, nowMs);
    setNewest(this.#lastSeenMs, keyOf(workload), times, MAX_REMEMBERED_WORKLOADS);
  }

  hasLostProtection(workload: WorkloadProtection, nowMs: number): boolean {
    const times = this.#lastSeenMs.get(keyOf(workload))?.values() ?? [];
    return [...times].some((atMs) => nowMs - atMs >= MISSING_FOR_MS && nowMs - atMs < REMEMBERED_FOR_MS);
  }

  expire(nowMs: number): void {
    deleteExpired(this.#lastSeenMs, (times) => nowMs - Math.max(...times.values()) >= REMEMBERED_FOR_MS);
  }
}
