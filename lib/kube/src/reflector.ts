// Keeps a store in sync with the API server, as client-go's reflector does. It lists the objects, watches from the
// resource version of the list, and lists again when that version has expired.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ApiClient, QueryValue } from './api-client.ts';
import { ApiError, ConnectionError, isGone, isRefusedConnection } from './api-error.ts';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import { type KubeObject, objectKey } from './kube-object.ts';
import { listAllPages } from './paged-list.ts';
import { createReflectorCounters, type ReflectorCounters } from './reflector-counters.ts';
import { collectionPath, type Resource } from './resource-path.ts';
import { ColumnsChangedError, listRows, type RowReader, ROWS_ONLY, type TableView } from './table.ts';
import { SilentWatchError, watch } from './watch.ts';

const INITIAL_EVENTS_END = 'k8s.io/initial-events-end';
/**
 * A lower bound for the time that it takes to restore etcd from a backup. If the reflector waits longer than this
 * between two attempts, a restore could happen unnoticed, so the reflector then lists the objects again instead of
 * resuming its watch. That does not apply if the server asked for the wait with `Retry-After`.
 */
const SHORTEST_RESTORE_MS = 4_000;

export interface ReflectorTimings {
  /** The reflector asks the server to end each watch after a random time between this value and twice this value. */
  readonly watchSeconds: number;
  /**
   * If set, a watch that streams the initial list may last this long, and is closed once the list is complete. Set it if
   * `watchSeconds` is too short for a large list.
   */
  readonly listSeconds?: number;
  /**
   * A watch that delivers no event for this long counts as lost, and the reflector lists the objects again. A healthy
   * server sends a bookmark about every minute.
   */
  readonly silenceMs: number;
  /**
   * The time limit for each object of an initial list that is streamed through a watch, and for the bookmark that ends
   * the list. If the limit passes, the reflector lists the objects in pages instead.
   */
  readonly listSilenceMs: number;
  readonly backOff: BackOffSettings;
  /** The backoff is reset once a watch has lasted this long. */
  readonly stableMs: number;
  /**
   * The time after which the reflector lists all objects again. The reflector does not interrupt a watch for that, so
   * the list comes only when the current watch ends. With 0, there are no periodic lists.
   */
  readonly resyncMs: number;
}

/** The default timings, which are modelled on those of client-go. */
export const REFLECTOR_TIMINGS: ReflectorTimings = {
  watchSeconds: 300,
  silenceMs: 150_000,
  listSilenceMs: 20_000,
  backOff: { baseMs: 800, maxMs: 30_000, jitter: 1 },
  stableMs: 10_000,
  resyncMs: 0,
};

/** Says which objects to watch, and with which client. */
export interface WatchedObjects {
  readonly client: ApiClient;
  readonly resource: Resource;
  /** The namespace to watch. The default is all namespaces. */
  readonly namespace?: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
}

export interface ReflectorOptions<Change, Prepared> extends WatchedObjects {
  /** The store to fill, which is normally an `ObjectStore`. That interface describes these methods. */
  readonly store: {
    put(object: KubeObject): Change[];
    remove(object: KubeObject): Change[];
    prepare(object: KubeObject): Prepared;
    replace(objects: Iterable<Prepared>): Change[];
  };
  /**
   * Awaited before each added or modified object of a watch is passed to the store, so that the caller can prepare an
   * expensive transform without blocking the event loop. It is called for a list only if that list is streamed through
   * a watch. Must not reject.
   */
  readonly beforeStore?: ((object: KubeObject) => Promise<void>) | undefined;
  /** Called after each change of the store. If the callback throws, the error is counted and passed to `onError`. */
  readonly onChange: (change: Change) => void;
  /**
   * Called after each complete list, when `onChange` has seen the list's changes. Must not throw. `isOlder` is true if
   * the list has a lower resource version than the store had before, as happens after a restore of etcd.
   */
  readonly onListed?: (list: { readonly isOlder: boolean }) => void;
  /**
   * Called with an error and the wait until the next attempt. It is not called if a streamed list fails and the
   * reflector falls back to reading the list in pages. Must not throw.
   */
  readonly onError?: (error: unknown, waitMs: number) => void;
  readonly timings?: Partial<ReflectorTimings>;
  /**
   * How the reflector lists objects. With `watch`, the default, it streams them through a watch if the server supports
   * that. With `list`, it reads them in pages. Printer columns (see `view`) are listed in one response in both cases.
   */
  readonly initial?: 'watch' | 'list';
  /**
   * Makes the reflector read only the metadata, or only some printer columns, of each object. If the server cannot
   * provide those, the reflector reads whole objects.
   */
  readonly view?: 'metadata' | TableView;
}

interface StreamedList<Prepared> {
  readonly objects: Map<string, Prepared>;
  /**
   * The timer that aborts `signal` if the server stops sending the initial list. Each object of that list restarts the
   * timer, but other watch events do not.
   */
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
  /**
   * Returns the milliseconds since the last list or watch event, including bookmarks, or undefined before the first.
   */
  quietMs(): number | undefined;
}

export function createReflector<Change, Prepared>(options: ReflectorOptions<Change, Prepared>): Reflector {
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
  /** The resource version up to which the store is current, or undefined if the objects must be listed again. */
  let resourceVersion: string | undefined;
  /**
   * The resource version that the store had before the objects had to be listed again. If the new list has a lower
   * version, the server has gone back in time, as it does after a restore of etcd.
   */
  let previousVersion: string | undefined;
  let listsAsWatch = options.initial !== 'list';
  /** Converts the Table in a watch event to an object. It is set only while the reflector reads printer columns. */
  let readRow: RowReader | undefined;
  let listedAtMs = 0;
  let heardAtMs: number | undefined;
  let running: Promise<void> | undefined;

  function notify(changes: readonly Change[]): void {
    for (const change of changes) {
      try {
        options.onChange(change);
      } catch (error) {
        counters.handlerErrors++;
        onError?.(error, 0);
      }
    }
  }

  function takeAll(objects: Iterable<Prepared>, version: string): void {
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

  /**
   * Runs one watch until it ends, and applies its events to the store.
   *
   * @param streamed if given, the watch starts by streaming all existing objects, which are collected there
   */
  async function follow(streamed?: StreamedList<Prepared>): Promise<void> {
    counters.watches++;
    const listSeconds = streamed && timings.listSeconds;
    const query = {
      ...selectors,
      ...(readRow && ROWS_ONLY),
      allowWatchBookmarks: true,
      timeoutSeconds: listSeconds ?? Math.ceil(timings.watchSeconds * (1 + Math.random())),
      ...(streamed === undefined
        ? { resourceVersion }
        : { sendInitialEvents: true, resourceVersionMatch: 'NotOlderThan' }),
    };
    let collecting = streamed?.objects;
    /**
     * Whether the watch has delivered only ADDED events so far, and so may still be sending the initial list. The timer
     * that detects a stalled list is restarted only while this is true. Otherwise ordinary changes would keep
     * restarting the timer, and the reflector could wait for ever for the bookmark that ends the list.
     */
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
          // The caller holds this map until the watch ends, so empty the map to free its memory now.
          collecting.clear();
          collecting = undefined;
          if (listSeconds !== undefined) return;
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
    const isStreamed = resourceVersion === undefined && listsAsWatch && (await streamAndFollow());
    if (isStreamed && (timings.listSeconds === undefined || stopping.signal.aborted)) return;
    if (resourceVersion === undefined) await list();
    await follow();
  }

  /**
   * Lists the objects by streaming them through a watch, and then follows that watch until it ends. Returns false if
   * the streamed list failed, and the caller must then list in pages. For example, an API server answers 500 if its
   * etcd is too old for streamed lists, and some proxies never deliver the bookmark that ends the list. Throws instead
   * if the server is overloaded or refuses connections, or if the watch fails after the list was complete.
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
      // The server ended a healthy watch at its time limit, so open the next watch without a backoff.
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
 * Returns whether an error suggests that the API server was down. The reflector must then list again, because etcd may
 * have been restored to an older state. The server would accept a watch from a resource version that it has not reached
 * yet, and silently omit all events up to that version.
 *
 * @param hasHeard whether the failed watch had delivered anything
 */
function isOutage(error: unknown, hasHeard: boolean): boolean {
  if (error instanceof SilentWatchError) return true;
  return !hasHeard && (error instanceof ConnectionError || (error instanceof ApiError && error.code !== 429));
}

/** Returns whether the server rejected a streamed list as invalid, which means that it lacks this feature. */
function isNotServed(error: unknown): boolean {
  return error instanceof ApiError && (error.code === 400 || error.code === 422);
}

/**
 * Returns whether the API server is overloaded or refuses connections. After such an error, the reflector does not fall
 * back from a streamed list to a paged list, which would fail too and would put more load on the server.
 */
function isOverloadedOrDown(error: unknown): boolean {
  return (error instanceof ApiError && error.code === 429) || isRefusedConnection(error);
}
