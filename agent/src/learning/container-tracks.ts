// Buffers learned paths until a proposal lists them. Each container has one track, and the buffer is bounded for each
// container and for the node.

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

/** Containers of a node, including ended ones with pending paths. */
const MAX_TRACKS = 8_192;
/** Pending paths of one container. */
const MAX_PENDING = 4 * MAX_LEARNED_PATHS;
/** Total length of pending paths and their callers, which accumulate while the API server is unavailable. */
const MAX_CHARACTERS = 16 * 1024 * 1024;

/** The pending execs of one path. */
export type PendingExecs = Omit<Execs, 'origin'> & { readonly origins: Iterable<ExecOrigin> };

/** The learning state of a container. */
export interface Track extends Pick<BoundContainer, 'pid' | 'mountNamespace' | 'searchPath'> {
  readonly containerId: string;
  readonly containerName: string;
  readonly namespace: string;
  readonly podName: string;
  readonly podUid: string;
  readonly podKey: string;
  /** The labels suggest a Job, whose pod may be deleted soon. Only a hint, because tenants choose labels. */
  readonly isOfJob: boolean;
  /** When the container's first exec arrived, by `performance.now()`. */
  readonly createdMs: number;
  /** Paths that are not in a proposal yet. */
  readonly pending: Map<ExecutablePath, PendingExecs>;
  /** Paths that no allow-list stores are unlimited in number. Only these get observations. */
  readonly samples: Readonly<Record<'host' | 'matched' | 'refused', Set<ExecutablePath>>>;
  /** The pod is permanently excluded from learning. */
  rejected: boolean;
  /** `namespace/name` */
  proposal: string | undefined;
  /** When the agent found that a proposal of this container was deleted. Unix epoch, in milliseconds; 0 if none was. */
  proposalDeletedMs: number;
}

/** A bounded buffer of pending paths by container. */
export interface ContainerTracks {
  /** Finds or creates the track; undefined at the limit. */
  of(container: BoundContainer): Track | undefined;
  get(containerId: string): Track | undefined;
  /** Returns false if the path is dropped. Paths over a limit are counted as lost. */
  add(track: Track, path: ExecutablePath, execs: Execs): boolean;
  drop(track: Track, path: ExecutablePath): void;
  clear(track: Track): void;
  reject(track: Track): void;
  assign(track: Track, proposal: string): void;
  ofProposal(proposal: string): Track[];
  all(): Iterable<Track>;
  /** Deletes the tracks of ended containers without pending paths. */
  retain(presentIds: ReadonlySet<string>): void;
  keysInUse(): { readonly pods: ReadonlySet<string>; readonly proposals: ReadonlySet<string> };
  readonly size: number;
  /** Number of pending paths of all containers. */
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
    reject(track) {
      if (track.rejected) return;
      counters.add('learned_workloads_refused');
      track.rejected = true;
      clear(track);
      leave(track);
    },
    assign(track, proposal) {
      if (track.proposal === proposal) return;
      leave(track);
      track.proposal = proposal;
      const others = byProposal.get(proposal) ?? new Set<Track>();
      byProposal.set(proposal, others.add(track));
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

/** If an operator controls the Job, the workload is the operator's resource, and only the alias names the Job. */
function isOfJob({ kind, alias }: PodWorkload): boolean {
  return [kind, alias?.kind].some((each) => each === 'Job' || each === 'CronJob');
}
