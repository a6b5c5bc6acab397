// Groups similar Kubernetes Events and limits their rate, like client-go's event correlator. A series consists of all
// the occurrences that one Event object counts.

import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { createTokenBuckets } from '@runtime-enforcer/api/base/token-bucket';
import { truncate } from '@runtime-enforcer/api/base/truncate';

/** The object that an Event is about. */
export interface EventSubject {
  readonly apiVersion: string;
  readonly kind: string;
  readonly namespace?: string;
  readonly name: string;
  readonly uid?: string;
  /** The part of the object that the Event is about, such as `spec.containers{app}`. */
  readonly fieldPath?: string;
}

/** One occurrence that a program wants to report as a Kubernetes Event. */
export interface EventNote {
  readonly subject: EventSubject;
  readonly type: 'Normal' | 'Warning';
  /** A machine-readable reason in CamelCase, such as `ExecDenied`. */
  readonly reason: string;
  readonly message: string;
}

/** What to do with an {@link EventNote}: create an Event, increase the count of an existing Event, or drop the note. */
export type EventDecision =
  | { readonly action: 'create'; readonly series: string; readonly message: string }
  | { readonly action: 'count'; readonly series: string; readonly message: string; readonly count: number }
  | { readonly action: 'drop' };

/**
 * Occurrences are counted in an existing Event only if they follow the previous one within this time. This limit and
 * the next two are those of client-go's event correlator.
 */
const SIMILAR_WINDOW_MS = 600_000;
const MAX_DIFFERENT_MESSAGES = 10;
const RATE = { burst: 25, refillMs: 300_000 };
/** The most entries in each cache of this file. A further entry replaces the least recently used entry. */
const MAX_REMEMBERED = 4_096;
const MAX_MESSAGE_CHARACTERS = 1_024;
const COMBINED_PREFIX = '(combined from similar events): ';

export interface EventSeries {
  decide(note: EventNote, nowMs: number): EventDecision;
  /**
   * Forgets an Event that could not be created, so that its next occurrence creates it instead of increasing its count.
   */
  forget(series: string): void;
}

interface Kind {
  readonly messages: Set<string>;
  lastMs: number;
}

export function createEventSeries(): EventSeries {
  const counts = new Map<string, { count: number; lastMs: number }>();
  const kinds = new Map<string, Kind>();
  const bucketOf = createTokenBuckets(RATE, MAX_REMEMBERED);

  /**
   * Decides in which Event an occurrence is counted, and returns that Event's key and message. Once an object has had
   * 10 different messages with the same type and reason, further new messages are counted in one Event, which is marked
   * "(combined from similar events)". That ends after 10 minutes without an occurrence of that type and reason.
   */
  function combine(kindKey: string, message: string, nowMs: number): { key: string; message: string } {
    const kind = recall<Kind>(kinds, kindKey, () => ({ messages: new Set(), lastMs: nowMs }));
    kind.lastMs = nowMs;
    if (!kind.messages.has(message) && kind.messages.size >= MAX_DIFFERENT_MESSAGES) {
      return { key: kindKey, message: truncate(`${COMBINED_PREFIX}${message}`, MAX_MESSAGE_CHARACTERS) };
    }
    kind.messages.add(message);
    return { key: `${kindKey}\n${message}`, message };
  }

  return {
    decide({ subject, type, reason, message }, nowMs) {
      const { apiVersion, kind, namespace = '', name, uid = '' } = subject;
      const subjectKey = JSON.stringify([apiVersion, kind, namespace, name, uid]);
      if (!bucketOf(subjectKey, nowMs).take(nowMs)) return { action: 'drop' };
      for (const memory of [kinds, counts])
        deleteExpired<{ lastMs: number }>(memory, ({ lastMs }) => nowMs - lastMs > SIMILAR_WINDOW_MS);
      const combined = combine(
        JSON.stringify([subjectKey, type, reason]),
        truncate(message, MAX_MESSAGE_CHARACTERS),
        nowMs,
      );
      const series = combined.key;
      const known = recall(counts, series, () => ({ count: 0, lastMs: nowMs }));
      known.count++;
      known.lastMs = nowMs;
      return known.count === 1
        ? { action: 'create', series, message: combined.message }
        : { action: 'count', series, message: combined.message, count: known.count };
    },
    forget: (series) => void counts.delete(series),
  };
}

function recall<Value>(memory: Map<string, Value>, key: string, make: () => Value): Value {
  const value = memory.get(key) ?? make();
  setNewest(memory, key, value, MAX_REMEMBERED);
  return value;
}
