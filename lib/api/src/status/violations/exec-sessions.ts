// The sessions of `kubectl exec` and `kubectl debug` that admission has seen, in a bounded list. Their times suggest
// which user caused a violation.
import { MAX_MATCHED_USERS, MAX_USER_CHARACTERS } from '../../resources/limits.ts';
import type { ViolationRecord } from '../../resources/violation.ts';
import { list, object, oneOf, text, wholeNumber, type Check } from '../../schema/validators.ts';

/** Fits a ConfigMap even with the longest names. The controller of 0.2.0 discards a longer list. */
const MAX_SESSIONS = 500;
const MAX_SESSIONS_OF_NAMESPACE = 100;
const MINUTE_MS = 60_000;
/** Admission sees the start of a session but not its end, so each kind is assumed to last this long. */
const DURATIONS_MS = { command: 5 * MINUTE_MS, interactive: 8 * 60 * MINUTE_MS, debug: 24 * 60 * MINUTE_MS };
/** A session stays stored this much longer, for violations that are reported late. */
const LATE_REPORT_MS = 60 * MINUTE_MS;
/** A repeat within this time is not stored, so that a script causes few writes. */
const REPEAT_MS = MINUTE_MS / 2;
/** How far the clock of a node may be behind the controller's. */
const CLOCK_SKEW_MS = 5_000;

/** Consecutive uses of `kubectl exec`, or one debug container, by one user. Times are milliseconds since 1970. */
export interface ExecSession {
  readonly namespace: string;
  /** Empty for a session that stands for several of its user in the namespace. */
  readonly pod: string;
  /** Empty for the only container of the pod. */
  readonly container: string;
  readonly user: string;
  /** `interactive`: with a terminal or standard input. */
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
 * Adds sessions, joins repeats and drops expired ones. A namespace that is over its limit, or the largest one if the
 * cluster is, makes room. `lost` counts the sessions for which it had none.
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

/** If several groups are equally large, the one that began last. */
function largestGroup(sessions: readonly ExecSession[], field: 'namespace' | 'user'): readonly ExecSession[] {
  return Map.groupBy(sessions, (session) => session[field])
    .values()
    .reduce((largest, group) => (group.length >= largest.length ? group : largest), []);
}

/**
 * Shortens the list by one session of one user. Two of the user's sessions become one for the whole namespace, which fits
 * all that they did. If that is not possible, the newest is removed, so that further requests never erase a record.
 */
function makeRoom(sessions: ExecSession[], ofUser: readonly ExecSession[]): 'joined' | 'lost' {
  // A debug session fits every process of its container, so it cannot stand for others.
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
 * The users whose sessions fit the latest occurrence of a violation, most recent first, and those of its pod before the others. This is no proof: another
 * process can be started from outside at the same time.
 * @param sessions of the violation's pod, and of any pod of its namespace
 * @param podCreatedAt milliseconds since 1970; earlier sessions belong to a previous pod with that name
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
