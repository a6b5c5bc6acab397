// Keeps a store in sync with the API server, as client-go's reflector does. It lists the objects, watches from the
// resource version of the list, and lists again when that version has expired.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiClient, QueryValue } from './api-client.ts';
import { ApiError, ConnectionError, isGone, isRefusedConnection } from './api-error.ts';
import { backOffMs, type BackOffSettings } from './back-off.ts';
import { type KubeObject, objectKey } from './kube-object.ts';
import type { ObjectStore, PreparedObject, StoreChange } from './object-store.ts';
import { listAllPages } from './paged-list.ts';
import { createReflectorCounters, type ReflectorCounters } from './reflector-counters.ts';
import { collectionPath, type Resource } from './resource-path.ts';
import { ColumnsChangedError, listRows, type RowReader, ROWS_ONLY, type TableView } from './table.ts';
import { SilentWatchError, watch } from './watch.ts';

const INITIAL_EVENTS_END = 'k8s.io/initial-events-end';
/** A restore of etcd takes longer. A whole outage can pass unnoticed during a longer backoff. */
const SHORTEST_RESTORE_MS = 4_000;

export interface ReflectorTimings {
  /** The server ends a watch after one to two times this long. */
  readonly watchSeconds: number;
  /** Servers send bookmarks about every minute. A watch without any event for this long is opened again. */
  readonly silenceMs: number;
  /** A streamed list that sends neither an object nor its closing bookmark for this long has failed. */
  readonly listSilenceMs: number;
  readonly backOff: BackOffSettings;
  /** After a watch of this length, the next failure counts as the first one. */
  readonly stableMs: number;
  /** Interval of complete lists; 0 for never. */
  readonly resyncMs: number;
}

/** client-go's back-off and watch length. */
export const REFLECTOR_TIMINGS: ReflectorTimings = {
  watchSeconds: 300,
  silenceMs: 150_000,
  listSilenceMs: 20_000,
  backOff: { baseMs: 800, maxMs: 30_000, jitter: 1 },
  stableMs: 10_000,
  resyncMs: 0,
};

export interface ReflectorOptions<Value, IndexName extends string> {
  readonly client: ApiClient;
  readonly resource: Resource;
  /** All namespaces when left out. */
  readonly namespace?: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
  readonly store: ObjectStore<Value, IndexName>;
  /**
   * Awaited before a watched object is given to the store, so that an expensive transform can be prepared without blocking
   * other work. It is not called for a list in pages. Must not reject.
   */
  readonly beforeStore?: ((object: KubeObject) => Promise<void>) | undefined;
  /** Called after each change of the store. Errors are counted and passed to `onError`. */
  readonly onChange: (change: StoreChange<Value>) => void;
  /**
   * Called after the changes of each complete list. `isOlder`: its resource version is lower than the store's was, as
   * after a restore of etcd. Must not throw.
   */
  readonly onListed?: (list: { readonly isOlder: boolean }) => void;
  /** Called with each error and the wait until the next attempt. Must not throw. */
  readonly onError?: (error: unknown, waitMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
  /** `list`: uses pages even if the server can stream the initial list. */
  readonly initial?: 'watch' | 'list';
  /** Reads only the metadata or some printer columns of each object. If the server lacks them, it reads whole objects. */
  readonly view?: 'metadata' | TableView;
}

interface StreamedList<Value> {
  readonly objects: Map<string, PreparedObject<Value>>;
  /** Aborts `signal`. Only the objects of the initial list restart it. */
  readonly silence: NodeJS.Timeout;
  readonly signal: AbortSignal;
}

export interface Reflector {
  start(): void;
  /** Cancels open requests and resolves when they have ended. */
  stop(): Promise<void>;
  /** Resolves when the store is synced for the first time. Never rejects. */
  readonly synced: Promise<void>;
  counters(): Readonly<ReflectorCounters>;
  /** Milliseconds since the last event, bookmarks included; undefined before the first one. */
  quietMs(): number | undefined;
}

export function createReflector<Value, IndexName extends string = never>(
  options: ReflectorOptions<Value, IndexName>,
): Reflector {
  const { client, store, view, onError } = options;
  const timings: ReflectorTimings = { ...REFLECTOR_TIMINGS, ...options.timings };
  const path = collectionPath(options.resource, options.namespace);
  const selectors: Readonly<Record<string, QueryValue>> = {
    labelSelector: options.labelSelector,
    fieldSelector: options.fieldSelector,
  };
  const counters = createReflectorCounters();
  const stopping = new AbortController();
  const firstSync = Promise.withResolvers<undefined>();
  /** The resource version of the store; undefined if a new list is needed. */
  let resourceVersion: string | undefined;
  /** The resource version that the store had when a new list became necessary. */
  let previousVersion: string | undefined;
  let listsAsWatch = options.initial !== 'list';
  /** Set while the store holds the rows of a Table. */
  let readRow: RowReader | undefined;
  let listedAtMs = 0;
  let heardAtMs: number | undefined;
  let running: Promise<void> | undefined;

  function notify(changes: readonly StoreChange<Value>[]): void {
    for (const change of changes) {
      try {
        options.onChange(change);
      } catch (error) {
        counters.handlerErrors++;
        onError?.(error, 0);
      }
    }
  }

  function takeAll(objects: Iterable<PreparedObject<Value>>, version: string): void {
    notify(store.replace(objects));
    options.onListed?.({ isOlder: Number(version) < Number(previousVersion) });
    resourceVersion = version;
    heardAtMs = listedAtMs = performance.now();
    counters.lists++;
    firstSync.resolve(undefined);
  }

  async function list(): Promise<void> {
    const as = view === 'metadata' ? 'PartialObjectMetadataList' : undefined;
    const request = { path, query: selectors, as, signal: stopping.signal } as const;
    const listed = await listAllPages(client, request, (object) => store.prepare(object));
    counters.malformed += listed.malformed;
    takeAll(listed.objects, listed.resourceVersion);
  }

  async function listTable(table: TableView): Promise<void> {
    const listed = await listRows(client, { path, query: selectors, signal: stopping.signal }, table);
    readRow = listed?.readRow;
    if (listed === undefined) return;
    takeAll(
      listed.objects.map((object) => store.prepare(object)),
      listed.resourceVersion,
    );
  }

  /** @param streamed collects the objects of the initial list; undefined if the store has them already */
  async function follow(streamed?: StreamedList<Value>): Promise<void> {
    counters.watches++;
    const query = {
      ...selectors,
      ...(readRow && ROWS_ONLY),
      allowWatchBookmarks: true,
      timeoutSeconds: Math.ceil(timings.watchSeconds * (1 + Math.random())),
      ...(streamed === undefined
        ? { resourceVersion }
        : { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan' }),
    };
    let collecting = streamed?.objects;
    /** The initial list is an unbroken run of ADDED events. Later events must not restart its timer. */
    let isInitial = true;
    const signal =
      streamed === undefined ? stopping.signal : AbortSignal.any([stopping.signal, streamed.signal]);
    for await (const { type, object } of watch(client, {
      path,
      query,
      as: view === 'metadata' ? 'PartialObjectMetadata' : readRow && 'Table',
      readRow,
      signal,
      silenceMs: timings.silenceMs,
    })) {
      const receivedAtMs = performance.now();
      if (options.beforeStore !== undefined && (type === 'ADDED' || type === 'MODIFIED'))
        await options.beforeStore(object);
      heardAtMs = receivedAtMs;
      const version = object.metadata.resourceVersion;
      isInitial &&= type === 'ADDED';
      if (type === 'BOOKMARK') {
        counters.bookmarks++;
        if (collecting !== undefined && object.metadata.annotations?.[INITIAL_EVENTS_END] === 'true') {
          clearTimeout(streamed?.silence);
          takeAll(collecting.values(), version ?? '');
          // The caller refers to the map until the watch ends.
          collecting.clear();
          collecting = undefined;
        }
      } else if (collecting !== undefined) {
        if (isInitial) streamed?.silence.refresh();
        if (type === 'DELETED') collecting.delete(objectKey(object));
        else collecting.set(objectKey(object), store.prepare(object));
      } else {
        counters.events++;
        notify(type === 'DELETED' ? store.remove(object) : store.put(object));
      }
      if (collecting === undefined && version !== undefined) resourceVersion = version;
    }
  }

  function requireList(): void {
    previousVersion = resourceVersion ?? previousVersion;
    resourceVersion = undefined;
  }

  async function cycle(): Promise<void> {
    if (timings.resyncMs > 0 && performance.now() - listedAtMs >= timings.resyncMs) requireList();
    if (resourceVersion === undefined && typeof view === 'object') await listTable(view);
    if (resourceVersion === undefined && listsAsWatch && (await streamAndFollow())) return;
    if (resourceVersion === undefined) await list();
    await follow();
  }

  /**
   * Returns false if the streamed list failed. API servers rely on clients to list then: they answer 500 if their etcd
   * is too old for it, and some proxies never send the closing bookmark.
   */
  async function streamAndFollow(): Promise<boolean> {
    const silent = new AbortController();
    const silence = setTimeout(() => silent.abort(), timings.listSilenceMs);
    try {
      await follow({ objects: new Map(), silence, signal: silent.signal });
    } catch (error) {
      if (resourceVersion !== undefined || isOverloadedOrDown(error)) throw error;
      if (isNotServed(error)) listsAsWatch = false;
    } finally {
      clearTimeout(silence);
    }
    return resourceVersion !== undefined || stopping.signal.aborted;
  }

  async function run(): Promise<void> {
    let failures = 0;
    const { signal } = stopping;
    const isStopped = (): boolean => signal.aborted;
    while (!isStopped()) {
      const startMs = performance.now();
      let failure: unknown;
      try {
        await cycle();
      } catch (error) {
        failure = error;
      }
      if (isStopped()) return;
      const isStable = performance.now() - startMs >= timings.stableMs;
      if (isStable) failures = 0;
      if (failure instanceof SilentWatchError) counters.silences++;
      else if (isGone(failure)) counters.expired++;
      else if (failure !== undefined) counters.failures++;
      const hasHeard = (heardAtMs ?? 0) >= startMs;
      if (isGone(failure) || failure instanceof ColumnsChangedError || isOutage(failure, hasHeard))
        requireList();
      // A watch that ended at its time limit is opened again immediately.
      if (failure === undefined && isStable) continue;
      failures++;
      const asked = failure instanceof ApiError ? failure.retryAfterMs : undefined;
      const waitMs = backOffMs(timings.backOff, failures, Math.random(), asked);
      if (waitMs > SHORTEST_RESTORE_MS && asked === undefined) requireList();
      if (failure !== undefined) onError?.(failure, waitMs);
      await sleep(waitMs, undefined, { signal }).catch(() => undefined);
    }
  }

  return {
    start() {
      running ??= run();
    },
    async stop() {
      stopping.abort();
      await running;
    },
    synced: firstSync.promise,
    counters: () => ({ ...counters }),
    quietMs: () => (heardAtMs === undefined ? undefined : performance.now() - heardAtMs),
  };
}

/**
 * Whether the API server may have been down. Its etcd may then have been restored, and it does not reject a watch from a
 * resource version that it has not reached: it only omits the events up to that version.
 *
 * @param hasHeard whether the failed watch had delivered anything
 */
function isOutage(error: unknown, hasHeard: boolean): boolean {
  if (error instanceof SilentWatchError) return true;
  return !hasHeard && (error instanceof ConnectionError || (error instanceof ApiError && error.code !== 429));
}

/** A server without this feature rejects its parameters as invalid. */
function isNotServed(error: unknown): boolean {
  return error instanceof ApiError && (error.code === 400 || error.code === 422);
}

/** A list would fail too, and costs the server more. */
function isOverloadedOrDown(error: unknown): boolean {
  return (error instanceof ApiError && error.code === 429) || isRefusedConnection(error);
}
