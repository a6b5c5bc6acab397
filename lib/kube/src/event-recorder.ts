// Writes Kubernetes Events in the background, from a bounded queue.

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ApiClient } from './api-client.ts';
import { ignoreNotFound } from './api-error.ts';
import { type EventDecision, type EventNote, createEventSeries } from './event-series.ts';
import { collectionPath, EVENTS, objectPath } from './resource-path.ts';

/** Queued notes. More are dropped, so that an unavailable API server does not use up memory. */
const MAX_WAITING = 1_000;
/** Written Events whose count can still be increased. */
const MAX_OPEN = 4_096;
const MAX_NAME_CHARACTERS = 253;
/** By default, the API server deletes an Event this long after its last write. */
const EVENT_TTL_MS = 3_600_000;
const WRITE_TIMEOUT_MS = 10_000;
/** With a longer queue there is a pause after each Event, so that more important writes come first. */
const FEW_WAITING = 25;
const PAUSE_MS = 50;
/** Events about objects without a namespace are kept there. */
const CLUSTER_NAMESPACE = 'default';

export interface EventRecorderOptions {
  readonly client: ApiClient;
  /** The reporting component, such as `runtime-enforcer-agent`. */
  readonly component: string;
  /** The node or pod on which the component runs. */
  readonly host: string;
  /** Called with each lost note. Must not throw. */
  readonly onLost?: (note: EventNote, error: unknown) => void;
}

export interface EventRecorder {
  /** Never throws and never waits. */
  record(note: EventNote): void;
  /** Resolves when all notes recorded so far are written or lost. */
  flush(): Promise<void>;
  /** Stops writing. Queued notes are lost. */
  stop(): Promise<void>;
  counters(): Readonly<EventCounters>;
}

export interface EventCounters {
  written: number;
  /** Dropped because of the rate limit of their object. */
  suppressed: number;
  lost: number;
}

interface OpenEvent {
  readonly namespace: string;
  readonly name: string;
}

/** Writes notes as Events of the core API, in order. Similar notes are one Event with a count. */
export function createEventRecorder(options: EventRecorderOptions): EventRecorder {
  const { client, component, host, onLost } = options;
  const series = createEventSeries();
  const open = new Map<string, OpenEvent & { readonly writtenAtMs: number }>();
  const counters: EventCounters = { written: 0, suppressed: 0, lost: 0 };
  const stopping = new AbortController();
  let waiting = 0;
  let tail: Promise<void> = Promise.resolve();

  function lose(note: EventNote, error: unknown): void {
    counters.lost++;
    onLost?.(note, error);
  }

  async function write(
    note: EventNote,
    decision: Exclude<EventDecision, { action: 'drop' }>,
    at: Date,
  ): Promise<void> {
    const nowMs = performance.now();
    deleteExpired(open, ({ writtenAtMs }) => nowMs - writtenAtMs > EVENT_TTL_MS);
    const known = open.get(decision.series);
    if (decision.action === 'count' && known !== undefined) {
      try {
        await patch(known, { count: decision.count, lastTimestamp: at, message: decision.message });
        setNewest(open, decision.series, { ...known, writtenAtMs: nowMs }, MAX_OPEN);
        return;
      } catch (error) {
        ignoreNotFound(error);
      }
    }
    // The first note of a series, or its Event has expired.
    open.delete(decision.series);
    const created = await create(note, decision.message, at);
    setNewest(open, decision.series, { ...created, writtenAtMs: nowMs }, MAX_OPEN);
  }

  async function create({ subject, type, reason }: EventNote, message: string, at: Date): Promise<OpenEvent> {
    const namespace = subject.namespace ?? CLUSTER_NAMESPACE;
    const name = eventName(subject.name);
    const body = {
      apiVersion: 'v1',
      kind: 'Event',
      metadata: { name, namespace },
      involvedObject: subject,
      type,
      reason,
      message,
      source: { component, host },
      reportingComponent: component,
      reportingInstance: host,
      firstTimestamp: at,
      lastTimestamp: at,
      count: 1,
    };
    await client.request({
      method: 'POST',
      path: collectionPath(EVENTS, namespace),
      body,
      ...requestOptions(),
    });
    return { namespace, name };
  }

  async function patch({ namespace, name }: OpenEvent, body: unknown): Promise<void> {
    const path = objectPath({ resource: EVENTS, namespace, name });
    const patchType = 'application/merge-patch+json';
    await client.request({ method: 'PATCH', path, patchType, body, ...requestOptions() });
  }

  const requestOptions = () => ({ signal: stopping.signal, timeoutMs: WRITE_TIMEOUT_MS });

  return {
    record(note) {
      if (stopping.signal.aborted) return;
      if (waiting >= MAX_WAITING) {
        lose(note, new Error(`more than ${MAX_WAITING} Events are queued`));
        return;
      }
      const decision = series.decide(note, performance.now());
      if (decision.action === 'drop') {
        counters.suppressed++;
        return;
      }
      const at = new Date();
      waiting++;
      tail = tail.then(async () => {
        try {
          await write(note, decision, at);
          counters.written++;
        } catch (error) {
          if (decision.action === 'create') series.forget(decision.series);
          lose(note, error);
        }
        waiting--;
        if (waiting > FEW_WAITING)
          await sleep(PAUSE_MS, undefined, { signal: stopping.signal }).catch(() => undefined);
      });
    },
    flush: async () => await tail,
    async stop() {
      stopping.abort();
      await tail;
    },
    counters: () => ({ ...counters }),
  };
}

function eventName(subject: string): string {
  const suffix = `.${randomBytes(8).toString('hex')}`;
  // A truncated name must not end with a dot or a dash.
  return subject.slice(0, MAX_NAME_CHARACTERS - suffix.length).replace(/[^a-z0-9]+$/, '') + suffix;
}
