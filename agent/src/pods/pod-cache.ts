// The pods of this node, as the API server describes them. One cache and one retry queue serve two kinds of work:
//
// - A read finds the workload and the images by which exceptions select containers. Every pod is read, at once.
// - A lookup finds the verified workload whose proposal a pod may add to. The learner asks for it, and it is rate
//   limited. It uses the pod of a recent read. Its failure has no effect on enforcement.

import { EventEmitter, setMaxListeners } from 'node:events';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { WorkloadType } from '@runtime-enforcer/api/resources/workload-type';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import { createRateLimiter, type Priority } from '../base/rate-limiter.ts';
import { KnownPod, podKey } from './known-pod.ts';
import { type Pod, type PodNames, PodReader, type RequestLimits } from './pod-reader.ts';
import { lookUpWorkload, type PodIdentity } from './workload-lookup.ts';

/** A node runs a few hundred pods. */
const MAX_PODS = 4_096;
const QUEUE = { concurrency: 8, slowMs: 500, backOff: { baseMs: 500, maxMs: 30_000, jitter: 1 } };
/** A starting agent looks up all pods of its node at once. */
const LOOKUP_RATE = { perSecond: 5, burst: 50 };
/** No container waits for a lookup, so it can wait for a busy API server. */
const LOOKUP_TIMEOUT_MS = 10_000;
/** A pod can lose or gain its owner, so a lookup requests an older pod again. */
const FRESH_MS = 60_000;

/** The prefixes of the queue's keys. The rest is the {@link podKey}. */
const READ = 'read ';
const LOOK_UP = 'look up ';

/** Failed work is retried, unless the pod is deleted from the cache. Listeners must not throw. */
interface PodEvents {
  read: [pod: KnownPod];
  readFailed: [pod: KnownPod, error: unknown];
  lookedUp: [pod: KnownPod];
  lookupFailed: [error: unknown];
}

export class PodCache extends EventEmitter<PodEvents> {
  readonly reader: PodReader;

  readonly #customWorkloads: readonly WorkloadType[];
  /** By {@link podKey}, from the least recently used. */
  readonly #pods = new Map<string, KnownPod>();
  /** It runs from the start. */
  readonly #queue: WorkQueue;
  readonly #limiter = createRateLimiter(LOOKUP_RATE);
  readonly #stopping = new AbortController();

  /** @param customWorkloads the kinds of owners that may have proposals, besides those of Kubernetes */
  constructor(client: Pick<ApiClient, 'request'>, customWorkloads: readonly WorkloadType[] = []) {
    super();
    this.reader = new PodReader(client);
    this.#customWorkloads = customWorkloads;
    // Each waiting lookup listens to the signal.
    setMaxListeners(0, this.#stopping.signal);
    this.#queue = createWorkQueue({
      ...QUEUE,
      maxFailures: Number.POSITIVE_INFINITY,
      process: (work, signal) => this.#process(work, signal),
      onFailure: (work, error) => {
        const pod = this.#podOf(work);
        if (work.startsWith(LOOK_UP)) this.emit('lookupFailed', error);
        else if (pod !== undefined) this.emit('readFailed', pod, error);
      },
    });
    this.#queue.start();
  }

  /** The results of finished work stay available. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#queue.stop();
  }

  /** Finds or creates the entry of a pod. Sends no request. */
  use(names: PodNames): KnownPod {
    const pod = this.#pods.get(podKey(names)) ?? new KnownPod(names);
    pod.usedAtMs = performance.now();
    setNewest(this.#pods, pod.key, pod, MAX_PODS);
    return pod;
  }

  all(): MapIterator<KnownPod> {
    return this.#pods.values();
  }

  delete(pod: KnownPod): void {
    this.#pods.delete(pod.key);
  }

  /** Reads the pod in the background, if it still needs that after the read in progress. */
  read(pod: KnownPod): void {
    if (pod.needsRead) this.#queue.add(READ + pod.key);
  }

  /** Starts a queued read now. Resolves when it has ended, with or without success. */
  async flush(pod: KnownPod): Promise<void> {
    await this.#queue.flush(READ + pod.key);
  }

  /** The pod, or undefined if it does not exist. `any` takes the answer of an earlier read. Rejects if the request fails. */
  async get(names: PodNames, age: 'any' | 'new', limits: RequestLimits): Promise<Pod | undefined> {
    const known = this.use(names);
    if (age === 'new') return await this.#request(known, limits);
    this.read(known);
    await this.flush(known);
    const earlier = await known.request?.pod.catch(() => undefined);
    return earlier ?? (await this.#request(known, limits));
  }

  /** Undefined until the lookup has ended. `urgent` is for a pod that may be deleted soon. */
  lookUp(names: PodNames, priority: Priority): PodIdentity | undefined {
    const pod = this.use(names);
    const { lookup } = pod;
    if (lookup?.phase === 'done') return lookup.identity;
    const isRaised = lookup?.phase === 'waiting' && lookup.priority === 'normal' && priority === 'urgent';
    if (lookup === undefined || isRaised) this.#queueLookup(pod, priority);
    return undefined;
  }

  /** Forgets the lookups of all other pods, by {@link podKey}. */
  retainLookups(keys: ReadonlySet<string>): void {
    for (const pod of this.#pods.values()) if (!keys.has(pod.key)) pod.lookup = undefined;
  }

  /** A lookup waits for the rate limit outside of the queue, where it would hold up reads. */
  #queueLookup(pod: KnownPod, priority: Priority): void {
    pod.lookup = { phase: 'waiting', priority };
    const enqueue = (): void => {
      if (pod.lookup?.phase !== 'waiting') return;
      pod.lookup = { phase: 'queued' };
      this.#queue.add(LOOK_UP + pod.key);
      if (priority === 'urgent') void this.#queue.flush(LOOK_UP + pod.key);
    };
    // The wait rejects only when the cache stops.
    this.#limiter.wait(this.#stopping.signal, priority).then(enqueue, () => undefined);
  }

  #podOf(work: string): KnownPod | undefined {
    return this.#pods.get(work.slice(work.startsWith(READ) ? READ.length : LOOK_UP.length));
  }

  async #process(work: string, signal: AbortSignal): Promise<undefined> {
    const pod = this.#podOf(work);
    if (pod === undefined) return;
    if (work.startsWith(READ)) await this.#read(pod, { signal });
    else await this.#lookUp(pod, { signal, timeoutMs: LOOKUP_TIMEOUT_MS });
  }

  async #read(known: KnownPod, limits: RequestLimits): Promise<void> {
    if (!known.needsRead) return;
    await known.read(async () => {
      const pod = await this.#request(known, limits);
      return pod && { workload: await this.reader.readWorkload(pod, limits), images: pod.images };
    });
    this.emit('read', known);
  }

  async #lookUp(known: KnownPod, limits: RequestLimits): Promise<void> {
    const { lookup, request, names } = known;
    if (lookup?.phase !== 'queued') return;
    const isFresh = request !== undefined && performance.now() - request.sentAtMs < FRESH_MS;
    const identity = await lookUpWorkload({
      names,
      recentPod: isFresh ? await request.pod.catch(() => undefined) : undefined,
      readPod: () => this.#request(known, limits),
      readOwner: (wanted) => this.reader.readOwner(names.namespace, wanted, limits),
      customWorkloads: this.#customWorkloads,
    });
    if (known.lookup !== lookup) return;
    known.lookup = { phase: 'done', identity };
    this.emit('lookedUp', known);
  }

  #request(known: KnownPod, limits: RequestLimits): Promise<Pod | undefined> {
    known.request = { sentAtMs: performance.now(), pod: this.reader.readPod(known.names, limits) };
    return known.request.pod;
  }
}
