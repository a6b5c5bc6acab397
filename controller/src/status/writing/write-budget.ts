// Limits how many statuses are written before their regular interval. Any tenant can cause such writes with violations,
// so each workload, each namespace and the cluster have a budget. The cluster also keeps a reserve for namespaces that
// have caused few writes, so that noisy namespaces cannot delay their violations.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';

/**
 * The number of times that one workload's violations can have a policy's status written before the regular interval.
 * The count is reset when the workload has made no request for a whole interval.
 */
export const MAX_EARLY_WRITES = 25;
const MAX_NAMESPACE_WRITES = 50;
/**
 * When the cluster's shared budget for early status writes is used up, a namespace may draw on a reserve, but only
 * while the namespace has asked for at most this many early writes.
 */
const MAX_RESERVE_WRITES = 10;
/**
 * The rates at which statuses may be written before their regular interval, in the whole cluster. Every namespace can
 * use `SHARED_RATE`, and only those with few requests can use `RESERVE_RATE`. Together they allow 60 writes at once,
 * and then one each second. They are low because each write sends a watch event to every agent.
 */
const SHARED_RATE = { burst: 40, refillMs: 1_500 };
const RESERVE_RATE = { burst: 20, refillMs: 3_000 };
/**
 * The number of workloads, and of namespaces, whose early status writes are counted. Beyond that number, the least
 * recently seen one is forgotten, and so gets a full budget again.
 */
const MAX_USAGES = 10_000;

/**
 * Counts the status writes before the regular interval that one workload or namespace has asked for. The count is reset
 * only after a whole interval without a request, so a continuous burst of violations never gets a new budget.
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
   * Takes one write from the budgets of the workload, its namespace and the cluster. Returns false if one is used up.
   */
  take(policy: string, workload: string, nowMs: number): boolean {
    const own = this.#usageOf(this.#workloads, `${policy} ${workload}`, nowMs);
    // A workload that is over its budget is refused before the request is noted for its namespace. A namespace's budget
    // is reset only after an interval without requests, which one noisy workload could otherwise prevent for ever.
    if (own.writes >= MAX_EARLY_WRITES) return false;
    const tenant = this.#usageOf(this.#namespaces, parsePolicyKey(policy).namespace, nowMs);
    if (tenant.writes >= MAX_NAMESPACE_WRITES) return false;
    // The request is counted even if the cluster's budget turns out to be used up. Only namespaces with a low count may
    // use the cluster's reserve, and a noisy namespace would otherwise keep a low count.
    own.writes++;
    tenant.writes++;
    if (this.takeShared(nowMs)) return true;
    return tenant.writes <= MAX_RESERVE_WRITES && this.#reserve.take(nowMs);
  }

  /** Takes one write from the cluster's budget alone, without charging a workload or a namespace. */
  takeShared(nowMs: number): boolean {
    return this.#shared.take(nowMs);
  }

  /**
   * Notes that a workload asks for an early status write while one is already scheduled for the policy. The request
   * uses no budget, but it postpones the reset of the workload's budget. Returns whether the workload has budget left.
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
