// What the agent knows of one pod of its node: the workload, and the image of each container.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { Priority } from '../base/rate-limiter.ts';
import type { Pod, PodNames } from './pod-reader.ts';
import type { PodIdentity } from './workload-lookup.ts';

/** The largest number of containers that are remembered for one pod, including those that have ended. */
const MAX_CONTAINERS = 128;

/**
 * How far the agent has got with reading a pod from the API server.
 * - `new`: the first read has not ended.
 * - `current`: the workload is known, or the pod does not exist.
 * - `stale`: the exceptions of a policy now name another workload than before, so the pod is read again.
 * - `failed`: the latest read failed, and is retried. Nothing waits for such a pod.
 * - `rebinding`: a stale or failed pod has been read, and its containers are being bound again.
 */
type Phase = 'new' | 'current' | 'stale' | 'failed' | 'rebinding';

const AFTER_READ: Readonly<Record<Phase, Phase>> = {
  new: 'current',
  current: 'current',
  stale: 'rebinding',
  failed: 'rebinding',
  rebinding: 'rebinding',
};

/**
 * The progress of finding the pod's workload, which decides to which proposal the pod's programs are added. A lookup
 * first waits for the rate limit, and then stays in the queue until it succeeds.
 */
type Lookup =
  | { readonly phase: 'waiting'; readonly priority: Priority }
  | { readonly phase: 'queued' }
  | { readonly phase: 'done'; readonly identity: PodIdentity };

interface KnownContainer {
  readonly name: string;
  /** The image as the runtime names it. It may be empty. */
  readonly reported: string;
  /**
   * The image by which exceptions select the container. It is undefined until the runtime's name has been compared with
   * the pod's spec. After that it never changes, even if the spec does.
   */
  image: string | undefined;
}

/** What the agent has found out about a pod from the API server. */
interface PodAnswer {
  readonly workload: PodWorkload;
  /** The images in the pod's spec, by container name. */
  readonly images: ReadonlyMap<string, string>;
}

export function podKey({ namespace, podName, podUid }: PodNames): string {
  return JSON.stringify([namespace, podName, podUid]);
}

export class KnownPod {
  readonly key: string;
  readonly names: PodNames;
  /** The containers of the pod, by container ID. */
  readonly containers = new Map<string, KnownContainer>();
  usedAtMs = performance.now();
  /** The latest request for the pod to the API server. It may still be in progress. */
  request: { readonly sentAtMs: number; readonly pod: Promise<Pod | undefined> } | undefined;
  /**
   * The progress of finding the pod's workload for learning. It is undefined unless a container of the pod is learned.
   */
  lookup: Lookup | undefined;

  /**
   * The current phase. Each change replaces the object, so that asynchronous work can see whether the phase was set
   * again while it waited.
   */
  #state: { readonly phase: Phase } = { phase: 'new' };
  #answer: PodAnswer | undefined;

  constructor({ namespace, podName, podUid }: PodNames) {
    this.names = { namespace, podName, podUid };
    this.key = podKey(this.names);
  }

  get phase(): Phase {
    return this.#state.phase;
  }

  /** The pod's workload. It is undefined until the pod has been read, and also if the pod does not exist. */
  get workload(): PodWorkload | undefined {
    return this.#answer?.workload;
  }

  get needsRead(): boolean {
    if (this.phase !== 'current' && this.phase !== 'rebinding') return true;
    return this.containers.values().some(({ image }) => image === undefined);
  }

  /**
   * Whether the workload or an image is still only a guess from what the runtime shows, because the pod has not been
   * read.
   */
  get isProvisional(): boolean {
    if (this.workload === undefined) return this.needsRead;
    return this.containers.values().some(({ image }) => image === undefined);
  }

  /**
   * Whether the agent may confirm to the controller that the pod's containers have the right exceptions. It may not
   * while the pod must be read again, after a read has failed, or while the containers are being bound again.
   */
  get isConfirmed(): boolean {
    return this.phase === 'new' || this.phase === 'current';
  }

  /** Restores the workload and the containers that the previous agent had stored for this pod. */
  restore(workload: PodWorkload, containers: Iterable<KnownContainer & { readonly id: string }>): void {
    this.#answer = { workload, images: new Map() };
    for (const { id, ...container } of containers) this.containers.set(id, container);
    this.#state = { phase: 'current' };
  }

  addContainer(containerId: string, name: string, reported: string): KnownContainer {
    const container = { name, reported, image: this.#findImage(name, reported) };
    setNewest(this.containers, containerId, container, MAX_CONTAINERS);
    return container;
  }

  markStale(): void {
    this.#state = { phase: this.phase === 'failed' ? 'failed' : 'stale' };
  }

  /**
   * Reads the pod through `ask`, and records its workload and images.
   * @param ask resolves with undefined if the pod does not exist. If it rejects, so does this method.
   */
  async read(ask: () => Promise<PodAnswer | undefined>): Promise<void> {
    const state = this.#state;
    // Remember which containers existed before the request was sent. The pod's image can be changed during the request.
    // A container that appears meanwhile may then run the new image, and must not be given the old one from this
    // answer.
    const asked = new Set(this.containers.values());
    let answer: PodAnswer | undefined;
    try {
      answer = await ask();
    } catch (error) {
      this.#state = { phase: 'failed' };
      throw error;
    }
    this.#answer = answer ?? this.#answer;
    for (const container of this.containers.values()) {
      container.image ??= this.#findImage(container.name, container.reported);
      if (asked.has(container)) container.image ??= answer?.images.get(container.name) ?? container.reported;
    }
    if (this.#state === state) this.#state = { phase: AFTER_READ[state.phase] };
  }

  /**
   * Binds the pod's containers again with what is known now. Call it after each read.
   * @param bind does the binding, and must not reject
   */
  async rebind(bind: (containerIds: readonly string[]) => Promise<void>): Promise<void> {
    const state = this.#state;
    if (this.containers.size > 0) await bind([...this.containers.keys()]);
    if (this.#state === state && state.phase === 'rebinding' && !this.needsRead)
      this.#state = { phase: 'current' };
  }

  /**
   * Returns the image by which exceptions select a container, if that is known without asking the API server.
   * `reported` is the runtime's name of the image. It is returned if the pod's cached spec names the same repository.
   */
  #findImage(name: string, reported: string): string | undefined {
    if (reported === '') return undefined;
    const written = this.#answer?.images.get(name);
    if (written === reported) return reported;
    if (written !== undefined && repositoryOf(written) === repositoryOf(reported)) return reported;
    // If the container has restarted from the same image, reuse the name that was found for its predecessor. That works
    // even while the API server is unavailable.
    const earlier = [...this.containers.values()].findLast(
      (each) => each.name === name && each.reported === reported && each.image !== undefined,
    );
    return earlier?.image;
  }
}
