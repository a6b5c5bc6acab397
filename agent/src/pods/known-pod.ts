// What the agent knows of one pod of its node: the workload, and the image of each container.

import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import { repositoryOf } from '@runtime-enforcer/api/schema/image-reference';
import type { Priority } from '../base/rate-limiter.ts';
import type { Pod, PodNames } from './pod-reader.ts';
import type { PodIdentity } from './workload-lookup.ts';

/** The containers of one pod, including those that have ended. */
const MAX_CONTAINERS = 128;

/**
 * - `new`: the first read has not ended.
 * - `current`: the workload is known, or the pod does not exist.
 * - `stale`: an exception names another workload than before, and the pod is read again.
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

/** The learner's lookup of the verified workload. It waits for the rate limit, and is then queued until it succeeds. */
type Lookup =
  | { readonly phase: 'waiting'; readonly priority: Priority }
  | { readonly phase: 'queued' }
  | { readonly phase: 'done'; readonly identity: PodIdentity };

interface KnownContainer {
  readonly name: string;
  /** As the runtime names it; may be empty. */
  readonly reported: string;
  /** Undefined until it has been compared with the spec. It never changes afterwards, although the spec can. */
  image: string | undefined;
}

/** The result of a read. */
interface PodAnswer {
  readonly workload: PodWorkload;
  /** By container name. */
  readonly images: ReadonlyMap<string, string>;
}

export function podKey({ namespace, podName, podUid }: PodNames): string {
  return JSON.stringify([namespace, podName, podUid]);
}

export class KnownPod {
  readonly key: string;
  readonly names: PodNames;
  /** By container id. */
  readonly containers = new Map<string, KnownContainer>();
  usedAtMs = performance.now();
  /** The latest request for the pod, which may be in progress. */
  request: { readonly sentAtMs: number; readonly pod: Promise<Pod | undefined> } | undefined;
  /** Undefined unless the learner has a container of the pod. */
  lookup: Lookup | undefined;

  /** Each transition replaces the object, so work that began before a transition can detect it. */
  #state: { readonly phase: Phase } = { phase: 'new' };
  #answer: PodAnswer | undefined;

  constructor({ namespace, podName, podUid }: PodNames) {
    this.names = { namespace, podName, podUid };
    this.key = podKey(this.names);
  }

  get phase(): Phase {
    return this.#state.phase;
  }

  /** Undefined until the pod has been read, and if it does not exist. */
  get workload(): PodWorkload | undefined {
    return this.#answer?.workload;
  }

  get needsRead(): boolean {
    if (this.phase !== 'current' && this.phase !== 'rebinding') return true;
    return this.containers.values().some(({ image }) => image === undefined);
  }

  /** Whether the workload or an image is only what the runtime shows, until a read ends. */
  get isProvisional(): boolean {
    if (this.workload === undefined) return this.needsRead;
    return this.containers.values().some(({ image }) => image === undefined);
  }

  /** False while a container may lack an exception, or have one that is not meant for it. */
  get isConfirmed(): boolean {
    return this.phase === 'new' || this.phase === 'current';
  }

  /** Takes over what the previous agent knew. */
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

  /** @param ask resolves with undefined if the pod does not exist. Its rejection is passed on. */
  async read(ask: () => Promise<PodAnswer | undefined>): Promise<void> {
    const state = this.#state;
    // The answer may predate the spec of a container that appears during the request.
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

  /** Call after each read. @param bind binds the containers to what is known now, and must not reject */
  async rebind(bind: (containerIds: readonly string[]) => Promise<void>): Promise<void> {
    const state = this.#state;
    if (this.containers.size > 0) await bind([...this.containers.keys()]);
    if (this.#state === state && state.phase === 'rebinding' && !this.needsRead)
      this.#state = { phase: 'current' };
  }

  /** The image of a container, if that needs no request. The runtime's text is kept where it names the same repository. */
  #findImage(name: string, reported: string): string | undefined {
    if (reported === '') return undefined;
    const written = this.#answer?.images.get(name);
    if (written === reported) return reported;
    if (written !== undefined && repositoryOf(written) === repositoryOf(reported)) return reported;
    // A container that restarts from the same image keeps its name, also while the API server is unavailable.
    const earlier = [...this.containers.values()].findLast(
      (each) => each.name === name && each.reported === reported && each.image !== undefined,
    );
    return earlier?.image;
  }
}
