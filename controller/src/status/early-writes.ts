import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import {
  executableKey,
  type ViolationIdentity,
  type ViolationRecord,
} from '@runtime-enforcer/api/resources/violation';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { type KnownPolicy, statusOf } from './known-policy.ts';

/** Requests within this time share a write. */
const BATCH_MS = 1_000;
/** Early writes of one policy. It regains one with each interval without a request, and so none during a storm. */
export const MAX_EARLY_WRITES = 10;
/** For all policies together, because every agent receives a row for each write. */
const RATE = { burst: 60, refillMs: 1_000 };

/** Writes a status before its interval has passed, for changes that a user waits for. */
export interface EarlyWrites {
  /** Does nothing if the budget is used up; the change is then written after the interval. */
  request(policy: string): void;
  /**
   * For a repeat of a violation that the status lacks. After an edit, it shows what the edit has caused. At other
   * times it is mostly one that was acknowledged, so only the first after an edit counts.
   */
  requestForRepeat(policy: string): void;
  /** Gives the policy one early write back, so that the first violation under the new rules appears at once. */
  specChanged(policy: string): void;
  forget(policy: string): void;
  start(): void;
  stop(): Promise<void>;
}

export function createEarlyWrites(options: {
  readonly log: Logger;
  readonly intervalMs: number;
  readonly write: (policy: string) => void;
}): EarlyWrites {
  const { log, intervalMs, write } = options;
  const tokens = createTokenBucket(RATE);
  const budgets = new Map<string, { used: number; requestedMs: number }>();
  /** The policies whose spec has changed since their last request for a repeat. */
  const edited = new Set<string>();
  const queue = createWorkQueue({
    process(policy) {
      const budget = budgets.get(policy);
      if (budget === undefined || budget.used >= MAX_EARLY_WRITES || !tokens.take(performance.now()))
        return undefined;
      budget.used++;
      write(policy);
      return undefined;
    },
    onFailure: (policy, err) => log.error({ err, policy }, 'scheduling a status update failed; will retry'),
  });

  function request(policy: string): void {
    if (intervalMs <= BATCH_MS) return;
    const nowMs = performance.now();
    const { used = 0, requestedMs = nowMs } = budgets.get(policy) ?? {};
    const regained = Math.floor((nowMs - requestedMs) / intervalMs);
    budgets.set(policy, { used: Math.max(0, used - regained), requestedMs: nowMs });
    queue.addAfter(policy, BATCH_MS);
  }

  return {
    request,
    requestForRepeat(policy) {
      if (edited.delete(policy)) request(policy);
    },
    specChanged(policy) {
      edited.add(policy);
      const budget = budgets.get(policy);
      if (budget !== undefined && budget.used > 0) budget.used--;
    },
    forget(policy) {
      budgets.delete(policy);
      edited.delete(policy);
    },
    start: () => queue.start(),
    stop: () => queue.stop(),
  };
}

const storedPaths = new WeakMap<KnownPolicy, ReadonlySet<string>>();

type WorkloadViolation = ViolationIdentity & Pick<ViolationRecord, 'workloadKind' | 'workloadName'>;

/** Whether the status shows this executable with the same container, action and use, for any pod of the workload. */
export function hasPath(policy: KnownPolicy, violation: WorkloadViolation): boolean {
  const paths = storedPaths.get(policy) ?? new Set(statusOf(policy.object).violations.map(pathKey));
  storedPaths.set(policy, paths);
  return paths.has(pathKey(violation));
}

function pathKey(violation: WorkloadViolation): string {
  return JSON.stringify([violation.workloadKind, violation.workloadName, executableKey(violation)]);
}

/** Whether the policy has a request to acknowledge a violation that is still active. */
export function hasOpenRequest({ object, requests }: KnownPolicy): boolean {
  if (requests.length === 0) return false;
  const active = new Set(statusOf(object).violations.map(({ id }) => id));
  return requests.some(({ id }) => active.has(id));
}
