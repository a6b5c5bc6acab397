// Keeps a bounded list of the `kubectl exec` and `kubectl debug` requests that the admission webhook has seen, called
// "sessions" here. Comparing their times with that of a violation suggests which user caused the violation.
import { MAX_MATCHED_USERS, MAX_USER_CHARACTERS } from '@runtime-enforcer/api/resources/limits';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { list, object, oneOf, text, wholeNumber, type Check } from '@runtime-enforcer/api/schema/validators';

/**
 * The most `kubectl exec` and `kubectl debug` sessions that are stored. This many fit into a ConfigMap even with the
 * longest names. Before you raise the limit, check that the previous release can read a longer list after a rollback.
 */
const MAX_SESSIONS = 500;
const MAX_SESSIONS_OF_NAMESPACE = 100;
const MINUTE_MS = 60_000;
/** How long a `kubectl exec` or `kubectl debug` is assumed to last. The webhook sees its start, but not its end. */
const DURATIONS_MS = { command: 5 * MINUTE_MS, interactive: 8 * 60 * MINUTE_MS, debug: 24 * 60 * MINUTE_MS };
/** How long a `kubectl exec` stays stored after its assumed end, so that a violation reported late still matches it. */
const LATE_REPORT_MS = 60 * MINUTE_MS;
/** A user's repeated `kubectl exec` within this time is not stored, so that a script causes only a few writes. */
const REPEAT_MS = MINUTE_MS / 2;
/** How far the clock of a node may be behind the controller's. */
const CLOCK_SKEW_MS = 5_000;

/**
 * One user's access to a container: either a series of `kubectl exec` requests, or one `kubectl debug` container. The
 * times are in milliseconds since 1970.
 */
export interface ExecSession {
  readonly namespace: string;
  /**
   * The pod's name. It is empty if the user's `kubectl exec` requests were merged to save room. The merged record then
   * covers every pod of the namespace.
   */
  readonly pod: string;
  /** The container's name. If it is empty, the session matches every container of the pod. */
  readonly container: string;
  readonly user: string;
  /** The kind of request. `interactive` is a `kubectl exec` with a terminal or with standard input. */
  readonly kind: keyof typeof DURATIONS_MS;
  readonly firstStart: number;
  readonly lastStart: number;
}

const name = text({ max: 253 });
const time = wholeNumber({ min: 0 });

export const execSessions: Check<ExecSession[]> = list(
  object(
    {
      namespace: name,
      pod: name,
      container: name,
      user: text({ max: MAX_USER_CHARACTERS }),
      kind: oneOf(['command', 'interactive', 'debug']),
      firstStart: time,
      lastStart: time,
    },
    {},
  ),
  { max: MAX_SESSIONS },
);

/**
 * Adds new `kubectl exec` and `kubectl debug` sessions to the stored list, merges repeats, and drops expired sessions.
 * If the list or a namespace exceeds its limit, room is made in the namespace with the most sessions. `lost` is the
 * number of sessions that had to be removed for that.
 */
export function addSessions(
  stored: readonly ExecSession[],
  added: readonly ExecSession[],
  nowMs: number,
): { readonly sessions: readonly ExecSession[]; readonly lost: number } {
  const sessions = stored.filter((session) => nowMs < endOf(session) + LATE_REPORT_MS);
  for (const session of added) {
    const index = sessions.findLastIndex((each) => isRepeat(each, session));
    const previous = sessions[index];
    if (previous === undefined) sessions.push(session);
    else if (session.lastStart - previous.lastStart > REPEAT_MS)
      sessions[index] = { ...previous, lastStart: session.lastStart };
  }
  let lost = 0;
  for (;;) {
    const largest = largestGroup(sessions, 'namespace');
    if (sessions.length <= MAX_SESSIONS && largest.length <= MAX_SESSIONS_OF_NAMESPACE)
      return { sessions, lost };
    if (makeRoom(sessions, largestGroup(largest, 'user')) === 'lost') lost++;
  }
}

/** Returns the `kubectl exec` sessions of the namespace or user that has the most. In a tie, the last group wins. */
function largestGroup(sessions: readonly ExecSession[], field: 'namespace' | 'user'): readonly ExecSession[] {
  return Map.groupBy(sessions, (session) => session[field])
    .values()
    .reduce((largest, group) => (group.length >= largest.length ? group : largest), []);
}

/**
 * Shortens the stored list of `kubectl exec` and `kubectl debug` requests by one record of one user. If possible, two
 * of the user's records are merged into one that covers the whole namespace and both periods. Otherwise the user's
 * newest `kubectl debug` record, or else the user's only record, is removed.
 */
function makeRoom(sessions: ExecSession[], ofUser: readonly ExecSession[]): 'joined' | 'lost' {
  // The user of `kubectl debug` is suspected for every violation in the debug container. Never merge such a session. A
  // merged session covers the whole namespace, so the user would be suspected for every violation there.
  const [first, second] = ofUser.filter(({ kind }) => kind !== 'debug');
  if (first === undefined || second === undefined) {
    const newest = ofUser.findLast(({ kind }) => kind === 'debug') ?? first;
    sessions.splice(
      sessions.findLastIndex((session) => session === newest),
      1,
    );
    return 'lost';
  }
  sessions[sessions.indexOf(first)] = {
    ...first,
    pod: '',
    container: '',
    kind: first.kind === 'interactive' ? first.kind : second.kind,
    firstStart: Math.min(first.firstStart, second.firstStart),
    lastStart: Math.max(first.lastStart, second.lastStart),
  };
  sessions.splice(sessions.indexOf(second), 1);
  return 'joined';
}

/**
 * Returns the users whose `kubectl exec` or `kubectl debug` may have caused the latest occurrence of a violation. Users
 * who are known to have entered this very pod come first, and then the most recent users. A match is no proof, because
 * a probe, for example, can run at the same time.
 * @param sessions the `kubectl exec` and `kubectl debug` requests for the violation's pod, and the merged requests that
 * name only its namespace
 * @param podCreatedAt in milliseconds since 1970. Earlier requests were for a previous pod of the same name.
 */
export function matchUsers(
  sessions: readonly ExecSession[],
  violation: Pick<ViolationRecord, 'containerName' | 'origin' | 'lastObservedTimestamp'>,
  podCreatedAt: number,
): string[] {
  const at = Date.parse(violation.lastObservedTimestamp);
  const users = sessions
    .filter(
      (session) =>
        (session.container === '' || session.container === violation.containerName) &&
        (session.kind === 'debug' || violation.origin === 'exec') &&
        session.lastStart + REPEAT_MS >= podCreatedAt &&
        at >= session.firstStart - CLOCK_SKEW_MS &&
        at <= endOf(session),
    )
    .sort(
      (one, other) => Number(one.pod === '') - Number(other.pod === '') || other.lastStart - one.lastStart,
    )
    .map(({ user }) => user);
  return [...new Set(users)].slice(0, MAX_MATCHED_USERS);
}

function endOf({ lastStart, kind }: ExecSession): number {
  return lastStart + DURATIONS_MS[kind];
}

function isRepeat(previous: ExecSession, next: ExecSession): boolean {
  const fields = ['namespace', 'pod', 'container', 'user', 'kind'] as const;
  return (
    fields.every((field) => previous[field] === next[field]) &&
    next.firstStart >= previous.firstStart &&
    next.firstStart <= endOf(previous)
  );
}
