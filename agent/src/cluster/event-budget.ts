import { setNewest } from '../base/bounded-map.ts';

/** A token bucket that gains one token every `refillMs`. */
export interface Budget {
  readonly burst: number;
  readonly refillMs: number;
}

/** Size of the LRU cache of per-pod buckets. */
const MAX_PODS = 1_024;

/** Takes a token for an Event. Returns false if the pod or the node exceeds its rate limit. */
export type EventBudget = (pod: string, nowMs: number) => boolean;

interface Bucket {
  readonly budget: Budget;
  tokens: number;
  filledMs: number;
}

/** A rate-limited pod consumes no tokens of the node. */
export function createEventBudget({ ofNode, ofPod }: Record<'ofNode' | 'ofPod', Budget>): EventBudget {
  const node = createBucket(ofNode, 0);
  const pods = new Map<string, Bucket>();
  return (pod, nowMs) => {
    const own = pods.get(pod) ?? createBucket(ofPod, nowMs);
    setNewest(pods, pod, own, MAX_PODS);
    fill(own, nowMs);
    fill(node, nowMs);
    if (own.tokens < 1 || node.tokens < 1) return false;
    own.tokens--;
    node.tokens--;
    return true;
  };
}

function createBucket(budget: Budget, nowMs: number): Bucket {
  return { budget, tokens: budget.burst, filledMs: nowMs };
}

function fill(bucket: Bucket, nowMs: number): void {
  const { burst, refillMs } = bucket.budget;
  bucket.tokens = Math.min(burst, bucket.tokens + (nowMs - bucket.filledMs) / refillMs);
  bucket.filledMs = nowMs;
}
