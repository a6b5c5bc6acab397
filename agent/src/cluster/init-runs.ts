// Records when the init containers of the node's pods ran, which `initFiles: Allow` needs. It does so for every pod,
// because a policy can be created after the pod. The times are stored in the directory of `--journal-dir` if that is
// set, so that they survive a reboot.

import { uptime } from 'node:os';
import type { InitTimes } from '@runtime-enforcer/api/policy/init-runs';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { IdentifiedContainer } from '../base/bound-container.ts';
import { endsWithin } from '../base/event-loop.ts';
import { readPastStartTime, readStartTime } from '../containers/first-process.ts';
import { type InitRunSource, toPodNames } from '../node/identity-source.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { InitHistory } from '../pods/init-history.ts';
import type { PodCache } from '../pods/pod-cache.ts';
import type { PodNames } from '../pods/pod-reader.ts';
import { readInitRunFile, writeInitRunFile } from './init-run-file.ts';

const STORE_DELAY_MS = 500;
/**
 * The kubelet adds a container's start to the pod's status only after some time, so the agent reads the pod repeatedly
 * until the start appears. These are the pauses between the reads.
 */
const READ_PAUSES_MS = [100, 200, 400, 800, 1_500, 3_000, 6_000, 15_000, 30_000, 60_000, 120_000, 300_000];
const READS = { concurrency: 8, slowMs: 500, backOff: { baseMs: 500, maxMs: 30_000, jitter: 1 } };
/**
 * How long the agent remembers the init container times of a pod that has no container at present, unless there are
 * more than {@link MAX_UNUSED_PODS} such pods. The time is long because after a reboot, a pod's containers may start
 * only when its volumes and its network are ready.
 */
const UNUSED_MS = 3_600_000;
const MAX_UNUSED_PODS = 512;

interface FollowedPod {
  readonly history: InitHistory;
  /**
   * The identifiers that are needed to read the pod from the API server, such as its namespace and name. The field is
   * undefined until the runtime has reported the pod.
   */
  names?: PodNames;
  /** How often the pod has been read since its latest container appeared. */
  reads: number;
  /**
   * Whether the latest read of the pod from the API server has failed and is being retried. While this is set, the
   * pod's containers start without waiting for the read.
   */
  isFailing?: boolean;
  /**
   * The promise on which starting containers wait while their pod is read from the API server. It resolves when no
   * further read is needed, or when a read has failed.
   */
  answered?: PromiseWithResolvers<void> | undefined;
  unusedSinceMs?: number | undefined;
}

interface InitRunsParts {
  readonly pods: Pick<PodCache, 'get' | 'on'>;
  readonly directory: string;
  readonly containers: () => Iterable<Pick<IdentifiedContainer, 'podUid' | 'containerId'>>;
  /**
   * Called when the init container times of these containers may have changed, to bind them again. It must not reject.
   */
  readonly onChange: (containerIds: readonly string[]) => Promise<void>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
}

export class InitRuns implements InitRunSource {
  readonly #parts: InitRunsParts;
  /** The known pods by UID, with the oldest first. */
  readonly #pods = new Map<string, FollowedPod>();
  readonly #reads: WorkQueue;
  readonly #stores: WorkQueue;
  #isStoreDue = false;

  constructor(parts: InitRunsParts) {
    this.#parts = parts;
    this.#reads = createWorkQueue({
      ...READS,
      maxFailures: Number.POSITIVE_INFINITY,
      process: (podUid, signal) => this.#read(podUid, signal),
      onFailure: (podUid, err) => this.#onReadFailure(podUid, err),
    });
    // The pod cache has just read this pod from the API server, so the agent will soon tell the controller that the
    // pod's policies are enforced. Those policies may need the times of the pod's init containers. If reading the times
    // has failed earlier, retry now instead of after the backoff.
    parts.pods.on('read', ({ names }) => {
      if (this.#pods.get(names.podUid)?.isFailing === true) this.#reads.add(names.podUid);
    });
    this.#stores = createWorkQueue({
      process: () => this.#store(),
      backOff: READS.backOff,
      onFailure: (_key, err) => this.#fail(err, 'failed to store the runs of init containers; will retry'),
    });
  }

  /** Restores the times that the previous agent stored. Call it before any container is bound. Never rejects. */
  async start(): Promise<void> {
    try {
      for (const { podUid, layout, runs } of await readInitRunFile(this.#parts.directory))
        this.#pods.set(podUid, { history: new InitHistory(layout, runs), reads: 0 });
    } catch (err) {
      this.#fail(err, 'invalid file of the runs of init containers; only the latest runs are read again');
    }
    this.#reads.start();
    this.#stores.start();
  }

  async stop(): Promise<void> {
    await Promise.all([this.#reads.stop(), this.#stores.stop()]);
    for (const pod of this.#pods.values()) endWait(pod);
    if (this.#isStoreDue)
      await this.#store().catch((err: unknown) =>
        this.#fail(err, 'failed to store the runs of init containers'),
      );
  }

  onSandbox(sandbox: NriPodSandbox): void {
    this.#forgetUnused();
    this.#use(toPodNames(sandbox)).history.watch(sandbox.id);
  }

  onCreated(sandbox: NriPodSandbox, { name }: NriContainer): void {
    const pod = this.#use(toPodNames(sandbox));
    pod.history.addCreation(name, sandbox.id);
    pod.reads = 0;
    this.#readIfNeeded(sandbox.uid, pod);
  }

  onStarted(sandbox: NriPodSandbox, container: NriContainer): void {
    this.#addStart(sandbox, container, readStartTime);
  }

  #addStart(sandbox: NriPodSandbox, { name, pid }: NriContainer, readTime: (pid: number) => number): void {
    const pod = this.#use(toPodNames(sandbox));
    const hasChanged = pod.history.addStart(name, sandbox.id, () => readTime(pid));
    if (hasChanged && pod.history.layout !== undefined) void this.#publish(sandbox.uid, pod);
    pod.reads = 0;
  }

  onConnected(sandboxes: readonly NriPodSandbox[], containers: readonly NriContainer[]): void {
    for (const { history } of this.#pods.values()) history.stopWatching();
    const byId = new Map(sandboxes.map((sandbox) => [sandbox.id, sandbox]));
    for (const container of containers) {
      const sandbox = byId.get(container.podSandboxId);
      if (sandbox !== undefined && container.state !== 'stopped' && container.pid !== 0)
        this.#addStart(sandbox, container, readPastStartTime);
    }
  }

  /**
   * Returns when the init containers of this container's pod ran, as far as the agent knows. If some times are missing,
   * it starts reading the pod from the API server in the background.
   */
  timesOf(container: IdentifiedContainer): InitTimes | undefined {
    const pod = this.#use(container);
    // Add the container to the pod's history if it is missing there, which happens if the runtime sent no event for it.
    if (pod.history.addContainer(container.containerName)) pod.reads = 0;
    this.#readIfNeeded(container.podUid, pod);
    return pod.history.times;
  }

  async awaitPods(pods: readonly Pick<PodNames, 'podUid'>[], limitMs: number): Promise<void> {
    const waits = pods.flatMap(({ podUid }) => {
      const pod = this.#pods.get(podUid);
      if (pod !== undefined) this.#readIfNeeded(podUid, pod);
      if (pod?.answered === undefined) return [];
      void this.#reads.flush(podUid);
      return pod.answered.promise;
    });
    if (waits.length > 0) await endsWithin(limitMs, Promise.all(waits));
  }

  #use({ namespace, podName, podUid }: PodNames): FollowedPod {
    const pod = this.#pods.getOrInsertComputed(podUid, () => ({ history: new InitHistory(), reads: 0 }));
    pod.names ??= { namespace, podName, podUid };
    pod.unusedSinceMs = undefined;
    return pod;
  }

  #readIfNeeded(podUid: string, pod: FollowedPod): void {
    if (pod.reads > 0 || !pod.history.needsRead || pod.isFailing === true) return;
    pod.answered ??= Promise.withResolvers();
    if (!this.#reads.has(podUid)) this.#reads.add(podUid);
  }

  /**
   * Reads a pod's init containers and their times from the API server. Returns the pause before the next read, if one
   * is needed.
   */
  async #read(podUid: string, signal: AbortSignal): Promise<number | undefined> {
    const pod = this.#pods.get(podUid);
    if (pod?.names === undefined) return undefined;
    const { history, names } = pod;
    // The first read of a pod only has to find its init containers and their volumes (`layout`). Those never change, so
    // a cached copy of `any` age will do. Later reads look for times in the status, and need a `new` copy.
    const age = history.layout === undefined ? 'any' : 'new';
    const found = history.needsRead ? await this.#parts.pods.get(names, age, { signal }) : undefined;
    const pauseMs = READ_PAUSES_MS[pod.reads++];
    pod.isFailing = false;
    if (found !== undefined) {
      history.addPod(found, Date.now() - uptime() * 1_000);
      await this.#publish(podUid, pod);
    }
    if (found !== undefined && history.needsRead && pauseMs !== undefined) return pauseMs;
    endWait(pod);
    return undefined;
  }

  #onReadFailure(podUid: string, err: unknown): void {
    const pod = this.#pods.get(podUid);
    if (pod === undefined) return;
    if (pod.isFailing !== true)
      this.#fail(err, "failed to read when a pod's init containers ran; will retry", pod.names);
    pod.isFailing = true;
    endWait(pod);
  }

  /**
   * Handles a change in the times at which a pod's init containers ran: it saves the times to disk soon, and binds the
   * pod's containers again. If the init containers fill no volume, it only marks the times as unsaved.
   */
  async #publish(podUid: string, { history }: FollowedPod): Promise<void> {
    this.#isStoreDue = true;
    if (history.times === undefined) return;
    this.#stores.addAfter('', STORE_DELAY_MS);
    const own = [...this.#parts.containers()].filter((container) => container.podUid === podUid);
    await this.#parts.onChange(own.map(({ containerId }) => containerId));
  }

  #forgetUnused(): void {
    const nowMs = performance.now();
    const used = new Set(Array.from(this.#parts.containers(), ({ podUid }) => podUid));
    const unused: { podUid: string; sinceMs: number; isReported: boolean }[] = [];
    for (const [podUid, pod] of this.#pods) {
      pod.unusedSinceMs = used.has(podUid) ? undefined : (pod.unusedSinceMs ?? nowMs);
      if (pod.unusedSinceMs !== undefined)
        unused.push({ podUid, sinceMs: pod.unusedSinceMs, isReported: pod.names !== undefined });
    }
    // Sort the pods without containers so that the loop below forgets the last ones. Recently used pods come first. On
    // a tie, a pod that the runtime has reported comes first: it may be running, and only look unused because a new
    // agent has not bound its containers yet.
    unused.sort(
      (one, other) => other.sinceMs - one.sinceMs || Number(other.isReported) - Number(one.isReported),
    );
    for (const [index, { podUid, sinceMs }] of unused.entries())
      if (index >= MAX_UNUSED_PODS || nowMs - sinceMs > UNUSED_MS) this.#pods.delete(podUid);
  }

  async #store(): Promise<undefined> {
    const stored = [];
    for (const [podUid, { history }] of this.#pods)
      if (history.layout !== undefined) stored.push({ podUid, layout: history.layout, runs: history.runs });
    this.#isStoreDue = false;
    try {
      await writeInitRunFile(this.#parts.directory, stored);
    } catch (error) {
      this.#isStoreDue = true;
      throw error;
    }
  }

  #fail(err: unknown, message: string, names?: PodNames): void {
    this.#parts.failures('init_runs');
    this.#parts.log.warn({ err, ...names }, message);
  }
}

function endWait(pod: FollowedPod): void {
  pod.answered?.resolve();
  pod.answered = undefined;
}
