// A queue of keys to reconcile, as in client-go: duplicates are merged, a key never runs twice at once, and failures
// are retried with backoff.

import { ApiError } from './api-error.ts';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/api/base/back-off';

/**
 * An error that a retry cannot repair. If `process` throws it, the queue drops the key until the key is added again.
 */
export class TerminalError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = 'TerminalError';
  }
}

export interface WorkQueueOptions {
  /**
   * Reconciles one key. The queue never runs it twice at the same time for the same key.
   *
   * @returns the milliseconds after which the key should be processed again, or undefined if that is not needed
   */
  readonly process: (key: string, signal: AbortSignal) => Promise<number | undefined> | number | undefined;
  /** The number of keys that may be processed at the same time. The default is 1. */
  readonly concurrency?: number;
  /** A key that has run for this long no longer counts against `concurrency`, so that it cannot delay others. */
  readonly slowMs?: number;
  /** The shortest time between two starts of `process` for the same key. The default is 0. */
  readonly minIntervalMs?: number;
  /**
   * Awaited before each call of `process`, so that the caller can let other work use the event loop. Must not reject.
   * `flush` skips this wait. If the key is added again during this wait, the key is still processed only once.
   */
  readonly beforeProcess?: () => Promise<void>;
  /** Called whenever the queue becomes idle, except after `stop`. Must not throw. */
  readonly onIdle?: () => void;
  readonly backOff?: BackOffSettings;
  /** After this many consecutive failures a key is dropped; the default is 15. */
  readonly maxFailures?: number;
  /**
   * Called with each error of `process`, except after `stop`. `retryMs` is undefined if the key will not be retried.
   * Must not throw.
   */
  readonly onFailure: (key: string, error: unknown, retryMs: number | undefined) => void;
}

/** The default backoff. It starts at 5 ms as in client-go, but has a lower maximum and adds jitter. */
const BACK_OFF: BackOffSettings = { baseMs: 5, maxMs: 60_000, jitter: 0.5 };
const MAX_FAILURES = 15;

/**
 * A queue of keys to reconcile. A key that is added several times while it waits is processed once. Keys that are added
 * after `stop` are ignored.
 */
export interface WorkQueue {
  /**
   * Processes the key as soon as possible, and cancels any delay that was set for it. If the key is being processed
   * now, it is processed again afterwards.
   */
  add(key: string): void;
  /** Adds the key after `ms`, unless it is added earlier. */
  addAfter(key: string, ms: number): void;
  /**
   * Adds the key once this method has not been called for it for `quietMs`, but no later than `maxMs` after the first
   * call. A call of `add` in the meantime cancels the delay.
   */
  addDebounced(key: string, debounce: { readonly quietMs: number; readonly maxMs: number }): void;
  /**
   * Processes a waiting or delayed key now, regardless of `concurrency`, `minIntervalMs` and `beforeProcess`. A running
   * key first ends its run, and nothing runs before `start`. Resolves when `process` has handled every earlier request
   * for the key, with or without success, or when the queue has stopped.
   */
  flush(key: string): Promise<void>;
  /** Whether the key is waiting or running. */
  has(key: string): boolean;
  /** Whether no key is waiting or running. Delayed keys do not count. */
  isIdle(): boolean;
  /** Returns the number of keys that have been waiting or running for more than `ms` without interruption. */
  countOlderThan(ms: number): number;
  start(): void;
  /** Aborts running work and waits for its end. Waiting and delayed keys are dropped. */
  stop(): Promise<void>;
  depth(): { readonly waiting: number; readonly running: number; readonly delayed: number };
}

interface Delay {
  readonly timer: NodeJS.Timeout;
  readonly dueMs: number;
  /** A debounce does not postpone the key beyond this time. */
  readonly latestMs: number;
}

export function createWorkQueue(options: WorkQueueOptions): WorkQueue {
  const { process, onFailure, onIdle, beforeProcess, concurrency = 1, minIntervalMs = 0 } = options;
  const { maxFailures = MAX_FAILURES, backOff = BACK_OFF, slowMs } = options;
  const stopping = new AbortController();
  const { signal } = stopping;
  /** The keys that have been added since `process` last started for them. */
  const dirty = new Set<string>();
  /** The keys in `dirty` that wait only for a free worker. */
  const ready = new Set<string>();
  const running = new Map<string, { readonly done: Promise<void>; readonly skipWait: () => void }>();
  /** Running keys that have exceeded `slowMs`. */
  const slow = new Set<string>();
  /** The time since which each key has been waiting or running without interruption. */
  const activeSinceMs = new Map<string, number>();
  const delays = new Map<string, Delay>();
  /** The keys for which `process` has started within the last `minIntervalMs`. They must not be processed again yet. */
  const throttled = new Map<string, NodeJS.Timeout>();
  /** The promises that calls of `flush` wait for. Each is resolved when `process` has next run for its key. */
  const flushes = new Map<string, PromiseWithResolvers<undefined>>();
  const failures = new Map<string, number>();
  let isStarted = false;

  function add(key: string): void {
    if (signal.aborted) return;
    clearTimeout(delays.get(key)?.timer);
    delays.delete(key);
    dirty.add(key);
    if (!activeSinceMs.has(key)) activeSinceMs.set(key, performance.now());
    dispatch(key);
  }

  function delay(key: string, quietMs: number, maxMs: number): void {
    if (signal.aborted) return;
    const now = performance.now();
    const previous = delays.get(key);
    const latestMs = Math.min(now + maxMs, previous?.latestMs ?? Infinity);
    // If the key is already delayed, keep the earlier of the old and the new due time. The exception is a call of
    // `addDebounced` (recognized by `quietMs < maxMs`), which may postpone the key until `latestMs`.
    const limitMs = quietMs < maxMs ? latestMs : Math.min(latestMs, previous?.dueMs ?? Infinity);
    const dueMs = Math.min(now + quietMs, limitMs);
    if (previous?.dueMs === dueMs && previous.latestMs === latestMs) return;
    clearTimeout(previous?.timer);
    const timer = setTimeout(() => add(key), Math.max(0, Math.round(dueMs - now)));
    delays.set(key, { timer, dueMs, latestMs });
  }

  /**
   * Queues the key for a worker unless it is running or throttled, and then starts queued keys on all free workers. A
   * key that `flush` waits for starts even if it is throttled or no worker is free.
   */
  function dispatch(key: string): void {
    if (!isStarted) return;
    if (dirty.has(key) && !running.has(key)) {
      if (flushes.has(key)) begin(key);
      else if (!throttled.has(key)) ready.add(key);
    }
    for (const next of ready) {
      if (running.size - slow.size >= concurrency) return;
      begin(next);
    }
  }

  function begin(key: string): void {
    ready.delete(key);
    const turn = Promise.withResolvers<undefined>();
    const skipWait = (): void => turn.resolve(undefined);
    running.set(key, { done: turn.promise.then(() => run(key)), skipWait });
    if (beforeProcess === undefined || flushes.has(key)) skipWait();
    else void beforeProcess().then(skipWait);
  }

  async function run(key: string): Promise<void> {
    const flush = flushes.get(key);
    flushes.delete(key);
    const slowTimer = slowMs === undefined ? undefined : setTimeout(markSlow, slowMs, key);
    let nextMs: number | undefined;
    try {
      signal.throwIfAborted();
      dirty.delete(key);
      if (minIntervalMs > 0) throttle(key);
      nextMs = await process(key, signal);
      failures.delete(key);
    } catch (error) {
      if (!signal.aborted) nextMs = recordFailure(key, error);
    }
    clearTimeout(slowTimer);
    slow.delete(key);
    running.delete(key);
    flush?.resolve(undefined);
    if (!dirty.has(key)) {
      activeSinceMs.delete(key);
      if (nextMs !== undefined) delay(key, nextMs, nextMs);
    }
    dispatch(key);
    if (activeSinceMs.size === 0 && !signal.aborted) onIdle?.();
  }

  function markSlow(key: string): void {
    slow.add(key);
    dispatch(key);
  }

  function throttle(key: string): void {
    clearTimeout(throttled.get(key));
    const timer = setTimeout(() => {
      throttled.delete(key);
      dispatch(key);
    }, minIntervalMs);
    throttled.set(key, timer);
  }

  function recordFailure(key: string, error: unknown): number | undefined {
    const count = (failures.get(key) ?? 0) + 1;
    if (error instanceof TerminalError || count >= maxFailures) {
      failures.delete(key);
      onFailure(key, error, undefined);
      return undefined;
    }
    failures.set(key, count);
    const retryAfterMs = error instanceof ApiError ? error.retryAfterMs : undefined;
    const retryMs = backOffMs(backOff, count, Math.random(), retryAfterMs);
    onFailure(key, error, retryMs);
    return retryMs;
  }

  return {
    add,
    addAfter: (key, ms) => delay(key, ms, ms),
    addDebounced(key, { quietMs, maxMs }) {
      if (!dirty.has(key)) delay(key, quietMs, maxMs);
    },
    async flush(key) {
      if (!dirty.has(key) && !delays.has(key)) {
        await running.get(key)?.done;
        return;
      }
      const flush = flushes.getOrInsertComputed(key, () => Promise.withResolvers<undefined>());
      running.get(key)?.skipWait();
      add(key);
      await flush.promise;
    },
    has: (key) => activeSinceMs.has(key),
    isIdle: () => activeSinceMs.size === 0,
    countOlderThan(ms) {
      const limitMs = performance.now() - ms;
      return [...activeSinceMs.values()].filter((sinceMs) => sinceMs < limitMs).length;
    },
    start() {
      isStarted = true;
      for (const key of dirty) dispatch(key);
    },
    async stop() {
      stopping.abort();
      for (const { timer } of delays.values()) clearTimeout(timer);
      for (const timer of throttled.values()) clearTimeout(timer);
      for (const keys of [delays, throttled, dirty, ready, activeSinceMs]) keys.clear();
      for (const { skipWait } of running.values()) skipWait();
      await Promise.all(Array.from(running.values(), ({ done }) => done));
      for (const { resolve } of flushes.values()) resolve(undefined);
    },
    depth: () => ({ waiting: dirty.size, running: running.size, delayed: delays.size }),
  };
}
