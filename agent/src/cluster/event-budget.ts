import { createTokenBucket, createTokenBuckets, type Rate } from '@runtime-enforcer/api/base/token-bucket';

/**
 * The largest number of pods whose rate of Events is tracked. The pod that was used least recently is forgotten first.
 */
const MAX_PODS = 1_024;

/** Counts one Event against the rate limits. Returns false if the pod or the node has reached its limit. */
export type EventBudget = (pod: string, nowMs: number) => boolean;

/** Creates the rate limits for Events. A pod that is over its own limit does not use up the limit of the node. */
export function createEventBudget({ ofNode, ofPod }: Record<'ofNode' | 'ofPod', Rate>): EventBudget {
  const node = createTokenBucket(ofNode);
  const bucketOf = createTokenBuckets(ofPod, MAX_PODS);
  return (pod, nowMs) => {
    const own = bucketOf(pod, nowMs);
    return own.waitMs(nowMs) === 0 && node.take(nowMs) && own.take(nowMs);
  };
}
