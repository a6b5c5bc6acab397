// Binds containers that start without an NRI event: restored checkpoints, and all while the agent is disconnected. The
// watch is notified of the log link that the kubelet creates right after each start. It also removes ended containers and
// repairs the BPF maps.

import { createDirectoryWatch, type DirectoryWatch } from '@runtime-enforcer/certs/directory-watch';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { BoundContainer } from '../base/bound-container.ts';
import type { CgroupTree } from '../containers/cgroup-tree.ts';
import type { ContainerBinder, ReconcileReport } from '../containers/container-binder.ts';
import {
  findContainerNames,
  findFirstProcess,
  hasRoot,
  linkedContainerId,
  listContainerLinks,
  listPodCgroups,
  type ContainerNames,
  type PodCgroup,
} from '../containers/kubelet-discovery.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import { forEachPaced } from '../base/pacer.ts';

/** Polling interval while the log links cannot be watched, and the longest time from a notification to the scan. */
const POLL_MS = 500;
/** A working runtime has synchronized by then. */
const FIRST_POLL_MS = 1_000;
/** How often the known containers, their cgroups and the kernel's maps are compared. */
const COMPARE_MS = { connected: 30_000, notConnected: 5_000 };
/** From a failure to bind a container to the first retry. Later ones are part of each comparison. */
const RETRY_MS = 1_000;
/** Backoff after a failure to get a pod. */
const READ_AGAIN_MS = { first: 1_000, max: 30_000 };
/** Backoff between NRI registrations caused by unidentified containers. */
const REGISTER_AGAIN_MS = { first: 300_000, max: 86_400_000 };
const PARALLEL = 8;
/** Size of the caches of pods and containers from NRI. */
const CACHE_SIZE = 4_096;

/** A container that a scan has identified. */
interface FoundContainer {
  readonly pod: NriPodSandbox;
  readonly container: NriContainer;
}

export interface PodFacts {
  readonly labels: ReadonlyMap<string, string>;
  /** By container name. */
  readonly images: ReadonlyMap<string, string>;
}

/** Resolves with undefined if the pod does not exist. Rejects if the request fails. */
export type ReadPod = (names: ContainerNames, signal: AbortSignal) => Promise<PodFacts | undefined>;

/** Provides the pods that NRI has not reported to this agent. */
export interface PodSource {
  readonly readPod?: ReadPod;
  /** Receives all pods of the node while the agent is connected. Must not reject. */
  readonly storePods?: (pods: readonly NriPodSandbox[]) => Promise<void>;
}

interface ContainerWatchParts {
  readonly tree: Pick<CgroupTree, 'root'>;
  readonly logDirectory: string;
  /** A path to the root directory of the node. */
  readonly hostRoot: string;
  readonly binder: Pick<ContainerBinder, 'container' | 'containers' | 'hasEnded' | 'bindRunning' | 'verify'>;
  /** Awaited before these containers are bound. Must not reject. */
  readonly prepare?: (pods: readonly NriPodSandbox[], containers: readonly NriContainer[]) => Promise<void>;
  readonly podSource: PodSource;
  readonly isConnected: () => boolean;
  /** Registers with the runtime again, which then sends all containers. */
  readonly register: () => Promise<void>;
  readonly onReport: (report: ReconcileReport) => void;
  /** Called after each scan while disconnected. `isComplete`: all containers of the node are identified. */
  readonly onScanned: (isComplete: boolean) => Promise<void>;
  readonly remove: (containerId: string) => Promise<void>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  readonly timings?: { readonly pollMs: number; readonly firstPollMs: number; readonly compareMs: number };
}

/** The time of the next attempt, with a delay that doubles. */
class Retry {
  atMs: number | undefined;
  readonly #limits: { readonly first: number; readonly max: number };
  #delayMs: number;

  constructor(limits: { readonly first: number; readonly max: number }) {
    this.#limits = limits;
    this.#delayMs = limits.first;
  }

  postpone(): void {
    this.atMs = performance.now() + this.#delayMs;
    this.#delayMs = Math.min(2 * this.#delayMs, this.#limits.max);
  }

  resetDelay(): void {
    this.#delayMs = this.#limits.first;
  }
}

export class ContainerWatch {
  readonly #parts: ContainerWatchParts;
  readonly #pollMs: number;
  readonly #linkWatch: DirectoryWatch;
  readonly #task: PeriodicTask;
  readonly #stopping = new AbortController();

  /** The pods from NRI, by uid. */
  readonly #pods = new Map<string, NriPodSandbox>();
  /** The containers that NRI has reported as created, by id. */
  readonly #created = new Map<string, ContainerNames & Pick<NriContainer, 'image' | 'credentials'>>();
  #hasNewPods = false;

  /** The log links of the previous poll. */
  #links: ReadonlySet<string> = new Set();
  /** The containers that the previous comparison could not identify. */
  #unidentifiedBefore: ReadonlySet<string> = new Set();
  /** Containers that failed to bind. They are retried at the next comparison. */
  readonly #failed = new Set<string>();

  #compareAtMs = 0;
  readonly #podRead = new Retry(READ_AGAIN_MS);
  readonly #registration = new Retry(REGISTER_AGAIN_MS);
  #wasConnected = false;
  #hasScanned = false;
  #isFailing = false;

  constructor(parts: ContainerWatchParts) {
    this.#parts = parts;
    this.#pollMs = parts.timings?.pollMs ?? POLL_MS;
    this.#linkWatch = createDirectoryWatch(parts.logDirectory, (link = '') => {
      if (this.#isUnknown(link)) this.#scanSoon();
    });
    this.#task = createPeriodicTask({
      intervalMs: this.#pollMs,
      run: () => this.#run(),
      onFailure: (error) => this.#onFailure(error),
    });
  }

  start(): void {
    this.#task.schedule(this.#parts.timings?.firstPollMs ?? FIRST_POLL_MS);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#linkWatch.close();
    await this.#task.stop();
  }

  /** Call when `isConnected` has changed. */
  connectionChanged(): void {
    this.#scanSoon();
  }

  /** Advances the next comparison, which retries the containers that could not be bound. */
  compareSoon(): void {
    this.#compareAtMs = Math.min(this.#compareAtMs, performance.now() + RETRY_MS);
    this.#scanSoon();
  }

  /** Caches pods from NRI, and a container created in the first of them. */
  remember(pods: readonly NriPodSandbox[], created?: NriContainer): void {
    this.#hasNewPods ||= pods.some(({ uid }) => !this.#pods.has(uid));
    if (this.#hasNewPods && this.#parts.podSource.storePods !== undefined) this.#scanSoon();
    // Annotations can be large and are not needed.
    for (const pod of pods) setNewest(this.#pods, pod.uid, { ...pod, annotations: new Map() }, CACHE_SIZE);
    const [pod] = pods;
    if (created === undefined || pod === undefined) return;
    const { namespace, name: podName, uid: podUid } = pod;
    const { id, name: containerName, image, credentials } = created;
    setNewest(
      this.#created,
      id,
      { namespace, podName, podUid, containerName, image, credentials },
      CACHE_SIZE,
    );
  }

  #isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  #scanSoon(): void {
    if (this.#hasScanned) this.#task.schedule();
  }

  /** Returns the time until the next poll. */
  async #run(): Promise<number> {
    this.#hasScanned = true;
    const isWatched = await this.#linkWatch.follow();
    await this.#poll();
    this.#isFailing = false;
    if (!isWatched) return this.#pollMs;
    const nextMs = Math.min(this.#compareAtMs, this.#podRead.atMs ?? Infinity);
    return Math.max(this.#pollMs, nextMs - performance.now() + 1);
  }

  #onFailure(err: unknown): void {
    this.#parts.failures('container_watch');
    this.#links = new Set();
    if (!this.#isFailing) this.#parts.log.error({ err }, "failed to scan the node's containers; will retry");
    this.#isFailing = true;
  }

  async #poll(): Promise<void> {
    const { podSource, timings } = this.#parts;
    const isConnected = this.#parts.isConnected();
    const hasLostConnection = this.#wasConnected && !isConnected;
    this.#wasConnected = isConnected;
    if (hasLostConnection) this.#compareAtMs = 0;

    const hasNewLinks = await this.#hasNewLinks();
    const nowMs = performance.now();
    const isComparisonDue = nowMs >= this.#compareAtMs;
    if (isConnected && (this.#hasNewPods || isComparisonDue)) {
      this.#hasNewPods = false;
      await podSource.storePods?.([...this.#pods.values()]);
    }
    if (isComparisonDue) {
      const intervalMs = isConnected ? COMPARE_MS.connected : COMPARE_MS.notConnected;
      this.#compareAtMs = nowMs + (timings?.compareMs ?? intervalMs);
      this.#failed.clear();
    }
    const isPodReadDue = nowMs >= (this.#podRead.atMs ?? Infinity);
    if (hasNewLinks || isComparisonDue || isPodReadDue) await this.#scan({ isConnected, isComparisonDue });
  }

  /** Binds the unknown containers of the cgroup tree. A comparison also checks the known ones. */
  async #scan({
    isConnected,
    isComparisonDue,
  }: {
    isConnected: boolean;
    isComparisonDue: boolean;
  }): Promise<void> {
    // A pod that NRI reports during the listing must not count as ended.
    const knownPods = [...this.#pods.keys()];
    const cgroups = await listPodCgroups(this.#parts.tree);
    if (isComparisonDue) this.#forgetEndedPods(knownPods, new Set(cgroups.map(({ podUid }) => podUid)));
    const { unnamed, hasReadFailed } = await this.#bind(cgroups.filter((each) => this.#needsBinding(each)));
    if (hasReadFailed) {
      this.#podRead.postpone();
    } else {
      this.#podRead.atMs = undefined;
      this.#podRead.resetDelay();
    }
    if (isComparisonDue) await this.#compareKnown();

    const unidentified = this.#withoutSandboxes(unnamed);
    if (!isConnected) await this.#parts.onScanned(!hasReadFailed && unidentified.length === 0);
    else if (isComparisonDue) await this.#registerIfNeeded(unidentified);
  }

  #isUnknown(link: string): boolean {
    return this.#parts.binder.container(linkedContainerId(link) ?? '') === undefined;
  }

  /** Whether the kubelet has started an unknown container since the previous poll. */
  async #hasNewLinks(): Promise<boolean> {
    const present = await listContainerLinks(this.#parts.logDirectory);
    const added = present.filter((link) => !this.#links.has(link));
    this.#links = new Set(present);
    return added.some((link) => this.#isUnknown(link));
  }

  /** Also true for a known container whose cgroup could not be found from the runtime's description. */
  #needsBinding({ containerId }: PodCgroup): boolean {
    const known = this.#parts.binder.container(containerId);
    const isUnlocated =
      known === undefined || (known.isPending === true && known.slot === 0 && known.cgroupPath === '');
    return isUnlocated && !this.#failed.has(containerId);
  }

  #forgetEndedPods(known: readonly string[], present: ReadonlySet<string>): void {
    for (const uid of known) if (!present.has(uid)) this.#pods.delete(uid);
    for (const [containerId, { podUid }] of this.#created) {
      const isBound = this.#parts.binder.container(containerId) !== undefined;
      if (isBound || !this.#pods.has(podUid)) this.#created.delete(containerId);
    }
  }

  async #compareKnown(): Promise<void> {
    const { binder, onReport } = this.#parts;
    await forEachPaced(Array.from(binder.containers()), (container) => this.#removeIfEnded(container));
    const report = await binder.verify();
    const { boundLate, repaired, waiting, notEnforceable, failed, strays } = report;
    if (strays > 0 || [boundLate, repaired, waiting, notEnforceable, failed].flat().length > 0)
      onReport(report);
  }

  async #removeIfEnded({ containerId, cgroupPath, state }: BoundContainer): Promise<void> {
    const { binder, remove, failures, log } = this.#parts;
    if (this.#isStopped()) return;
    // The cgroup of an ignored container is never resolved.
    if (cgroupPath === '' && state !== 'refused' && state !== 'notEnforceable') return;
    try {
      if (await binder.hasEnded(containerId)) await remove(containerId);
    } catch (error) {
      failures('container_watch');
      log.debug({ err: error, containerId }, 'failed to check whether the container has ended');
    }
  }

  /** Returns the cgroups that could not be identified, and whether a pod request failed. */
  async #bind(
    cgroups: readonly PodCgroup[],
  ): Promise<{ readonly unnamed: readonly PodCgroup[]; readonly hasReadFailed: boolean }> {
    const found: FoundContainer[] = [];
    const unnamed: PodCgroup[] = [];
    let problem: unknown;
    await mapInParallel(cgroups, PARALLEL, async (cgroup) => {
      if (this.#isStopped()) return;
      try {
        const result = await this.#identify(cgroup);
        if (result === 'unnamed') unnamed.push(cgroup);
        else if (result !== 'notRunning') found.push(result);
      } catch (error) {
        problem = error;
      }
    });
    if (found.length > 0) {
      const pods = found.map(({ pod }) => pod);
      const containers = found.map(({ container }) => container);
      await this.#parts.prepare?.(pods, containers);
      const report = await this.#parts.binder.bindRunning(pods, containers);
      for (const { containerId } of report.failed) this.#failed.add(containerId);
      this.#parts.onReport(report);
    }
    if (problem !== undefined && !this.#isStopped())
      this.#parts.log.warn({ err: problem }, 'failed to get a pod to bind its containers; will retry');
    return { unnamed, hasReadFailed: problem !== undefined };
  }

  /** Rejects if the request for the pod fails. */
  async #identify(cgroup: PodCgroup): Promise<FoundContainer | 'unnamed' | 'notRunning'> {
    const linked = await findContainerNames(this.#parts.logDirectory, this.#links, cgroup.containerId);
    const names = linked ?? this.#createdNames(cgroup.containerId);
    const known = names && (await this.#podOf(names, cgroup.containerId));
    if (names === undefined || known === undefined) return 'unnamed';
    const process = await findFirstProcess(`${this.#parts.tree.root}${cgroup.path}`);
    if (process === undefined) return 'notRunning';
    // A slot keeps the root that its container had when it was bound, and a slow runtime may not have changed it yet.
    if (linked === undefined && (await hasRoot(process.pid, this.#parts.hostRoot))) return 'notRunning';
    const { pod, image } = known;
    const created = this.#created.get(cgroup.containerId);
    const container: NriContainer = {
      id: cgroup.containerId,
      podSandboxId: pod.id,
      name: names.containerName,
      state: 'running',
      labels: new Map(),
      annotations: new Map(),
      args: [],
      cgroupsPath: cgroup.path,
      pid: process.pid,
      image,
      credentials: created === undefined ? 'unknown' : created.credentials,
    };
    return { pod, container };
  }

  /** The names from CreateContainer, but only once no StartContainer event is expected any more. */
  #createdNames(containerId: string): ContainerNames | undefined {
    const mayGetEvent = this.#parts.isConnected() && !this.#unidentifiedBefore.has(containerId);
    return mayGetEvent ? undefined : this.#created.get(containerId);
  }

  async #podOf(
    names: ContainerNames,
    containerId: string,
  ): Promise<{ readonly pod: NriPodSandbox; readonly image: string } | undefined> {
    const known = this.#pods.get(names.podUid);
    // Without an image, the container is bound again when the identity source has read the image from its pod.
    if (known !== undefined) return { pod: known, image: this.#created.get(containerId)?.image ?? '' };
    const facts = await this.#parts.podSource.readPod?.(names, this.#stopping.signal);
    if (facts === undefined) return undefined;
    const { namespace, podName: name, podUid: uid } = names;
    const pod: NriPodSandbox = {
      id: uid,
      name,
      uid,
      namespace,
      labels: facts.labels,
      annotations: new Map(),
      cgroupParent: '',
      runtimeHandler: '',
      pid: 0,
    };
    return { pod, image: facts.images.get(names.containerName) ?? '' };
  }

  /** Each pod has one sandbox, which has a cgroup but no log link. */
  #withoutSandboxes(cgroups: readonly PodCgroup[]): readonly PodCgroup[] {
    const sandboxIds = new Set(Array.from(this.#pods.values(), ({ id }) => id));
    const sandboxes = new Map<string, string>();
    for (const { containerId, podUid } of cgroups) {
      if (!sandboxes.has(podUid) || sandboxIds.has(containerId)) sandboxes.set(podUid, containerId);
    }
    return cgroups.filter(({ containerId, podUid }) => sandboxes.get(podUid) !== containerId);
  }

  /**
   * Registers again for containers that two comparisons could not identify. A registration blocks all pod starts on the
   * node while any container is stopping.
   */
  async #registerIfNeeded(unidentified: readonly PodCgroup[]): Promise<void> {
    const containerIds = unidentified.map(({ containerId }) => containerId);
    const lasting = containerIds.filter((id) => this.#unidentifiedBefore.has(id));
    this.#unidentifiedBefore = new Set(containerIds);
    if (lasting.length === 0) {
      this.#registration.resetDelay();
      return;
    }
    if (performance.now() < (this.#registration.atMs ?? 0)) return;
    this.#registration.postpone();
    this.#parts.log.warn(
      { containerIds: lasting.slice(0, 10), count: lasting.length },
      'found unidentified containers; registering with the container runtime again',
    );
    await this.#parts.register();
  }
}
