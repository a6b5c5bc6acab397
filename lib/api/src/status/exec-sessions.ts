import { MAX_MATCHED_USERS, MAX_USER_CHARACTERS } from '../resources/limits.ts';
import type { ViolationRecord } from '../resources/violation.ts';
import { list, object, oneOf, text, wholeNumber, type Check } from '../schema/validators.ts';

/** Fits a ConfigMap even with the longest names. */
const MAX_SESSIONS = 500;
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
 * Adds sessions, joins repeats and drops expired ones. Over the limit, the user with the most sessions loses the oldest,
 * so that one user cannot displace those of others.
 */
export function addSessions(
  stored: readonly ExecSession[],
  added: readonly ExecSession[],
  nowMs: number,
): ExecSession[] {
  const sessions = stored.filter((session) => nowMs < endOf(session) + LATE_REPORT_MS);
  for (const session of added) {
    const index = sessions.findLastIndex((each) => isRepeat(each, session));
    const previous = sessions[index];
    if (previous === undefined) sessions.push(session);
    else if (session.lastStart - previous.lastStart > REPEAT_MS)
      sessions[index] = { ...previous, lastStart: session.lastStart };
  }
  while (sessions.length > MAX_SESSIONS) {
    const [[oldest] = []] = [...Map.groupBy(sessions, ({ user }) => user).values()].sort(
      (one, other) => other.length - one.length,
    );
    sessions.splice(oldest === undefined ? 0 : sessions.indexOf(oldest), 1);
  }
  return sessions;
}

/**
 * The users whose sessions fit the latest occurrence of a violation, most recent first. This is no proof: another
 * process can be started from outside at the same time.
 * @param sessions of the violation's pod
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
    .sort((one, other) => other.lastStart - one.lastStart)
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
