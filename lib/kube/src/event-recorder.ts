// Writes Kubernetes Events in the background, from a bounded queue.

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ApiClient } from './api-client.ts';
import { ignoreNotFound } from './api-error.ts';
import { type EventDecision, type EventNote, createEventSeries } from './event-series.ts';
import { collectionPath, EVENTS, objectPath } from './resource-path.ts';

/**
 * The most Events that may wait to be written. Further Events are dropped, so that the queue cannot use up the memory
 * while the API server is unavailable.
 */
const MAX_WAITING = 1_000;
/** The number of written Events whose names the recorder remembers, so that a repeat can increase their count. */
const MAX_OPEN = 4_096;
const MAX_NAME_CHARACTERS = 253;
/** By default, the API server deletes an Event this long after its last write. */
const EVENT_TTL_MS = 3_600_000;
const WRITE_TIMEOUT_MS = 10_000;
/**
 * While more than this many Events wait, the recorder pauses for `PAUSE_MS` after each write, so that the program's
 * more important writes come first.
 */
const FEW_WAITING = 25;
const PAUSE_MS = 50;
/** The namespace in which Events about cluster-scoped objects are created. */
const CLUSTER_NAMESPACE = 'default';

export interface EventRecorderOptions {
  readonly client: ApiClient;
  /** The reporting component, such as `runtime-enforcer-agent`. */
  readonly component: string;
  /** The node or pod on which the component runs. */
  readonly host: string;
  /** Called for each Event that is lost because its write failed or the queue was full. Must not throw. */
  readonly onLost?: (note: EventNote, error: unknown) => void;
}

export interface EventRecorder {
  /** Queues an Event for writing, and returns at once. Never throws. */
  record(note: EventNote): void;
  /** Resolves when every Event that was queued so far has been written or lost. */
  flush(): Promise<void>;
  /** Stops writing. The Events that are still queued are lost. */
  stop(): Promise<void>;
  counters(): Readonly<EventCounters>;
}

export interface EventCounters {
  written: number;
  /** The number of Events that were dropped because their object had exceeded its rate limit. */
  suppressed: number;
  lost: number;
}

interface OpenEvent {
  readonly namespace: string;
  readonly name: string;
}

/**
 * Creates a recorder that writes `core/v1` Events in order. A repeated Event increases the `count` of the existing
 * Event instead of creating another.
 */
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
    // There is no Event whose count could be increased: this is the first occurrence, or the Event has expired.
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
  // Truncation can leave a dot or a dash at the end, which would make the Event's name invalid, so remove it.
  return subject.slice(0, MAX_NAME_CHARACTERS - suffix.length).replace(/[^a-z0-9]+$/, '') + suffix;
}
