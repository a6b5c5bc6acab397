import { createDirectoryWatch } from '@runtime-enforcer/certs/directory-watch';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { CgroupTree } from '../containers/cgroup-tree.ts';
import type { ContainerBinder, ReconcileReport } from '../containers/container-binder.ts';
import {
  findContainerNames,
  findFirstProcess,
  linkedContainerId,
  listContainerLinks,
  listPodCgroups,
  type ContainerNames,
  type PodCgroup,
} from '../containers/kubelet-discovery.ts';
import type { NriContainer, NriPodSandbox } from '../nri/messages.ts';
import { setNewest } from '@runtime-enforcer/api/base/bounded-map';
import { mapInParallel } from '@runtime-enforcer/api/base/parallel';
import { createPeriodicTask } from '../base/periodic-task.ts';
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
  readonly names: ContainerNames;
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

/**
 * Binds containers that start without an NRI event: restored checkpoints, and all while the agent is disconnected.
 * It is notified of the log link that the kubelet creates right after each start. Also removes ended containers and repairs the BPF maps.
 */
export interface ContainerWatch {
  start(): void;
  /** Call when `isConnected` has changed. */
  connectionChanged(): void;
  /** Advances the next comparison, which retries the containers that could not be bound. */
  compareSoon(): void;
  /** Caches pods from NRI, and a container created in the first of them. */
  remember(pods: readonly NriPodSandbox[], created?: NriContainer): void;
  stop(): Promise<void>;
}

export function createContainerWatch(parts: {
  readonly tree: Pick<CgroupTree, 'root'>;
  readonly logDirectory: string;
  readonly binder: Pick<ContainerBinder, 'container' | 'containers' | 'hasEnded' | 'bindRunning' | 'verify'>;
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
}): ContainerWatch {
  const { tree, logDirectory, binder, podSource, isConnected, register, onReport, onScanned, remove } = parts;
  const { log, failures, timings } = parts;
  /** By uid. */
  const pods = new Map<string, NriPodSandbox>();
  /** By id. */
  const created = new Map<string, ContainerNames & { readonly image: string }>();
  let links: ReadonlySet<string> = new Set();
  let unexplained: ReadonlySet<string> = new Set();
  /** Containers that failed to bind. They are retried at the next comparison. */
  let failed: ReadonlySet<string> = new Set();
  let hasNewPods = false;
  let wasConnected = false;
  let compareAt = 0;
  let readAgainAt = Number.POSITIVE_INFINITY;
  let readAgainMs = READ_AGAIN_MS.first;
  let registerAt = 0;
  let registerAgainMs = REGISTER_AGAIN_MS.first;
  let isFailing = false;
  let hasScanned = false;
  const pollMs = timings?.pollMs ?? POLL_MS;
  const stopping = new AbortController();

  const isUnknown = (link: string): boolean => binder.container(linkedContainerId(link) ?? '') === undefined;

  /** The cgroup that a scan has found may locate a container that the runtime's description did not. */
  const needsBinding = ({ containerId }: PodCgroup): boolean => {
    const known = binder.container(containerId);
    const isUnlocated =
      known === undefined || (known.isPending === true && known.slot === 0 && known.cgroupPath === '');
    return isUnlocated && !failed.has(containerId);
  };

  /** Whether the kubelet has started an unknown container since the previous poll. */
  const hasNewLinks = async (): Promise<boolean> => {
    const present = await listContainerLinks(logDirectory);
    const added = present.filter((link) => !links.has(link));
    links = new Set(present);
    return added.some(isUnknown);
  };

  const removeEnded = (): Promise<void> =>
    forEachPaced(Array.from(binder.containers()), async ({ containerId, cgroupPath, state }) => {
      if (stopping.signal.aborted) return;
      // The cgroup of an ignored container is never resolved.
      if (cgroupPath === '' && state !== 'refused' && state !== 'notEnforceable') return;
      try {
        if (await binder.hasEnded(containerId)) await remove(containerId);
      } catch (error) {
        failures('container_watch');
        log.debug({ err: error, containerId }, 'failed to check whether the container has ended');
      }
    });

  const compareKnown = async (): Promise<void> => {
    await removeEnded();
    const report = await binder.verify();
    const { boundLate, repaired, waiting, notEnforceable, failed, strays } = report;
    if (strays > 0 || [boundLate, repaired, waiting, notEnforceable, failed].flat().length > 0)
      onReport(report);
  };

  const forgetEndedPods = (known: readonly string[], present: ReadonlySet<string>): void => {
    for (const uid of known) if (!present.has(uid)) pods.delete(uid);
    for (const [containerId, { podUid }] of created) {
      if (!pods.has(podUid) || binder.container(containerId) !== undefined) created.delete(containerId);
    }
  };

  /** A created container without a log link may still get its StartContainer event. */
  const namesOf = async (containerId: string): Promise<ContainerNames | undefined> => {
    const linked = await findContainerNames(logDirectory, links, containerId);
    if (linked !== undefined) return linked;
    return isConnected() && !unexplained.has(containerId) ? undefined : created.get(containerId);
  };

  const podOf = async (
    names: ContainerNames,
    containerId: string,
  ): Promise<readonly [NriPodSandbox, image: string] | undefined> => {
    const known = pods.get(names.podUid);
    if (known !== undefined) return [known, created.get(containerId)?.image ?? ''];
    const facts = await podSource.readPod?.(names, stopping.signal);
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
    return [pod, facts.images.get(names.containerName) ?? ''];
  };

  /** Exceptions can name the image. The container is bound first, because it runs unchecked until then. */
  const bindWithImage = async ({ names, pod, container }: FoundContainer): Promise<void> => {
    const lacksImage = (): boolean => binder.container(container.id)?.image === '';
    if (stopping.signal.aborted || !lacksImage()) return;
    const facts = await podSource.readPod?.(names, stopping.signal).catch((err: unknown) => {
      if (!stopping.signal.aborted)
        log.warn({ err, containerId: container.id }, "failed to get a container's image from its pod");
    });
    const image = facts?.images.get(container.name);
    if (image !== undefined && lacksImage())
      onReport(await binder.bindRunning([pod], [{ ...container, image }]));
  };

  /** Returns the cgroups that could not be identified, and whether a pod request failed. */
  const bind = async (
    cgroups: readonly PodCgroup[],
  ): Promise<{ readonly unnamed: readonly PodCgroup[]; readonly isUnread: boolean }> => {
    const found: FoundContainer[] = [];
    const unnamed: PodCgroup[] = [];
    let problem: unknown;
    const lookUp = async (cgroup: PodCgroup): Promise<void> => {
      if (stopping.signal.aborted) return;
      const named = await namesOf(cgroup.containerId);
      const known = named && (await podOf(named, cgroup.containerId));
      if (named === undefined || known === undefined) {
        unnamed.push(cgroup);
        return;
      }
      const process = await findFirstProcess(`${tree.root}${cgroup.path}`);
      if (process === undefined) return;
      const [pod, image] = known;
      const container: NriContainer = {
        id: cgroup.containerId,
        podSandboxId: pod.id,
        name: named.containerName,
        state: 'running',
        labels: new Map(),
        annotations: new Map(),
        args: [],
        cgroupsPath: cgroup.path,
        pid: process.pid,
        image,
      };
      found.push({ names: named, pod, container });
    };
    await mapInParallel(cgroups, PARALLEL, (cgroup) =>
      lookUp(cgroup).catch((error: unknown) => (problem = error)),
    );
    if (found.length > 0) {
      const report = await binder.bindRunning(
        found.map(({ pod }) => pod),
        found.map(({ container }) => container),
      );
      failed = new Set([...failed, ...report.failed.map(({ containerId }) => containerId)]);
      onReport(report);
      await mapInParallel(found, PARALLEL, bindWithImage);
    }
    if (problem !== undefined && !stopping.signal.aborted)
      log.warn({ err: problem }, 'failed to get a pod to bind its containers; will retry');
    return { unnamed, isUnread: problem !== undefined };
  };

  /** Each pod has one sandbox, which has a cgroup but no log link. */
  const withoutSandboxes = (cgroups: readonly PodCgroup[]): readonly PodCgroup[] => {
    const sandboxIds = new Set(Array.from(pods.values(), ({ id }) => id));
    const sandboxes = new Map<string, string>();
    for (const { containerId, podUid } of cgroups) {
      if (!sandboxes.has(podUid) || sandboxIds.has(containerId)) sandboxes.set(podUid, containerId);
    }
    return cgroups.filter(({ containerId, podUid }) => sandboxes.get(podUid) !== containerId);
  };

  /** A registration blocks all pod starts on the node while any container is stopping. */
  const registerIfNeeded = async (lasting: readonly PodCgroup[]): Promise<void> => {
    if (lasting.length === 0) {
      registerAgainMs = REGISTER_AGAIN_MS.first;
      return;
    }
    if (performance.now() < registerAt) return;
    registerAt = performance.now() + registerAgainMs;
    registerAgainMs = Math.min(2 * registerAgainMs, REGISTER_AGAIN_MS.max);
    log.warn(
      { containerIds: lasting.slice(0, 10).map(({ containerId }) => containerId), count: lasting.length },
      'found unidentified containers; registering with the container runtime again',
    );
    await register();
  };

  const poll = async (): Promise<void> => {
    const connected = isConnected();
    if (wasConnected && !connected) compareAt = 0;
    wasConnected = connected;
    const isNew = await hasNewLinks();
    const now = performance.now();
    const isDue = now >= compareAt;
    if (connected && (hasNewPods || isDue)) {
      hasNewPods = false;
      await podSource.storePods?.([...pods.values()]);
    }
    if (!isNew && !isDue && now < readAgainAt) return;
    if (isDue) {
      compareAt = now + (timings?.compareMs ?? COMPARE_MS[connected ? 'connected' : 'notConnected']);
      failed = new Set();
    }
    const podsBefore = [...pods.keys()];
    const cgroups = await listPodCgroups(tree);
    if (isDue) forgetEndedPods(podsBefore, new Set(cgroups.map(({ podUid }) => podUid)));
    const { unnamed, isUnread } = await bind(cgroups.filter(needsBinding));
    readAgainAt = isUnread ? performance.now() + readAgainMs : Number.POSITIVE_INFINITY;
    readAgainMs = isUnread ? Math.min(2 * readAgainMs, READ_AGAIN_MS.max) : READ_AGAIN_MS.first;
    if (isDue) await compareKnown();
    const unidentified = withoutSandboxes(unnamed);
    if (!connected) {
      await onScanned(!isUnread && unidentified.length === 0);
      return;
    }
    if (!isDue) return;
    const lasting = unidentified.filter(({ containerId }) => unexplained.has(containerId));
    unexplained = new Set(unidentified.map(({ containerId }) => containerId));
    await registerIfNeeded(lasting);
  };

  const scanSoon = (): void => {
    if (hasScanned) task.schedule();
  };
  const linkWatch = createDirectoryWatch(logDirectory, (link = '') => {
    if (isUnknown(link)) scanSoon();
  });
  const task = createPeriodicTask({
    intervalMs: pollMs,
    async run() {
      hasScanned = true;
      const isWatched = await linkWatch.follow();
      await poll();
      isFailing = false;
      return Math.max(pollMs, isWatched ? Math.min(compareAt, readAgainAt) - performance.now() + 1 : 0);
    },
    onFailure(err) {
      failures('container_watch');
      links = new Set();
      if (!isFailing) log.error({ err }, "failed to scan the node's containers; will retry");
      isFailing = true;
    },
  });

  return {
    start: () => task.schedule(timings?.firstPollMs ?? FIRST_POLL_MS),
    connectionChanged: scanSoon,
    compareSoon() {
      compareAt = Math.min(compareAt, performance.now() + RETRY_MS);
      scanSoon();
    },
    remember(named, container) {
      hasNewPods ||= named.some(({ uid }) => !pods.has(uid));
      if (hasNewPods && podSource.storePods !== undefined) scanSoon();
      // Annotations can be large and are not needed.
      for (const pod of named) setNewest(pods, pod.uid, { ...pod, annotations: new Map() }, CACHE_SIZE);
      const [pod] = named;
      if (container === undefined || pod === undefined) return;
      const { namespace, name: podName, uid: podUid } = pod;
      const { id, name: containerName, image } = container;
      setNewest(created, id, { namespace, podName, podUid, containerName, image }, CACHE_SIZE);
    },
    async stop() {
      stopping.abort();
      linkWatch.close();
      await task.stop();
    },
  };
}
