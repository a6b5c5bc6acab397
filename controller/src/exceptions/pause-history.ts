// Remembers the recent pauses of all policies. A "pause" is a temporary exception for monitor mode. It disappears from
// its policy when it ends or is renewed, but the alerts still need to know who started it, and when. The history is
// kept in the leader's memory, so a new leader knows only the pauses that still exist.
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { exceptionKey, type ExceptionScope } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { ALERT_WINDOW_MS } from '@runtime-enforcer/api/status/violations/violation-alerts';

/** The most ended pauses that are remembered for one policy, so that a user cannot fill the memory with renewals. */
const MAX_ENDED_PAUSES = 500;
/**
 * Two pauses count as continuous if the break between them is at most this long. The chart's alert rules bridge a
 * break of the same length.
 */
const MAX_BREAK_MS = 5 * 60_000;

/** A policy, or a cluster policy if `namespace` is absent. */
interface PolicyName {
  readonly namespace?: string | undefined;
  readonly name: string;
}

export interface Pause {
  /** The exception. It has the field `namespace` unless it applies to all namespaces. */
  readonly exception: PolicyException;
  /** The user who started the pause, if the policy has recorded one. */
  readonly user: string | undefined;
  readonly startMs: number;
  /** The time at which the pause was removed from its policy, or else its planned end. */
  readonly endMs: number;
}

/** A workload, a namespace or the whole cluster that is paused now. */
interface PausedScope {
  readonly scope: ExceptionScope;
  /** The time since which it has been paused without a break, in milliseconds since 1970. */
  readonly sinceMs: number;
}

interface PolicyPauses {
  /** The pauses that the policy contains, by {@link exceptionKey}. */
  readonly stored: ReadonlyMap<string, Pause>;
  /** The pauses that were removed from the policy, the earliest first. */
  readonly removed: readonly Pause[];
}

export class PauseHistory {
  readonly #policies = new Map<string, PolicyPauses>();
  readonly #keptMs: number;
  #prunedAtMs = 0;

  constructor(maxPauseMs: number) {
    // A violation can reach the controller late, and its alert then lasts for longer than one window after the pause.
    this.#keptMs = maxPauseMs + 2 * ALERT_WINDOW_MS;
  }

  /**
   * Records the temporary exceptions that a policy has now.
   * @param users the authors of the exceptions, by {@link exceptionKey}
   */
  update(
    policy: PolicyName,
    exceptions: readonly PolicyException[],
    users: ReadonlyMap<unknown, string>,
    nowMs: number,
  ): void {
    const { namespace } = policy;
    if (nowMs - this.#prunedAtMs >= ALERT_WINDOW_MS) this.#prune(nowMs);
    const previous = this.#policies.get(keyOf(policy));
    const stored = new Map<string, Pause>();
    for (const exception of exceptions.filter(isTemporaryMonitor)) {
      const key = exceptionKey(exception);
      const { since, until = '' } = exception;
      const added: Pause = {
        exception: namespace === undefined ? exception : { ...exception, namespace },
        user: users.get(key),
        startMs: since === undefined ? nowMs : Math.min(Date.parse(since), nowMs),
        endMs: Date.parse(until),
      };
      stored.set(key, previous?.stored.get(key) ?? added);
    }
    const removed = [...(previous?.removed ?? [])];
    for (const [key, pause] of previous?.stored ?? [])
      if (!stored.has(key)) removed.push({ ...pause, endMs: Math.min(pause.endMs, nowMs) });
    this.#policies.set(keyOf(policy), { stored, removed: removed.slice(-MAX_ENDED_PAUSES) });
  }

  /** Returns the present and the recent pauses of a policy. For a cluster policy's copy, those are the requested ones. */
  pausesOf(policy: PolicyName): Pause[] {
    return listPauses(this.#policies.get(keyOf(policy)));
  }

  /**
   * Returns what is paused now, and since when. The pauses of a workload, of its namespace and of the whole cluster all
   * count towards the time of that workload, so that switching between them does not start the time anew.
   */
  listPausedScopes(nowMs: number): PausedScope[] {
    const pauses = Array.from(this.#policies.values(), listPauses)
      .flat()
      .filter(({ exception }) => (exception.container ?? exception.image) === undefined);
    const byScope = Map.groupBy(pauses, ({ exception }) => scopeKeyOf(exception));
    const scopes: PausedScope[] = [];
    for (const own of byScope.values()) {
      const scope: ExceptionScope = own[0]?.exception ?? {};
      const wider = [scope, { namespace: scope.namespace }, { workload: scope.workload }, {}].map(scopeKeyOf);
      const covering = [...new Set(wider)].flatMap((key) => byScope.get(key) ?? []);
      const sinceMs = findStart(covering, nowMs);
      // If only the wider pauses reach back to that time, their own entry already reports it.
      if (sinceMs !== undefined && own.some(({ endMs }) => endMs > sinceMs)) scopes.push({ scope, sinceMs });
    }
    return scopes;
  }

  /** Forgets the pauses that have ended too long ago to matter for an alert. */
  #prune(nowMs: number): void {
    this.#prunedAtMs = nowMs;
    for (const [key, { stored, removed }] of this.#policies) {
      const recent = removed.filter(({ endMs }) => nowMs - endMs < this.#keptMs);
      if (stored.size === 0 && recent.length === 0) this.#policies.delete(key);
      else this.#policies.set(key, { stored, removed: recent });
    }
  }
}

/** Returns the time since which the pauses have followed each other without a break, or undefined if none lasts now. */
function findStart(pauses: readonly Pause[], nowMs: number): number | undefined {
  if (!pauses.some(({ endMs }) => endMs > nowMs)) return undefined;
  let sinceMs = nowMs;
  for (const { startMs, endMs } of pauses.toSorted((one, other) => other.endMs - one.endMs)) {
    if (endMs < sinceMs - MAX_BREAK_MS) break;
    sinceMs = Math.min(sinceMs, startMs);
  }
  return sinceMs;
}

function listPauses(pauses: PolicyPauses | undefined): Pause[] {
  return pauses === undefined ? [] : [...pauses.removed, ...pauses.stored.values()];
}

function keyOf({ namespace = '', name }: PolicyName): string {
  return `${namespace}/${name}`;
}

function scopeKeyOf(scope: {
  readonly namespace?: string | undefined;
  readonly workload?: PolicyException['workload'] | undefined;
}): string {
  return JSON.stringify([scope.namespace, scope.workload?.kind, scope.workload?.name]);
}
