// Writes the statuses of either the policies or the proposals. The violations or learned programs that
// agents have reported for an object are called entries here. They stay in memory until they are written to its status
// or discarded.
//
// Each object is normally reconciled at most once per update interval. One write takes the entries of one node after
// another until it has at least 2,000, and begins with the nodes whose violations should be shown early. If entries are
// left over, further writes follow at once.

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ApiError, ConnectionError, ignoreNotFound } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { updateWithResult } from '@runtime-enforcer/kube/optimistic-update';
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
import type { View, Watches } from '../../watches.ts';

const CONCURRENCY = 16;
/** The longest time for which a reconcile is delayed, so that one write can also cover the changes that follow. */
const MAX_BATCH_MS = 1_000;
/**
 * If a status cannot be written for this long, the violations or learned programs that wait for it are discarded.
 * Errors that affect every object, such as an outage of the API server, do not count.
 */
const PERMANENT_AFTER_MS = 300_000;
/**
 * The reports that wait for a status are normally discarded after its writes have failed for `PERMANENT_AFTER_MS`. But
 * if so many reports are waiting that the controller accepts no more from some agent, they are discarded after this
 * number of failed writes.
 */
const MAX_FAILURES_WHILE_HELD_BACK = 3;
/** Matches the error for an object that exceeds etcd's size limit. The API server returns that error with code 500. */
const TOO_LARGE = /too large|larger than max/;
/** Matches the error for a missing RBAC permission. The code 403 is not enough, because webhooks refuse with it too. */
const NO_PERMISSION = /cannot \w+ resource/;

/** The options of the status loop that it passes on to its parts. */
export interface StatusSettings {
  /** A client that refuses to write once this process is no longer the leader. */
  readonly client: ApiClient;
  readonly watches: Watches;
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
  readonly fleet: AgentFleet;
  readonly exclusions: NodeExclusions;
  readonly policyReports: PolicyReports;
  readonly pods: PodIndex;
  readonly completeness: CacheCompleteness;
  readonly onRejected: ReportRejection;
}

export interface StatusWriter<Cached, Value> {
  readonly store: View<Cached>;
  readonly queue: WorkQueue;
  readonly pending: PendingEntries<Value>;
  enqueue(key: string): void;
  /**
   * Reconciles a queued policy or proposal now, instead of at the end of its update interval. If more violations or
   * learned programs are waiting than one write takes, further writes follow at once, and the returned promise does not
   * wait for those.
   */
  readonly flush: WorkQueue['flush'];
  /**
   * Keeps a reported violation or learned program in memory, and schedules an update of the status of its policy or
   * proposal.
   */
  readonly add: (entry: PendingEntry<Value>) => void;
  /**
   * Calls `compute` with the object, and writes the `status` that it returns, unless that is undefined. After a write
   * conflict, `compute` is called again with the current object. Finally, the agents' reports in `batches` are removed
   * from `pending`.
   * @returns the last result of `compute`, or undefined if the object was deleted
   * @throws the error of the write or of `compute`, in which case the reports stay in `pending`
   */
  update<Result extends { readonly status: object | undefined }>(
    cached: KubeObject,
    batches: readonly ValidatedBatch<Value>[],
    signal: AbortSignal,
    compute: (current: KubeObject) => Result,
  ): Promise<Result | undefined>;
}

interface StatusWriterOptions<Cached, Value> {
  /**
   * The kind of object whose statuses are written. A policy is reconciled even if no violations are waiting. A proposal
   * is reconciled only if learned programs are waiting to be written to its status, or if `isIncomplete` returns true.
   */
  readonly kind: 'policy' | 'proposal';
  readonly resource: Resource;
  readonly isIncomplete?: (key: string) => boolean;
  readonly keyOf: (value: Value) => string;
  readonly store: View<Cached>;
  /** Updates the status of one object. If the object needs another update later, returns the delay in milliseconds. */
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
    keyOf,
    isIncomplete = () => false,
    reconcile,
    onChange,
    onPermanentFailure,
  }: StatusWriterOptions<Cached, Value>,
): StatusWriter<Cached, Value> {
  const { client, log, intervalMs, metrics, fleet, completeness } = context;
  const batchMs = Math.min(intervalMs / 2, MAX_BATCH_MS);
  const pending = createPendingEntries<Value>(context.onRejected);
  const failures = createStatusWriteFailures();
  const selfWrites = createSelfWriteFilter(enqueue);
  const needsReconcile = (key: string): boolean => kind === 'policy' || pending.has(key) || isIncomplete(key);
  let roundStartMs: number | undefined;
  /**
   * One status write takes only a limited number of reports, so an object can need several writes in a row. This map
   * has the time at which each such series of writes began. The series continues while each write is full and reports
   * from before that time are left. Newer reports wait for the next update interval.
   */
  const dueUntilMs = new Map<string, number>();
  /**
   * The objects whose current status write has reached the limit on violations or learned programs. They may need
   * another write for the rest.
   */
  const fullWrites = new Set<string>();
  let lastTurn = Promise.resolve();
  /**
   * Resolves in a later iteration of the event loop than the previous call did. Each reconcile awaits this first, so
   * that webhook requests are answered between the starts of reconciles, even if many are due.
   */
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
        pending.rejectAll(key, 'UnknownObject', completeness.completeUntilMs(store) - CACHE_DELAY_MS);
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
      // The retry needs no backoff, because the queue already waits for one interval between reconciles of an object.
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

  store.onChange(({ type, key, value }) => {
    onChange?.(type, key);
    if (type === 'added') {
      // Reports that were read well before this object was created must be about a deleted object with the same name,
      // so they are discarded. Later reports are validated one by one when the status is written.
      pending.rejectAll(key, 'UnknownObject', createdAtMs(value.object) - CACHE_DELAY_MS);
      enqueue(key);
    } else if (type === 'updated') selfWrites.observe(key, value.object.metadata.resourceVersion);
    else {
      selfWrites.forget(key);
      failures.end(key);
      pending.rejectAll(key, 'UnknownObject');
    }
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
          // The spec is left out, because the API server ignores it in a status update.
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

  return { store, queue, pending, enqueue, flush, add, update };
}

/**
 * Tracks failed writes to find objects whose status cannot be written at all, for example because it is too large. The
 * agents' reports for such an object must be discarded, or they would stay in memory for ever.
 */
export interface StatusWriteFailures {
  /**
   * Records that a write of the object's status has failed. Returns true if the writes have kept failing, so that the
   * agents' reports for this object must be discarded.
   */
  add(key: string, error: unknown, isAgentHeldBack: boolean): boolean;
  /** Forgets the failures of an object, because its status was written or the object was deleted. */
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
      const failure = failures.getOrInsertComputed(key, () => ({ sinceMs: now(), count: 0 }));
      failure.count++;
      return (
        now() - failure.sinceMs > PERMANENT_AFTER_MS ||
        (isAgentHeldBack && failure.count >= MAX_FAILURES_WHILE_HELD_BACK)
      );
    },
    end: (key) => void failures.delete(key),
  };
}

/**
 * Returns whether an error would make the write of any object fail, such as an outage of the API server or a missing
 * permission.
 */
function isGeneral(error: unknown): boolean {
  if (!(error instanceof ApiError))
    return error instanceof ConnectionError || error instanceof NotLeaderError;
  const { code, serverMessage } = error;
  if (code === 403) return NO_PERMISSION.test(serverMessage);
  return code === 401 || code === 429 || (code >= 500 && !TOO_LARGE.test(serverMessage));
}

/**
 * Recognizes the watch events that the controller's own status writes cause, so that they trigger no reconcile.
 * Ignoring them is safe, because a write succeeds only if the reconcile has seen every earlier change of the object.
 */
export interface SelfWriteFilter {
  /** Notes that a reconcile of the object begins. */
  begin(key: string): void;
  /** Notes that a reconcile has ended. `written` is the resource version that it wrote, if it wrote anything. */
  end(key: string, written: string | undefined): void;
  /** Notes that the watch has delivered this resource version of the object. */
  observe(key: string, version: string | undefined): void;
  /** Forgets an object that was deleted. */
  forget(key: string): void;
}

/** Creates a filter that calls `onForeign` with the key of each object that another client may have written. */
export function createSelfWriteFilter(onForeign: (key: string) => void): SelfWriteFilter {
  /** For each object, the resource version that this controller wrote and that the watch has not delivered yet. */
  const awaited = new Map<string, string>();
  /**
   * The objects that are being reconciled. Each value is the last resource version of the object that the watch has
   * delivered during the reconcile, if any.
   */
  const reconciling = new Map<string, string | undefined>();

  return {
    begin(key) {
      // The watch event for the controller's own status write is normally ignored. But if that event has not arrived
      // yet, this reconcile starts from an outdated status and must be repeated. Removing the key from `awaited` lets
      // the event trigger that second reconcile.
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

/** Converts an object's creation time to the clock of `performance.now()`. A time in the future becomes the present. */
function createdAtMs({ metadata }: KubeObject): number {
  const ageMs = Date.now() - Date.parse(String(metadata['creationTimestamp']));
  return Number.isNaN(ageMs) ? -Infinity : performance.now() - Math.max(0, ageMs);
}
