// Validates the violations and observations that an agent reports. A node may report only its own pods. An entry stays
// undecided while the controller's caches may be behind.

import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { later } from '@runtime-enforcer/api/schema/timestamp';
import type { ViolationLogEntry } from '@runtime-enforcer/api/status/violations/violation-status';
import { type Reflector, REFLECTOR_TIMINGS } from '@runtime-enforcer/kube/reflector';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { PendingEntry, Validation } from './pending-entries.ts';
import type { PodIndex } from '../pods/pod-index.ts';

/** An agent can know a new object this much earlier than the controller's cache. */
export const CACHE_DELAY_MS = 10_000;
/** Largest difference between the clocks of a cluster. */
const CLOCK_SKEW_MS = 60_000;

export interface ViolationContext {
  readonly pods: PodIndex;
  /** `namespace/name` */
  readonly policy: string;
  readonly policyCreatedAt: number;
  /** The policy can apply to pods that do not name it: as the namespace's default, or to all pods. */
  readonly mayBeImplicit?: boolean;
  /** Nodes whose entries are in the policy's status already. */
  readonly knownNodes: Pick<ReadonlySet<string>, 'has'>;
  /** Time up to which the cache of pods is complete, in milliseconds of the monotonic clock. */
  readonly completeUntilMs: number;
}

/**
 * Whether a node may report this violation. A node may report a pod that no longer exists only if it runs, or has run,
 * pods of the policy, or if the pod may have ended before this controller began to lead.
 */
export function validateViolation(
  { value, readAtMs, nodeName }: PendingEntry<ReportedViolation>,
  { pods, policy, policyCreatedAt, mayBeImplicit = false, knownNodes, completeUntilMs }: ViolationContext,
): Validation {
  if (value.nodeName !== nodeName) return 'OtherNode';
  const pod = `${value.namespace}/${value.podName}`;
  const isEarlier = Date.parse(value.lastObservedTimestamp) < policyCreatedAt - CLOCK_SKEW_MS;
  // A violation of a deleted policy with the same name. A pod that is younger than this policy never had the deleted
  // one: then the clock of its node is behind.
  if (isEarlier && (pods.createdAt(pod) ?? 0) < policyCreatedAt) return 'UnknownObject';
  const answer = pods.wasOn(pod, nodeName, value.lastObservedTimestamp, mayBeImplicit ? undefined : policy);
  if (answer === 'yes') return 'accepted';
  if (answer === 'no') return 'OtherPod';
  if (knownNodes.has(nodeName) || pods.mayHaveMissed(value.lastObservedTimestamp, readAtMs))
    return 'accepted';
  const others = mayBeImplicit ? pods.podsIn(value.namespace) : pods.podsOf(policy);
  if (others.some((each) => each.nodeName === nodeName)) return 'accepted';
  return completeUntilMs - readAtMs < CACHE_DELAY_MS ? 'undecided' : 'UnknownPod';
}

interface ObservationContext extends Pick<ViolationContext, 'pods' | 'knownNodes' | 'completeUntilMs'> {
  /** Of the cached proposal. */
  readonly proposalUid: string | undefined;
  /** Of proposals of the same name that are known to be deleted. */
  readonly replacedUids: ReadonlySet<string>;
}

/** Whether a node may report this observation. `knownNodes` have entries in the proposal's status already. */
export function validateObservation(
  { value, readAtMs, nodeName }: PendingEntry<NodeObservation>,
  { pods, knownNodes, completeUntilMs, proposalUid, replacedUids }: ObservationContext,
): Validation {
  if (value.proposalUid !== undefined && value.proposalUid !== proposalUid)
    return replacedUids.has(value.proposalUid) ? 'UnknownObject' : 'undecided';
  const answers = value.pods.map((pod) => pods.wasOn(`${value.namespace}/${pod}`, nodeName, value.lastSeen));
  if (knownNodes.has(nodeName) || answers.includes('yes')) return 'accepted';
  if (answers.length > 0 && answers.every((answer) => answer === 'no')) return 'OtherPod';
  if (pods.mayHaveMissed(value.lastSeen, readAtMs)) return 'accepted';
  return completeUntilMs - readAtMs < CACHE_DELAY_MS ? 'undecided' : 'UnknownPod';
}

/**
 * Converts an entry to what the status of its policy counts. A time in the future is replaced by `now`: the record
 * would otherwise stay the newest one.
 * @param now RFC 3339
 */
export function toStatusEntry(entry: PendingEntry<ReportedViolation>, now: string): ViolationLogEntry {
  const { sequence, value, previousCount } = entry;
  const violation = withoutPolicy(value);
  const isAhead = Date.parse(value.lastObservedTimestamp) > Date.parse(now) + CLOCK_SKEW_MS;
  if (!isAhead) return { sequence, violation, previousCount };
  const first = value.firstObservedTimestamp;
  const times = {
    firstObservedTimestamp: later(now, first) === now ? first : now,
    lastObservedTimestamp: now,
  };
  return { sequence, violation: { ...violation, ...times }, previousCount };
}

const POLICY_FIELDS: ReadonlySet<string> = new Set(['namespace', 'policyName', 'overflow']);

/** A record in a policy's status does not repeat the policy. */
function withoutPolicy(value: ReportedViolation): ViolationLogEntry['violation'] {
  const kept = Object.entries(value).filter(([field]) => !POLICY_FIELDS.has(field));
  return Object.fromEntries(kept) as unknown as ViolationLogEntry['violation'];
}

/** Longest time in which a reflector's next attempt either succeeds or reports an error. */
const ATTEMPT_MS = REFLECTOR_TIMINGS.silenceMs + 10_000;

/** The time up to which the caches of the API server's objects are complete. */
export interface CacheCompleteness {
  /** A watch failed; the reflector tries again after `retryMs`. */
  watchFailed(retryMs: number): void;
  /**
   * Milliseconds of the monotonic clock. A watch can stall without an error, so a cache is complete only up to its last
   * event or bookmark.
   */
  completeUntilMs(watch: Pick<Reflector, 'quietMs'>): number;
}

export function createCacheCompleteness(now = () => performance.now()): CacheCompleteness {
  let interruptedAtMs = 0;
  let interruptedUntilMs = Number.NEGATIVE_INFINITY;
  return {
    watchFailed(retryMs) {
      const at = now();
      if (at >= interruptedUntilMs) interruptedAtMs = at;
      // Another watch may retry later.
      interruptedUntilMs = Math.max(interruptedUntilMs, at + retryMs + ATTEMPT_MS);
    },
    completeUntilMs(watch) {
      const at = now();
      const heardAtMs = at - (watch.quietMs() ?? Infinity);
      return at < interruptedUntilMs ? Math.min(interruptedAtMs, heardAtMs) : heardAtMs;
    },
  };
}
