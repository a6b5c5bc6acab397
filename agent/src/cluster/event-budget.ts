import { createTokenBucket, createTokenBuckets, type Rate } from '@runtime-enforcer/api/base/token-bucket';

/** Size of the LRU cache of per-pod buckets. */
const MAX_PODS = 1_024;

/** Takes a token for an Event. Returns false if the pod or the node exceeds its rate limit. */
export type EventBudget = (pod: string, nowMs: number) => boolean;

/** A rate-limited pod consumes no tokens of the node. */
export function createEventBudget({ ofNode, ofPod }: Record<'ofNode' | 'ofPod', Rate>): EventBudget {
  const node = createTokenBucket(ofNode);
  const bucketOf = createTokenBuckets(ofPod, MAX_PODS);
  return (pod, nowMs) => {
    const own = bucketOf(pod, nowMs);
    return own.waitMs(nowMs) === 0 && node.take(nowMs) && own.take(nowMs);
  };
}
