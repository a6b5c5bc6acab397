// Writes the statuses of one resource, policies or proposals. Each object is reconciled at most once per interval, and
// its entries stay pending until they are stored. If they are too many for one write, further writes follow at once.
//
// One write merges the entries of whole nodes, until it has 2,000, and begins with the nodes that an early
// write is for.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, ConnectionError, ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import type { ObjectStore } from '@runtime-enforcer/kube/object-store';
import { updateWithResult } from '@runtime-enforcer/kube/optimistic-update';
import { createReflector, type Reflector, type ReflectorTimings } from '@runtime-enforcer/kube/reflector';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { EventRecorder } from '@runtime-enforcer/kube/event-recorder';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { NotLeaderError } from '../../leadership/leader-client.ts';
import type { AgentFleet } from '../agents/agent-fleet.ts';
import { CACHE_DELAY_MS, type CacheCompleteness } from '../agents/entry-validation.ts';
import type { NodeExclusions } from '../agents/node-exclusions.ts';
import {
  createPendingEntries,
  isFullWrite,
  type PendingEntries,
  type PendingEntry,
  type ReportRejection,
  type ValidatedBatch,
} from '../agents/pending-entries.ts';
import type { SessionStore } from '../pods/session-store.ts';
import type { PodIndex } from '../pods/pod-index.ts';
import type { PolicyReports } from '../agents/policy-reports.ts';
import type { StatusMetrics } from '../metrics/status-metrics.ts';

const CONCURRENCY = 16;
/** Longest time for which a change waits for related changes, so that one write covers them. */
const MAX_BATCH_MS = 1_000;
/** After this long a write failure counts as permanent. */
const PERMANENT_AFTER_MS = 300_000;
/** While an agent is held back because of pending entries, this many consecutive failures are enough. */
const MAX_FAILURES_WHILE_HELD_BACK = 3;
/** The message of etcd, or of the API server's client for it, about an object over the size limit. The code is 500. */
const TOO_LARGE = /too large|larger than max/;
/** A missing permission of the controller. A webhook that rejects the object answers with the same code, 403. */
const NO_PERMISSION = /cannot \w+ resource/;

/** The options of the status loop that it passes on to its parts. */
export interface StatusSettings {
  /** A client that refuses to write once this process is no longer the leader. */
  readonly client: ApiClient;
  readonly events: EventRecorder;
  readonly log: Logger;
  /** The least time between two regular writes of one status. */
  readonly intervalMs: number;
  readonly metrics?: StatusMetrics | undefined;
  /** Sends an event to the OpenTelemetry collector. The function must neither throw nor block. */
  readonly emit?: ((event: ExportedEvent) => void) | undefined;
  readonly sessionsOf?: SessionStore['sessionsOf'] | undefined;
}

/** What the reconcilers of policies and proposals share. */
export interface StatusContext extends StatusSettings {
  readonly timings: Partial<ReflectorTimings>;
  readonly fleet: AgentFleet;
  readonly exclusions: NodeExclusions;
  readonly policyReports: PolicyReports;
  readonly pods: PodIndex;
  readonly completeness: CacheCompleteness;
  readonly onRejected: ReportRejection;
  readonly onWatchError: (resource: string, error: unknown, retryMs: number) => void;
}

export interface StatusWriter<Cached, Value> {
  readonly store: ObjectStore<Cached>;
  readonly watch: Reflector;
  readonly queue: WorkQueue;
  readonly pending: PendingEntries<Value>;
  enqueue(key: string): void;
  /** Reconciles a queued object now, with all entries that are pending. */
  readonly flush: WorkQueue['flush'];
  /** Adds a pending entry and schedules a reconcile of its object. */
  readonly add: (entry: PendingEntry<Value>) => void;
  /**
   * Writes the `status` that `compute` returns, if any, and removes the batches from the pending entries.
   * @returns the last result of `compute`, which runs again after a conflict; undefined if the object was deleted
   * @throws ApiError, ConnectionError, ContendedError; the entries stay pending
   */
  update<Result extends { readonly status: object | undefined }>(
    cached: KubeObject,
    batches: readonly ValidatedBatch<Value>[],
    signal: AbortSignal,
    compute: (current: KubeObject) => Result,
  ): Promise<Result | undefined>;
}

interface StatusWriterOptions<Cached, Value> {
  /** A policy is reconciled whenever it changes, a proposal only when it has pending entries or `isIncomplete`. */
  readonly kind: 'policy' | 'proposal';
  readonly resource: Resource;
  readonly isIncomplete?: (key: string) => boolean;
  readonly keyOf: (value: Value) => string;
  readonly store: ObjectStore<Cached>;
  readonly beforeStore?: (object: KubeObject) => Promise<void>;
  /** @returns milliseconds after which to reconcile again, or undefined */
  readonly reconcile: (key: string, cached: Cached, signal: AbortSignal) => Promise<number | undefined>;
  readonly onChange?: (type: 'added' | 'updated' | 'deleted', key: string) => void;
  readonly onPermanentFailure?: (cached: Cached, error: unknown, rejected: readonly Value[]) => void;
}

export function createStatusWriter<Cached extends { readonly object: KubeObject }, Value>(
  context: StatusContext,
  {
    kind,
    resource,
    store,
    beforeStore,
    keyOf,
    isIncomplete = () => false,
    reconcile,
    onChange,
    onPermanentFailure,
  }: StatusWriterOptions<Cached, Value>,
): StatusWriter<Cached, Value> {
  const { client, log, intervalMs, timings, metrics, fleet, completeness } = context;
  const batchMs = Math.min(intervalMs / 2, MAX_BATCH_MS);
  const pending = createPendingEntries<Value>(context.onRejected);
  const failures = createStatusWriteFailures();
  const selfWrites = createSelfWriteFilter(enqueue);
  const needsReconcile = (key: string): boolean => kind === 'policy' || pending.has(key) || isIncomplete(key);
  let roundStartMs: number | undefined;
  /** For an object whose writes are under way, the time up to which they store its entries. Later ones wait. */
  const dueUntilMs = new Map<string, number>();
  /** The objects whose running reconcile has made a full write. */
  const fullWrites = new Set<string>();
  let lastTurn = Promise.resolve();
  /** One reconcile for each turn of the event loop, so that a review waits for one and not for all that are due. */
  const takeTurn = (): Promise<void> => (lastTurn = lastTurn.then(() => nextTurn()));

  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    minIntervalMs: intervalMs,
    beforeProcess: takeTurn,
    async process(key, signal) {
      const startMs = (roundStartMs ??= performance.now());
      const cached = store.get(key);
      if (!dueUntilMs.has(key)) dueUntilMs.set(key, performance.now());
      try {
        if (cached !== undefined)
          return needsReconcile(key) ? await reconcile(key, cached, signal) : undefined;
        pending.rejectAll(key, 'UnknownObject', completeness.completeUntilMs(watch) - CACHE_DELAY_MS);
        return undefined;
      } finally {
        if (pending.has(key)) queue.add(key);
        continueIfDue(key);
        if (kind === 'policy' && queue.depth().running === 1) {
          metrics?.round(performance.now() - startMs);
          roundStartMs = undefined;
        }
      }
    },
    onFailure(key, err) {
      metrics?.write(kind, 'failed', 0);
      log.warn({ err, [kind]: key }, `updating the status of the ${kind} failed; will retry`);
      const cached = store.get(key);
      if (cached !== undefined && failures.add(key, err, fleet.hasHeldBack())) {
        const rejected = pending.values(key);
        pending.rejectAll(key, 'NotStored');
        onPermanentFailure?.(cached, err, rejected);
      }
      // The minimum interval takes the place of a backoff.
      if (needsReconcile(key)) queue.add(key);
      else failures.end(key);
    },
  });

  function add(entry: PendingEntry<Value>): void {
    const key = keyOf(entry.value);
    pending.add(key, entry);
    enqueue(key);
  }

  function enqueue(key: string): void {
    if (needsReconcile(key)) queue.addDebounced(key, { quietMs: batchMs, maxMs: batchMs });
  }

  function continueIfDue(key: string): void {
    const hasMoreDue = fullWrites.delete(key) && pending.oldestMs(key) <= (dueUntilMs.get(key) ?? -Infinity);
    if (hasMoreDue) void takeTurn().then(() => queue.flush(key));
    else dueUntilMs.delete(key);
  }

  async function flush(key: string): Promise<void> {
    if (dueUntilMs.has(key)) dueUntilMs.set(key, performance.now());
    await takeTurn();
    await queue.flush(key);
  }

  const watch = createReflector({
    client,
    resource,
    store,
    beforeStore,
    timings,
    onError: (error, retryMs) => context.onWatchError(resource.plural, error, retryMs),
    onChange({ type, key, value }) {
      onChange?.(type, key);
      if (type === 'added') {
        // Entries that were read before the object existed are about an earlier one of the same name. Later ones can be
        // too, which only their validation shows.
        pending.rejectAll(key, 'UnknownObject', createdAtMs(value.object) - CACHE_DELAY_MS);
        enqueue(key);
      } else if (type === 'updated') selfWrites.observe(key, value.object.metadata.resourceVersion);
      else {
        selfWrites.forget(key);
        failures.end(key);
        pending.rejectAll(key, 'UnknownObject');
      }
    },
  });

  const update: StatusWriter<Cached, Value>['update'] = async (cached, batches, signal, compute) => {
    const { namespace, name, uid } = cached.metadata;
    const key = objectKey(cached);
    const startMs = performance.now();
    let writtenVersion: string | undefined;
    selfWrites.begin(key);
    try {
      const reference = { resource, namespace, name, subresource: 'status' } as const;
      const { object, result } = await updateWithResult(
        { client, reference, known: cached, signal },
        (current) => {
          const computed = current.metadata.uid === uid ? compute(current) : undefined;
          if (computed?.status === undefined) return { wanted: undefined, result: computed };
          // The API server ignores the spec in a status update.
          return { wanted: { ...current, spec: undefined, status: computed.status }, result: computed };
        },
      );
      if (result === undefined) return undefined;
      if (result.status !== undefined) writtenVersion = object.metadata.resourceVersion;
      pending.remove(key, batches);
      if (isFullWrite(batches)) fullWrites.add(key);
      failures.end(key);
      metrics?.write(
        kind,
        result.status === undefined ? 'unchanged' : 'written',
        performance.now() - startMs,
      );
      return result;
    } catch (error) {
      ignoreNotFound(error);
      return undefined;
    } finally {
      selfWrites.end(key, writtenVersion);
    }
  };

  return { store, watch, queue, pending, enqueue, flush, add, update };
}

/** Finds objects whose status can never be written, so that their pending entries are not kept for ever. */
export interface StatusWriteFailures {
  /** Returns whether the object's pending entries are to be rejected. */
  add(key: string, error: unknown, isAgentHeldBack: boolean): boolean;
  /** The status was written, or the object was deleted. */
  end(key: string): void;
}

export function createStatusWriteFailures(now = () => performance.now()): StatusWriteFailures {
  const failures = new Map<string, { readonly sinceMs: number; count: number }>();
  return {
    add(key, error, isAgentHeldBack) {
      if (isGeneral(error)) {
        failures.delete(key);
        return false;
      }
      const failure = failures.get(key) ?? { sinceMs: now(), count: 0 };
      failures.set(key, failure);
      failure.count++;
      return (
        now() - failure.sinceMs > PERMANENT_AFTER_MS ||
        (isAgentHeldBack && failure.count >= MAX_FAILURES_WHILE_HELD_BACK)
      );
    },
    end: (key) => void failures.delete(key),
  };
}

/** Whether writes to all objects fail with this error at present. */
function isGeneral(error: unknown): boolean {
  if (!(error instanceof ApiError))
    return error instanceof ConnectionError || error instanceof NotLeaderError;
  const { code, serverMessage } = error;
  if (code === 403) return NO_PERMISSION.test(serverMessage);
  return code === 401 || code === 429 || (code >= 500 && !TOO_LARGE.test(serverMessage));
}

/**
 * Filters the watch events that the controller's own writes cause. A reconcile that ends with a write has seen every
 * change before it, so that the written version needs no further reconcile.
 */
export interface SelfWriteFilter {
  /** A reconcile of the object begins. */
  begin(key: string): void;
  /** Ends a reconcile. `written` is the resource version that it wrote; undefined if it wrote nothing. */
  end(key: string, written: string | undefined): void;
  /** The watch delivered this resource version. */
  observe(key: string, version: string | undefined): void;
  /** The object was deleted. */
  forget(key: string): void;
}

/** @param onForeign called with the key of an object that another client may have written */
export function createSelfWriteFilter(onForeign: (key: string) => void): SelfWriteFilter {
  /** Versions written here that the watch has not delivered yet. */
  const awaited = new Map<string, string>();
  /** Objects being reconciled, with the last version that the watch delivered meanwhile. */
  const reconciling = new Map<string, string | undefined>();

  return {
    begin(key) {
      // If the cache lacks the last write, this reconcile compares with an outdated status and must be repeated.
      awaited.delete(key);
      reconciling.set(key, undefined);
    },
    end(key, written) {
      const last = reconciling.get(key);
      reconciling.delete(key);
      if (last !== undefined && last !== written) onForeign(key);
      else if (last === undefined && written !== undefined) awaited.set(key, written);
    },
    observe(key, version) {
      if (version !== undefined && reconciling.has(key)) {
        reconciling.set(key, version);
        return;
      }
      const isOwn = version !== undefined && awaited.get(key) === version;
      awaited.delete(key);
      if (!isOwn) onForeign(key);
    },
    forget: (key) => void awaited.delete(key),
  };
}

/** On the monotonic clock, and never in the future. */
function createdAtMs({ metadata }: KubeObject): number {
  const ageMs = Date.now() - Date.parse(String(metadata['creationTimestamp']));
  return Number.isNaN(ageMs) ? -Infinity : performance.now() - Math.max(0, ageMs);
}
