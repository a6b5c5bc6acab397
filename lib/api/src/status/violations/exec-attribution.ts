// Decides whether a person caused an exec with `kubectl exec` or `kubectl debug`, which is called a "session" here. The
// kernel reports only that a process entered the container from outside, as probes and lifecycle hooks also do. The
// controller adds `matchedUsers`, the users who ran one of these commands at about that time.
import type { ViolationRecord } from '../../resources/violation.ts';

/**
 * The most occurrences that a violation can have and still be attributed to a user's `kubectl exec` because of its
 * `matchedUsers`. A probe repeats more often, and sooner or later coincides with somebody's `kubectl exec`.
 */
const MAX_SESSION_OCCURRENCES = 3;
/**
 * The number of repeats after which an exec that was started from outside the container is attributed to a probe rather
 * than to `kubectl exec`. A person would have given up earlier. With Kubernetes' defaults, a failing liveness probe
 * reaches this number after three restarts.
 */
const PERSISTENT_REPEATS = 9;

export type ExecAttribution = 'session' | 'noSession' | 'uncertain';
type SessionFacts = Partial<Pick<ViolationRecord, 'origin' | 'matchedUsers' | 'occurrences' | 'podName'>>;

/**
 * Decides whether a user's `kubectl exec` or `kubectl debug` caused an exec. The answer is `session` (yes), `noSession`
 * or `uncertain`. Treat an `uncertain` exec as one that the workload may need. Even `session` is no proof, because the
 * first execs of a probe can coincide with a user's command.
 * @param container facts from the pod's spec, if that is available. `isEnteredOnlyBySessions` means that the container
 * has no exec probe and no exec hook, and shares no processes with another container.
 */
export function attributeExec(
  { origin, matchedUsers = [], occurrences = 1 }: SessionFacts,
  container = { isEnteredOnlyBySessions: false },
): ExecAttribution {
  if (origin === 'exec' && container.isEnteredOnlyBySessions) return 'session';
  if (matchedUsers.length > 0) return occurrences <= MAX_SESSION_OCCURRENCES ? 'session' : 'uncertain';
  return origin === 'exec' ? 'uncertain' : 'noSession';
}

/**
 * Whether the violations of one program repeat so often that a probe is a likelier cause than `kubectl exec`. The first
 * occurrence in each pod does not count, because a person may try one command in many pods. The records for which
 * `attributeExec` is `uncertain` are summed up, because a probe whose arguments vary has many records in one pod.
 */
export function keepsRepeating(records: readonly SessionFacts[]): boolean {
  const uncertain = records.filter((record) => attributeExec(record) === 'uncertain');
  const total = uncertain.reduce((sum, { occurrences = 1 }) => sum + occurrences, 0);
  const pods = new Set(uncertain.map(({ podName }) => podName));
  return total - pods.size >= PERSISTENT_REPEATS;
}
