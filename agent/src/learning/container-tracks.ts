// Buffers learned paths until they are written to a proposal. The buffer of one container is a {@link Track}. There are
// size limits for each container and for the whole node.

import type { Writable } from '@runtime-enforcer/api/base/writable';
import type { ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { mergeTraits, type ExecTraits } from '@runtime-enforcer/api/learning/learned-paths';
import { MAX_LEARNED_PATHS } from '@runtime-enforcer/api/resources/limits';
import type { PodWorkload } from '@runtime-enforcer/api/resources/workload';
import type { BoundContainer } from '../base/bound-container.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { podKey } from '../pods/known-pod.ts';
import type { Execs } from './learning-output.ts';

/** The maximum number of containers with a buffer, including ended containers whose paths are not yet written. */
const MAX_TRACKS = 8_192;
/** The maximum number of buffered paths for one container. */
const MAX_PENDING = 4 * MAX_LEARNED_PATHS;
/**
 * The maximum number of characters that the buffers of all containers may hold, counting the learned paths and details
 * such as their callers. A limit is needed because the buffers keep growing while the API server is unavailable.
 */
const MAX_CHARACTERS = 16 * 1024 * 1024;

/** The buffered execs of one path, merged into one summary. */
export type PendingExecs = Omit<Execs, 'origin'> & { readonly origins: Iterable<ExecOrigin> };

/** The learning state of a container. */
export interface Track extends Pick<BoundContainer, 'pid' | 'mountNamespace' | 'searchPath'> {
  readonly containerId: string;
  readonly containerName: string;
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
  readonly podKey: string;
  /**
   * Whether the pod's labels suggest that it belongs to a Job, and so may be deleted soon. This is only a hint, because
   * a tenant can set any labels.
   */
  readonly isOfJob: boolean;
  /** The `performance.now()` time at which the container's first exec arrived. */
  readonly createdMs: number;
  /** The learned paths that are not yet known to be in a proposal. */
  readonly pending: Map<ExecutablePath, PendingExecs>;
  /**
   * Learned paths that are not on the proposal's allow-list, but that the agent still reports to the controller as
   * examples. They are files of the host (`host`), paths that a pattern already covers (`matched`), and paths for which
   * the proposal had no room (`refused`).
   */
  readonly samples: Readonly<Record<'host' | 'matched' | 'refused', Set<ExecutablePath>>>;
  /** Whether the container is permanently excluded from learning, for example because its workload is unsupported. */
  rejected: boolean;
  /** Whether the container has been counted in the metric of workloads that are not learned. */
  isRefusalCounted: boolean;
  /** The `namespace/name` of the container's proposal, once its workload is known. */
  proposal: string | undefined;
  /**
   * When the agent noticed that the container's proposal was deleted, in milliseconds since 1970. It is 0 if the agent
   * has noticed no deletion, or if the container began after the agent last saw the deleted proposal.
   */
  proposalDeletedMs: number;
}

/** The learned paths of all containers that are not yet written to a proposal. */
export interface ContainerTracks {
  /** Returns a container's buffer, and creates it if necessary. Returns undefined if there are too many containers. */
  of(container: BoundContainer): Track | undefined;
  get(containerId: string): Track | undefined;
  /**
   * Adds the execs of a path to a container's buffer. Returns false if the container is excluded from learning. Also
   * returns false if a size limit is reached, and then counts the path in the metric of lost paths.
   */
  add(track: Track, path: ExecutablePath, execs: Execs): boolean;
  drop(track: Track, path: ExecutablePath): void;
  clear(track: Track): void;
  /** Discards the paths of a container that cannot be learned at the moment, but accepts its later execs. */
  postpone(track: Track): void;
  reject(track: Track): void;
  assign(track: Track, proposal: string): void;
  ofProposal(proposal: string): Track[];
  all(): Iterable<Track>;
  /**
   * Deletes the buffers of containers that have ended, except for buffers that still hold paths.
   * @param presentIds the IDs of the containers that still exist
   */
  retain(presentIds: ReadonlySet<string>): void;
  keysInUse(): { readonly pods: ReadonlySet<string>; readonly proposals: ReadonlySet<string> };
  readonly size: number;
  /** The number of buffered paths, summed over all containers. */
  readonly pending: number;
}

export function createContainerTracks({ counters }: { readonly counters: AgentCounters }): ContainerTracks {
  const tracks = new Map<string, Track>();
  const byProposal = new Map<string, Set<Track>>();
  let characters = 0;
  let pending = 0;

  const drop = (track: Track, path: ExecutablePath): void => {
    const execs = track.pending.get(path);
    if (execs === undefined) return;
    track.pending.delete(path);
    characters -= sizeOf(path, execs);
    pending--;
  };
  const clear = (track: Track): void => {
    for (const path of track.pending.keys()) drop(track, path);
  };
  const leave = (track: Track): void => {
    if (track.proposal === undefined) return;
    const others = byProposal.get(track.proposal);
    others?.delete(track);
    if (others?.size === 0) byProposal.delete(track.proposal);
    track.proposal = undefined;
  };
  const postpone = (track: Track): void => {
    if (!track.isRefusalCounted) counters.add('learned_workloads_refused');
    track.isRefusalCounted = true;
    clear(track);
    leave(track);
  };

  return {
    of(container) {
      const { containerId, containerName, namespace, podName, podUid, workload } = container;
      const known = tracks.get(containerId);
      if (known !== undefined) return known;
      if (tracks.size >= MAX_TRACKS) return undefined;
      const track: Writable<Track> = {
        containerId,
        containerName,
        namespace,
        podName,
        podUid,
        podKey: podKey(container),
        isOfJob: isOfJob(workload),
        createdMs: performance.now(),
        pid: container.pid,
        mountNamespace: container.mountNamespace,
        pending: new Map(),
        samples: { host: new Set(), matched: new Set(), refused: new Set() },
        rejected: false,
        isRefusalCounted: false,
        proposal: undefined,
        proposalDeletedMs: 0,
      };
      if (container.searchPath !== undefined) track.searchPath = container.searchPath;
      tracks.set(containerId, track);
      return track;
    },
    get: (containerId) => tracks.get(containerId),
    add(track, path, { origin, count, firstMs, lastMs, ...traits }) {
      if (track.rejected) return false;
      const known = track.pending.get(path);
      const merged = mergeTraits(known ?? {}, traits);
      const growth = sizeOf(path, merged) - (known === undefined ? 0 : sizeOf(path, known));
      if (
        (known === undefined && track.pending.size >= MAX_PENDING) ||
        characters + growth > MAX_CHARACTERS
      ) {
        counters.add('learned_paths_lost');
        return false;
      }
      characters += growth;
      if (known === undefined) pending++;
      track.pending.set(path, {
        ...merged,
        origins: known === undefined ? [origin] : new Set([...known.origins, origin]),
        count: (known?.count ?? 0) + count,
        firstMs: Math.min(known?.firstMs ?? firstMs, firstMs),
        lastMs: Math.max(known?.lastMs ?? lastMs, lastMs),
      });
      return true;
    },
    drop,
    clear,
    postpone,
    reject(track) {
      track.rejected = true;
      postpone(track);
    },
    assign(track, proposal) {
      if (track.proposal === proposal) return;
      leave(track);
      track.proposal = proposal;
      byProposal.getOrInsertComputed(proposal, () => new Set()).add(track);
    },
    ofProposal: (proposal) => [...(byProposal.get(proposal) ?? [])],
    all: () => tracks.values(),
    retain(presentIds) {
      for (const [containerId, track] of tracks) {
        if (presentIds.has(containerId) || track.pending.size > 0) continue;
        leave(track);
        tracks.delete(containerId);
      }
    },
    keysInUse: () => ({
      pods: new Set([...tracks.values()].map((track) => track.podKey)),
      proposals: new Set(byProposal.keys()),
    }),
    get size() {
      return tracks.size;
    },
    get pending() {
      return pending;
    },
  };
}

function sizeOf(path: ExecutablePath, { callers, shellStarts, loads }: ExecTraits): number {
  return [callers, shellStarts, loads].reduce(
    (sum, each) => sum + (each ? JSON.stringify(each).length : 0),
    path.length,
  );
}

/**
 * Returns whether a pod belongs to a Job or CronJob. If an operator's custom resource owns the Job, `kind` is the kind
 * of that resource and `alias` names the Job, so both are checked.
 */
function isOfJob({ kind, alias }: PodWorkload): boolean {
  return [kind, alias?.kind].some((each) => each === 'Job' || each === 'CronJob');
}
