// Limits the early writes of statuses. Tenants cause them, so a workload has a budget within that of its namespace, and
// the cluster keeps a reserve for namespaces that have used little of theirs.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';

/** For one workload in one policy. */
export const MAX_EARLY_WRITES = 25;
const MAX_NAMESPACE_WRITES = 50;
/** Only the first writes of a namespace can use the reserve. */
const MAX_RESERVE_WRITES = 10;
/** Together 60 at once and one each second, because every agent receives a row for each write. */
const SHARED_RATE = { burst: 40, refillMs: 1_500 };
const RESERVE_RATE = { burst: 20, refillMs: 3_000 };
/** A forgotten workload or namespace starts again with a full budget. */
const MAX_USAGES = 10_000;

/** Counts since the last pause of one interval, and so for the whole of a storm. */
interface Usage {
  writes: number;
  requestedMs: number;
}

/** Times are on a monotonic clock. */
export class WriteBudget {
  readonly #intervalMs: number;
  readonly #shared = createTokenBucket(SHARED_RATE);
  readonly #reserve = createTokenBucket(RESERVE_RATE);
  readonly #workloads = new Map<string, Usage>();
  readonly #namespaces = new Map<string, Usage>();

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Pays for one write. Returns false if a budget is used up. */
  take(policy: string, workload: string, nowMs: number): boolean {
    const own = this.#usageOf(this.#workloads, `${policy} ${workload}`, nowMs);
    // A workload beyond its budget must not keep that of its namespace from being restored.
    if (own.writes >= MAX_EARLY_WRITES) return false;
    const tenant = this.#usageOf(this.#namespaces, parsePolicyKey(policy).namespace, nowMs);
    if (tenant.writes >= MAX_NAMESPACE_WRITES) return false;
    // Both count even if the cluster has no write left, or a storm would keep its claim on the reserve.
    own.writes++;
    tenant.writes++;
    if (this.takeShared(nowMs)) return true;
    return tenant.writes <= MAX_RESERVE_WRITES && this.#reserve.take(nowMs);
  }

  /** Pays for a write that only the limit of the cluster applies to. */
  takeShared(nowMs: number): boolean {
    return this.#shared.take(nowMs);
  }

  /** A request that shares a write costs nothing, but it ends a pause. Returns whether the workload has budget left. */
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
