// Limits how often statuses are written ahead of their regular update interval. Any tenant can cause such writes by
// causing violations, so each workload, each namespace and the whole cluster have a budget of writes. The cluster also
// keeps a reserve for namespaces that have caused few writes, so that a noisy namespace cannot take all writes from the
// quiet ones.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';

/**
 * A new violation is normally written to the policy's status at once, ahead of the regular update interval. One
 * workload may cause this many such writes for each of its policies. Its count is reset when it has asked for none
 * during a whole interval.
 */
export const MAX_EARLY_WRITES = 25;
const MAX_NAMESPACE_WRITES = 50;
/**
 * When the cluster's shared budget for early status writes is used up, a namespace may draw on a reserve, but only
 * while the namespace has asked for at most this many early writes.
 */
const MAX_RESERVE_WRITES = 10;
/**
 * The rate limits of the whole cluster for writing statuses ahead of their regular update interval. Every namespace can
 * use `SHARED_RATE`, but only namespaces that have caused few such writes can use `RESERVE_RATE`. Together they allow
 * 60 writes at once, and then one each second. They are low because each write sends a watch event to every agent.
 */
const SHARED_RATE = { burst: 40, refillMs: 1_500 };
const RESERVE_RATE = { burst: 20, refillMs: 3_000 };
/**
 * The most workloads, and the most namespaces, for which the used part of the budget of status writes is remembered. If
 * there are more, the one with the oldest request is forgotten, and so has its full budget again.
 */
const MAX_USAGES = 10_000;

/**
 * How often one workload or namespace has asked for a status to be written ahead of the regular update interval. The
 * count is reset after a whole interval without a request, so continuous requests get no new budget, unless
 * `MAX_USAGES` is exceeded.
 */
interface Usage {
  writes: number;
  requestedMs: number;
}

/** The budgets for early status writes. Each `nowMs` must come from a monotonic clock, such as `performance.now()`. */
export class WriteBudget {
  readonly #intervalMs: number;
  readonly #shared = createTokenBucket(SHARED_RATE);
  readonly #reserve = createTokenBucket(RESERVE_RATE);
  readonly #workloads = new Map<string, Usage>();
  readonly #namespaces = new Map<string, Usage>();

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /**
   * Returns whether a workload may have a policy's status written ahead of the regular update interval. The write is
   * charged to three budgets: the workload's, its namespace's and the cluster's. Returns false if any of them is used
   * up.
   */
  take(policy: string, workload: string, nowMs: number): boolean {
    const own = this.#usageOf(this.#workloads, `${policy} ${workload}`, nowMs);
    // If the workload has used up its own budget, return before `#usageOf` records a request for its namespace. The
    // namespace's budget is reset only after an interval without requests. One noisy workload could otherwise prevent
    // that reset for ever.
    if (own.writes >= MAX_EARLY_WRITES) return false;
    const tenant = this.#usageOf(this.#namespaces, parsePolicyKey(policy).namespace, nowMs);
    if (tenant.writes >= MAX_NAMESPACE_WRITES) return false;
    // The request is counted even if the cluster's budget then turns out to be used up. Otherwise a noisy namespace
    // would keep a low count, and could use the reserve that is meant for quiet namespaces.
    own.writes++;
    tenant.writes++;
    if (this.takeShared(nowMs)) return true;
    return tenant.writes <= MAX_RESERVE_WRITES && this.#reserve.take(nowMs);
  }

  /**
   * Charges one status write to the cluster's budget, but to no workload or namespace. Returns false if that budget is
   * used up.
   */
  takeShared(nowMs: number): boolean {
    return this.#shared.take(nowMs);
  }

  /**
   * Records a workload's request for a status write that is already scheduled. The request costs nothing from the
   * workload's budget of writes, but it postpones the reset of that budget. Returns whether the workload has budget
   * left.
   */
  noteRequest(policy: string, workload: string, nowMs: number): boolean {
    return this.#usageOf(this.#workloads, `${policy} ${workload}`, nowMs).writes < MAX_EARLY_WRITES;
  }

  #usageOf(usages: Map<string, Usage>, key: string, nowMs: number): Usage {
    deleteExpired(usages, ({ requestedMs }) => nowMs - requestedMs >= this.#intervalMs);
    const usage = usages.get(key) ?? { writes: 0, requestedMs: nowMs };
    usage.requestedMs = nowMs;
    setNewest(usages, key, usage, MAX_USAGES);
    return usage;
  }
}
