// Shares the controller's watches, as client-go's informers do. A "view" is a cache of what one part of the controller
// needs of each object. All views that select the same objects are filled by one watch, so the API server sends each
// object once. A replica has one `Watches` for its webhooks, and another for each term as the leader.

import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import {
  createObjectStore,
  type Indexes,
  type ObjectStore,
  type PreparedObject,
  type StoreChange,
} from '@runtime-enforcer/kube/object-store';
import {
  createReflector,
  type Reflector,
  type ReflectorTimings,
  type WatchedObjects,
} from '@runtime-enforcer/kube/reflector';
import type { Resource } from '@runtime-enforcer/kube/resource-path';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

/** The objects of one watch. Views share the watch if their resource, namespace and selectors are equal. */
export interface Source extends Omit<WatchedObjects, 'client'> {
  readonly timings?: Partial<ReflectorTimings>;
  /** Returns whether a failure of the watch is normal, and so is logged only at debug level. */
  readonly isExpected?: (error: unknown) => boolean;
}

interface ViewOptions<Value, IndexName extends string> extends Source {
  /** Converts an object to the value to cache, or returns undefined if the view does not need the object. */
  readonly transform: (object: KubeObject, previous: Value | undefined) => Value | undefined;
  readonly indexes?: Indexes<Value, IndexName>;
  /** Prepares an expensive `transform` without blocking the event loop. The other views wait for it. Must not reject. */
  readonly beforeStore?: (object: KubeObject, previous: Value | undefined) => Promise<void>;
}

export interface View<Value, IndexName extends string = never>
  extends ObjectStore<Value, IndexName>, Pick<Reflector, 'synced'> {
  readonly quietMs: Reflector['quietMs'];
  isSynced(): boolean;
  /** Adds a handler of changes. It is called when all views of the watch have received the change. */
  onChange(handler: (change: StoreChange<Value>) => void): void;
  readonly onError: (handler: (retryMs: number) => void) => void;
}

export interface Task {
  start(): void;
  /** Stops the task, and resolves when it has ended. It is also called if the task was never started. */
  stop(): Promise<void>;
}

interface WatchesOptions {
  readonly client: ApiClient;
  readonly log: Logger;
  readonly timings?: Partial<ReflectorTimings>;
  /** Timings for the watches of single resources. They apply whichever view asks for the watch first. */
  readonly timingsByResource?: ReadonlyMap<Resource, Partial<ReflectorTimings>>;
}

/** Create all views and tasks before `start`. A view that is added later would miss the first list. */
export class Watches implements Task {
  readonly #options: WatchesOptions;
  readonly #watches = new Map<string, SharedWatch>();
  readonly #tasks = new Map<Task, readonly Pick<Reflector, 'synced'>[]>();
  readonly #stopping = new AbortController();

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  view<Value, IndexName extends string = never>(
    options: ViewOptions<Value, IndexName>,
  ): View<Value, IndexName> {
    const { resource, namespace, labelSelector, fieldSelector } = options;
    const key = JSON.stringify([resource.group, resource.plural, namespace, labelSelector, fieldSelector]);
    const create = () => new SharedWatch(options, this.#options, this.#stopping.signal);
    return this.#watches.getOrInsertComputed(key, create).addView(options);
  }

  /**
   * Starts a task, such as a work queue, once the given views are synced, and stops the task together with the watches.
   * Other views do not delay the task, so a missing CRD blocks only the tasks that need its objects.
   */
  run(task: Task, ...views: readonly Pick<Reflector, 'synced'>[]): void {
    this.#tasks.set(task, views);
  }

  start(): void {
    for (const { reflector } of this.#watches.values()) reflector.start();
    for (const [task, views] of this.#tasks) {
      void Promise.all(views.map(({ synced }) => synced)).then(() => {
        if (!this.#stopping.signal.aborted) task.start();
      });
    }
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    const parts = [...this.#watches.values().map(({ reflector }) => reflector), ...this.#tasks.keys()];
    for (const result of await Promise.allSettled(parts.map((part) => part.stop()))) {
      if (result.status === 'rejected')
        this.#options.log.error({ err: result.reason as unknown }, 'a task did not stop cleanly');
    }
  }
}

interface Receiver<Value> {
  readonly store: ObjectStore<Value>;
  beforeStore(object: KubeObject): Promise<void> | undefined;
  notify(change: StoreChange<Value>): void;
}

/** One reflector, which passes each object on to the stores of several views. */
class SharedWatch {
  readonly reflector: Reflector;
  readonly #receivers: Receiver<unknown>[] = [];
  readonly #errorHandlers: ((retryMs: number) => void)[] = [];
  #isSynced = false;

  constructor(source: Source, options: WatchesOptions, stopping: AbortSignal) {
    const { client, log, timings, timingsByResource } = options;
    const receivers = this.#receivers;
    const update = (write: (store: ObjectStore<unknown>, index: number) => StoreChange<unknown>[]) =>
      receivers.flatMap((receiver, index) =>
        write(receiver.store, index).map((change) => ({ receiver, change })),
      );
    this.reflector = createReflector({
      ...source,
      client,
      timings: { ...source.timings, ...timingsByResource?.get(source.resource), ...timings },
      store: {
        put: (object) => update((store) => store.put(object)),
        remove: (object) => update((store) => store.remove(object)),
        prepare: (object) => receivers.map(({ store }) => store.prepare(object)),
        replace(objects: Iterable<PreparedObject<unknown>[]>) {
          const rows = Array.from(objects);
          return update((store, index) => store.replace(rows.flatMap((row) => row[index] ?? [])));
        },
      },
      async beforeStore(object) {
        for (const receiver of receivers) await receiver.beforeStore(object);
      },
      onChange({ receiver, change }) {
        if (!stopping.aborted) receiver.notify(change);
      },
      onListed: () => void (this.#isSynced = true),
      onError: (err, waitMs) => {
        const level = source.isExpected?.(err) === true ? 'debug' : 'warn';
        log[level]({ err, waitMs }, `watching ${source.resource.plural} failed; will retry`);
        for (const handler of this.#errorHandlers) handler(waitMs);
      },
    });
  }

  addView<Value, IndexName extends string>(options: ViewOptions<Value, IndexName>): View<Value, IndexName> {
    const previousOf = (object: KubeObject): Value | undefined => store.get(objectKey(object));
    const store: ObjectStore<Value, IndexName> = createObjectStore({
      ...options,
      transform: (object) => options.transform(object, previousOf(object)),
    });
    const handlers: ((change: StoreChange<Value>) => void)[] = [];
    this.#receivers.push({
      store,
      beforeStore: (object) => options.beforeStore?.(object, previousOf(object)),
      notify(change: StoreChange<Value>) {
        for (const handler of handlers) handler(change);
      },
    });
    return Object.assign(store, {
      synced: this.reflector.synced,
      quietMs: () => this.reflector.quietMs(),
      isSynced: () => this.#isSynced,
      onChange: (handler: (change: StoreChange<Value>) => void) => void handlers.push(handler),
      onError: (handler: (retryMs: number) => void) => void this.#errorHandlers.push(handler),
    });
  }
}
