// Finds and binds the containers that start without an NRI event. These are restored checkpoints, and all containers
// that start while the agent is disconnected. The kubelet creates a link to a container's log right after each start,
// and a new link triggers a scan of the cgroups.
//
// At intervals, it also compares the known containers with their cgroups and with the BPF maps. That "comparison"
// removes containers that have ended, and repairs the maps.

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

/**
 * How often the agent looks for new containers in the kubelet's directory of container logs, if it cannot watch that
 * directory. If it can watch the directory, this is the delay between the appearance of an unknown container's log and
 * the scan of the cgroups.
 */
const POLL_MS = 500;
/** The delay before the first scan of the cgroups. By then, the runtime has usually sent its containers. */
const FIRST_POLL_MS = 1_000;
/**
 * How often the agent checks its list of containers against the cgroups and the BPF maps, to remove containers that
 * have ended and to repair the maps. The interval is shorter while the agent is not connected to the runtime.
 */
const COMPARE_MS = { connected: 30_000, notConnected: 5_000 };
/**
 * The delay before the first retry after a container could not be bound. Later retries happen every {@link COMPARE_MS}.
 */
const RETRY_MS = 1_000;
/** The backoff after the agent has failed to get a pod from the API server. */
const READ_AGAIN_MS = { first: 1_000, max: 30_000 };
/**
 * If the agent finds containers that it cannot identify, it registers with the runtime again to get their names. This
 * is the backoff between such registrations.
 */
const REGISTER_AGAIN_MS = { first: 300_000, max: 86_400_000 };
const PARALLEL = 8;
/** The largest number of pods, and of created containers, that are remembered from NRI events. */
const CACHE_SIZE = 4_096;

/** A container that was found in the cgroup tree, described in the same form as one that the runtime reports. */
interface FoundContainer {
  readonly pod: NriPodSandbox;
  readonly container: NriContainer;
}

export interface PodFacts {
  readonly labels: ReadonlyMap<string, string>;
  /** The images in the pod's spec, by container name. */
  readonly images: ReadonlyMap<string, string>;
}

/**
 * Reads the pod of a container from the API server, or in a standalone agent from the pods that were saved on the node.
 * Resolves with undefined if the pod is not found there, and rejects if the request fails.
 */
export type ReadPod = (names: ContainerNames, signal: AbortSignal) => Promise<PodFacts | undefined>;

/** Provides the pods that NRI has not reported to this agent. */
export interface PodSource {
  readonly readPod?: ReadPod;
  /**
   * Saves the node's pods, so that a restarted agent knows them even if it cannot connect to the runtime. It is called
   * only while this agent is connected, and must not reject.
   */
  readonly storePods?: (pods: readonly NriPodSandbox[]) => Promise<void>;
}

interface ContainerWatchParts {
  readonly tree: Pick<CgroupTree, 'root'>;
  readonly logDirectory: string;
  /** A path to the root directory of the node. */
  readonly hostRoot: string;
  readonly binder: Pick<ContainerBinder, 'container' | 'containers' | 'hasEnded' | 'bindRunning' | 'verify'>;
  /**
   * Fetches what the agent needs to bind these containers: their policies and, if necessary, their pods from the API
   * server. It must not reject.
   */
  readonly prepare?: (pods: readonly NriPodSandbox[], containers: readonly NriContainer[]) => Promise<void>;
  readonly podSource: PodSource;
  readonly isConnected: () => boolean;
  /** Registers with the runtime again, which then sends all containers. */
  readonly register: () => Promise<void>;
  readonly onReport: (report: ReconcileReport) => void;
  /**
   * Called after each scan of the cgroups while the agent is disconnected from the runtime.
   * @param isComplete whether the scan has identified all containers of the node
   */
  readonly onScanned: (isComplete: boolean) => Promise<void>;
  readonly remove: (containerId: string) => Promise<void>;
  readonly log: Logger;
  readonly failures: (place: string) => void;
  readonly timings?: { readonly pollMs: number; readonly firstPollMs: number; readonly compareMs: number };
}

/** Holds the time of the next attempt. The delay doubles with each attempt, up to a limit. */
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

  /** The pods that the runtime has reported, by UID. */
  readonly #pods = new Map<string, NriPodSandbox>();
  /** The containers whose creation the runtime has reported, by container ID. */
  readonly #created = new Map<string, ContainerNames & Pick<NriContainer, 'image' | 'credentials'>>();
  #hasNewPods = false;

  /** The names of the kubelet's log links at the previous poll. */
  #links: ReadonlySet<string> = new Set();
  /** The IDs of the containers whose pod and name the previous periodic check could not find. */
  #unidentifiedBefore: ReadonlySet<string> = new Set();
  /** The IDs of the containers that could not be bound. Scans skip them until the next periodic check. */
  readonly #failed = new Set<string>();

  #compareAtMs = 0;
  readonly #podRead = new Retry(READ_AGAIN_MS);
  readonly #registration = new Retry(REGISTER_AGAIN_MS);
  #wasConnected = false;
  #hasScanned = false;
  #isFailing = false;
  #isRegistering = false;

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

  /** Call this when the agent has connected to the runtime, or has lost the connection. */
  connectionChanged(): void {
    this.#scanSoon();
  }

  /**
   * Brings the next periodic check forward, so that the containers that could not be bound are retried within a second.
   */
  compareSoon(): void {
    this.#compareAtMs = Math.min(this.#compareAtMs, performance.now() + RETRY_MS);
    this.#scanSoon();
  }

  /**
   * Remembers pods that the runtime has reported, so that a later scan needs no request to the API server for them.
   * @param created a container that has just been created in the first of these pods
   */
  remember(pods: readonly NriPodSandbox[], created?: NriContainer): void {
    this.#hasNewPods ||= pods.some(({ uid }) => !this.#pods.has(uid));
    if (this.#hasNewPods && this.#parts.podSource.storePods !== undefined) this.#scanSoon();
    // Drop the annotations, because they can be large and are not needed here.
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

  /** Looks once for new containers, and returns the number of milliseconds until the next look. */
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

  /**
   * Scans the cgroup tree, and binds the containers that the agent does not know yet. If `isComparisonDue` is set, it
   * also removes the known containers that have ended, and repairs the BPF maps.
   */
  async #scan({
    isConnected,
    isComparisonDue,
  }: {
    isConnected: boolean;
    isComparisonDue: boolean;
  }): Promise<void> {
    // Copy the list of known pods before listing the cgroups. Pods that are missing from the cgroups are forgotten, and
    // that must not happen to a pod which the runtime reports during the listing.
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
    else if (isComparisonDue) this.#registerIfNeeded(unidentified);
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

  /**
   * Whether the container in this cgroup still has to be bound. That is the case if the agent does not know the
   * container. It is also the case if an earlier attempt failed because the agent could not find the cgroup under the
   * path that the runtime had reported.
   */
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
    // If a container did not have to be bound, the agent never looked up its cgroup, and `cgroupPath` is empty. Skip
    // such a container, because the agent needs the cgroup to see whether a container has ended.
    if (cgroupPath === '' && state !== 'refused' && state !== 'notEnforceable') return;
    try {
      if (await binder.hasEnded(containerId)) await remove(containerId);
    } catch (error) {
      failures('container_watch');
      log.debug({ err: error, containerId }, 'failed to check whether the container has ended');
    }
  }

  /**
   * Identifies and binds the containers of these cgroups. Returns the cgroups whose pod and name could not be found,
   * and whether a request for a pod has failed.
   */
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

  /**
   * Finds the pod, the name and the first process of the container in a cgroup. Rejects if the request for the pod
   * fails.
   */
  async #identify(cgroup: PodCgroup): Promise<FoundContainer | 'unnamed' | 'notRunning'> {
    const linked = await findContainerNames(this.#parts.logDirectory, this.#links, cgroup.containerId);
    const names = linked ?? this.#createdNames(cgroup.containerId);
    const known = names && (await this.#podOf(names, cgroup.containerId));
    if (names === undefined || known === undefined) return 'unnamed';
    const process = await findFirstProcess(`${this.#parts.tree.root}${cgroup.path}`);
    if (process === undefined) return 'notRunning';
    // The kubelet creates the link to a container's log only after the start. If that link is missing, the runtime may
    // still be setting the container up, and the process may still have the node's root directory. Do not bind such a
    // container yet, because the agent would keep using that wrong root directory for the container's whole life.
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

  /**
   * Returns the names of a container and its pod, as the runtime sent them in CreateContainer. While the agent is
   * connected to the runtime, StartContainer may still arrive and bind the container in the usual way. To leave time
   * for that, this method returns undefined until one periodic check has failed to identify the container.
   */
  #createdNames(containerId: string): ContainerNames | undefined {
    const mayGetEvent = this.#parts.isConnected() && !this.#unidentifiedBefore.has(containerId);
    return mayGetEvent ? undefined : this.#created.get(containerId);
  }

  async #podOf(
    names: ContainerNames,
    containerId: string,
  ): Promise<{ readonly pod: NriPodSandbox; readonly image: string } | undefined> {
    const known = this.#pods.get(names.podUid);
    // If the image is unknown, leave it empty. In a cluster, the container is bound again when its pod has been read
    // from the API server.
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

  /**
   * Takes the cgroups for which no container name was found, and leaves out one cgroup of each pod. That cgroup is
   * assumed to be the pod's sandbox. The agent finds names through the links to container logs, and a sandbox has no
   * log.
   */
  #withoutSandboxes(cgroups: readonly PodCgroup[]): readonly PodCgroup[] {
    const sandboxIds = new Set(Array.from(this.#pods.values(), ({ id }) => id));
    const sandboxes = new Map<string, string>();
    for (const { containerId, podUid } of cgroups) {
      if (!sandboxes.has(podUid) || sandboxIds.has(containerId)) sandboxes.set(podUid, containerId);
    }
    return cgroups.filter(({ containerId, podUid }) => sandboxes.get(podUid) !== containerId);
  }

  /**
   * Registers the agent with the runtime again, if two periodic checks in a row could not find the name of a container.
   * After a registration, the runtime sends the list of all its containers. This is the last resort, because while any
   * container is stopping, a registration blocks the start of all pods on the node. If this keeps happening, the
   * node's `/var/log/containers`, where the agent reads the names, may not be mounted into the agent's pod.
   */
  #registerIfNeeded(unidentified: readonly PodCgroup[]): void {
    const containerIds = unidentified.map(({ containerId }) => containerId);
    const lasting = containerIds.filter((id) => this.#unidentifiedBefore.has(id));
    this.#unidentifiedBefore = new Set(containerIds);
    if (lasting.length === 0) {
      this.#registration.resetDelay();
      return;
    }
    if (this.#isRegistering || performance.now() < (this.#registration.atMs ?? 0)) return;
    this.#registration.postpone();
    this.#parts.log.warn(
      { containerIds: lasting.slice(0, 10), count: lasting.length },
      'found unidentified containers; registering with the container runtime again',
    );
    // The runtime can leave a registration waiting for as long as a container is stopping, and the scans must go on.
    this.#isRegistering = true;
    this.#parts
      .register()
      .finally(() => (this.#isRegistering = false))
      .catch((error: unknown) => this.#isStopped() || this.#onFailure(error));
  }
}
