// Validates the violations and learned programs that an agent reports, to limit what a compromised node can report
// about the pods of other nodes. If a pod may be too new for the controller's cache, the result is `undecided`, and the
// report is validated again later.

import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import { later } from '@runtime-enforcer/api/schema/timestamp';
import type { ViolationLogEntry } from '../merging/violation-logs.ts';
import { type Reflector, REFLECTOR_TIMINGS } from '@runtime-enforcer/kube/reflector';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { PendingEntry, Validation } from './pending-entries.ts';
import type { PodIndex } from '../pods/pod-index.ts';

/** The time by which an agent may learn of a new pod or policy before the controller's cache does. */
export const CACHE_DELAY_MS = 10_000;
/** The largest difference that is tolerated between the clocks of the machines in a cluster. */
const CLOCK_SKEW_MS = 60_000;

export interface ViolationContext {
  readonly pods: PodIndex;
  /** The `namespace/name` of the violated policy. */
  readonly policy: string;
  readonly policyCreatedAt: number;
  /**
   * Whether the policy can apply to pods that do not name it, as the namespace's default or as a policy for all pods.
   */
  readonly mayBeImplicit?: boolean;
  /** The nodes from which the policy's status has already stored violations in the past. */
  readonly knownNodes: Pick<ReadonlySet<string>, 'has'>;
  /** The cache of pods has received every change up to this `performance.now()` time. Later changes may be missing. */
  readonly completeUntilMs: number;
}

/**
 * Decides whether a node may report this violation. The violation's pod must have run on that node. Unless
 * `mayBeImplicit` is set, the pod's label must also name the policy. If the controller does not know the pod, the
 * violation is still accepted in these cases:
 * - The node runs other pods of the policy.
 * - The policy's status has stored violations from the node before.
 * - The pod may have been deleted before this controller became the leader.
 */
export function validateViolation(
  { value, readAtMs, nodeName }: PendingEntry<ReportedViolation>,
  { pods, policy, policyCreatedAt, mayBeImplicit = false, knownNodes, completeUntilMs }: ViolationContext,
): Validation {
  if (value.nodeName !== nodeName) return 'OtherNode';
  const pod = `${value.namespace}/${value.podName}`;
  const isEarlier = Date.parse(value.lastObservedTimestamp) < policyCreatedAt - CLOCK_SKEW_MS;
  // A violation that is older than the policy normally belongs to a deleted policy with the same name, so it is
  // rejected. If the pod is newer than the policy, assume instead that the node's clock is behind. Pods are found by
  // name, so the violation of an earlier pod with the same name passes too, as can happen in a StatefulSet.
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
  /** The UID of the proposal in the controller's cache. */
  readonly proposalUid: string | undefined;
  /** The UIDs of earlier proposals with the same name, which are known to be deleted. */
  readonly replacedUids: ReadonlySet<string>;
}

/**
 * Decides whether to accept a node's report that a learned program ran. A report that names a proposal's UID must name
 * the UID of the cached proposal. It is then accepted in these cases:
 * - One of the pods that the report names ran on that node.
 * - The proposal's status has counted reports from that node before.
 * - The pods may have been deleted before this controller became the leader, and are not all known to have run on other
 *   nodes.
 */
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
 * Converts a reported violation to the form in which it is merged into the status. A time more than a minute in the
 * future is replaced by `now`, because the record would otherwise always count as the newest.
 * @param now the current time in RFC 3339 format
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

/** Removes the fields of a reported violation that a policy's status does not store, such as the policy's name. */
function withoutPolicy(value: ReportedViolation): ViolationLogEntry['violation'] {
  const kept = Object.entries(value).filter(([field]) => !POLICY_FIELDS.has(field));
  return Object.fromEntries(kept) as unknown as ViolationLogEntry['violation'];
}

/** The longest time that the next attempt of a watch can take before it either succeeds or reports an error. */
const ATTEMPT_MS = REFLECTOR_TIMINGS.silenceMs + 10_000;

/**
 * Tracks the time up to which a cache has received every change from the API server. An object that is missing from the
 * cache may still exist, if it was created after that time.
 */
export interface CacheCompleteness {
  /** Notes that a watch has failed, and will try again after `retryMs`. */
  watchFailed(retryMs: number): void;
  /**
   * Returns the `performance.now()` time up to which the watch has delivered every change. A watch can stall without an
   * error, so that time is never later than its last event or bookmark.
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
      // Several watches call this function. If an earlier failure of another watch has a longer retry delay, the later
      // end is kept.
      interruptedUntilMs = Math.max(interruptedUntilMs, at + retryMs + ATTEMPT_MS);
    },
    completeUntilMs(watch) {
      const at = now();
      const heardAtMs = at - (watch.quietMs() ?? Infinity);
      return at < interruptedUntilMs ? Math.min(interruptedAtMs, heardAtMs) : heardAtMs;
    },
  };
}
