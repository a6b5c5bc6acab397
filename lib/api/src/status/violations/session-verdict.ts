// Whether a person caused an exec, with `kubectl exec` or `kubectl debug`. The kernel reports only that a process has
// entered the container from outside, as probes and lifecycle hooks also do. Admission adds the users whose sessions fit the time.
import type { ViolationRecord } from '../../resources/violation.ts';

/** A probe repeats its execs more often than this, and then also fits the time of somebody's session. */
const MAX_SESSION_OCCURRENCES = 3;
/** A person gives up before the tenth attempt. A liveness probe with the default settings gets there in its fourth container. */
const PERSISTENT_REPEATS = 9;

export type SessionVerdict = 'session' | 'noSession' | 'uncertain';
type SessionFacts = Partial<Pick<ViolationRecord, 'origin' | 'matchedUsers' | 'occurrences' | 'podName'>>;

/**
 * The one answer for alerts, lost evidence and readiness. Treat an `uncertain` exec as one that the workload may need.
 * `session` is no proof: the first execs of a probe can coincide with a session.
 *
 * @param container from the pod's spec, if the caller has it. Only sessions enter a container that has no exec probe, no
 * exec hook, and no processes in common with another container.
 */
export function judgeSession(
  { origin, matchedUsers = [], occurrences = 1 }: SessionFacts,
  container = { isEnteredOnlyBySessions: false },
): SessionVerdict {
  if (origin === 'exec' && container.isEnteredOnlyBySessions) return 'session';
  if (matchedUsers.length > 0) return occurrences <= MAX_SESSION_OCCURRENCES ? 'session' : 'uncertain';
  return origin === 'exec' ? 'uncertain' : 'noSession';
}

/**
 * Whether the uncertain ones among the records of one program repeat as a probe does. The first occurrence in each pod
 * does not count, so a person can try one command in many pods. A probe whose arguments vary has many records in a pod.
 */
export function keepsRepeating(records: readonly SessionFacts[]): boolean {
  const uncertain = records.filter((record) => judgeSession(record) === 'uncertain');
  const total = uncertain.reduce((sum, { occurrences = 1 }) => sum + occurrences, 0);
  const pods = new Set(uncertain.map(({ podName }) => podName));
  return total - pods.size >= PERSISTENT_REPEATS;
}
