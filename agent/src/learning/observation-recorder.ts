// Keeps one observation for each learned path: how often it was executed, when, and by which callers. The observations
// go into a log in memory, from which the controller reads them for the status of the proposals.

import { isDeepStrictEqual } from 'node:util';
import { hasUnknownCaller } from '@runtime-enforcer/api/learning/callers';
import type { ExecOrigin } from '@runtime-enforcer/api/resources/exec-origin';
import {
  type LearnedPath,
  mergeObservation,
  type ExecTraits,
} from '@runtime-enforcer/api/learning/learned-paths';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { HookCommand } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { CumulativeLog } from '../violations/log/cumulative-log.ts';

/** The maximum number of observations, over all workloads of this node. */
const MAX_ENTRIES = 20_000;
/**
 * How often the updated exec counts of learned programs are made available to the controller. A new path, a new shell
 * command, the commands of probes and hooks, and a change of a field in `URGENT` do not wait for this interval.
 */
const REPEATS_MS = 30_000;
const URGENT = ['callers', 'processes', 'fileState', 'loads'] as const;

/** The execs of one path that have occurred since they were last passed to the recorder. */
export interface ObservedExecs extends ExecTraits {
  readonly count: number;
  /** The time of the first of these execs, in milliseconds since 1970. */
  readonly firstMs: number;
  readonly lastMs: number;
  readonly origins: readonly ExecOrigin[];
  readonly podName: string;
}

export interface ObservationRecorder {
  start(): void;
  /**
   * Adds execs to what is recorded about a learned path, such as its count and its callers. Returns false, and records
   * nothing, if the path is new and the node's limit on recorded paths is reached. A new path with a count of 0 is
   * ignored, and the result is then true.
   */
  add(proposal: ProposalName, path: LearnedPath, execs: ObservedExecs): boolean;
  /**
   * Stores the commands of a container's probes and lifecycle hooks in the record of `path`, so that they reach the
   * controller together with that record. Does nothing if `path` has no record.
   */
  addCommands(proposal: ProposalName, path: LearnedPath, hookCommands: readonly HookCommand[]): void;
  /**
   * Forgets the recorded execs of every proposal whose `namespace/name` is not in `inUse`. The controller can still
   * read those records until it has acknowledged them, unless too many records are waiting for that.
   */
  retain(inUse: ReadonlySet<string>): void;
  /** Forgets the observations of a deleted proposal, so that a new proposal with that `namespace/name` starts empty. */
  forget(proposalKey: string): void;
  /** Writes changed counts to the log. */
  flush(): void;
  stop(): void;
  readonly size: number;
}

interface ProposalName {
  readonly namespace: string;
  readonly name: string;
  readonly uid?: string | undefined;
}

export function createObservationRecorder(options: {
  readonly log: CumulativeLog<NodeObservation>;
  readonly nodeName: string;
  readonly maxEntries?: number;
  /** Called when the list of a path's callers becomes incomplete. */
  readonly onCallersLost?: () => void;
}): ObservationRecorder {
  const { log, nodeName, onCallersLost, maxEntries = MAX_ENTRIES } = options;
  /** The observations, by proposal and then by container name and path. */
  const byProposal = new Map<string, Map<string, { readonly key: string; value: NodeObservation }>>();
  const changed = new Set<{ readonly key: string; value: NodeObservation }>();
  /**
   * A serial number that is part of the key of each record that is sent to the controller. The controller remembers the
   * last count of each key, and adds only the increase. So if a path's count starts again from zero, the path needs a
   * new key, or the controller would miss its execs.
   */
  let lastEntryId = 0;
  let size = 0;
  let timer: NodeJS.Timeout | undefined;

  const flush = (): void => {
    for (const { key, value } of changed) log.put(key, value);
    changed.clear();
  };

  return {
    start() {
      timer ??= setInterval(flush, REPEATS_MS).unref();
    },
    add({ namespace, name, uid }, { containerName, executablePath }, execs) {
      const { count, firstMs, lastMs, origins, podName, ...traits } = execs;
      const fresh: NodeObservation = {
        ...traits,
        ...toIdentity({ namespace, name, uid }),
        containerName,
        executablePath,
        count,
        origins,
        firstSeen: new Date(firstMs).toISOString(),
        lastSeen: new Date(lastMs).toISOString(),
        pods: [podName],
        nodes: [nodeName],
      };
      const proposalKey = `${namespace}/${name}`;
      const pathId = `${containerName} ${executablePath}`;
      const byPath =
        byProposal.get(proposalKey) ?? new Map<string, { readonly key: string; value: NodeObservation }>();
      const known = byPath.get(pathId);
      if (known !== undefined) {
        const before = known.value;
        const { callers } = before;
        const identity = toIdentity({ namespace, name, uid: before.proposalUid ?? uid });
        known.value = { ...identity, ...mergeObservation(before, fresh) };
        if (hasUnknownCaller(known.value.callers) && !hasUnknownCaller(callers)) onCallersLost?.();
        const hasNewText = before.shellStarts?.length !== known.value.shellStarts?.length;
        if (!hasNewText && URGENT.every((trait) => isDeepStrictEqual(before[trait], known.value[trait]))) {
          changed.add(known);
        } else log.put(known.key, known.value);
        return true;
      }
      if (count === 0) return true;
      if (size >= maxEntries) return false;
      if (hasUnknownCaller(fresh.callers)) onCallersLost?.();
      const entry = {
        key: JSON.stringify([proposalKey, containerName, executablePath, ++lastEntryId]),
        value: fresh,
      };
      byPath.set(pathId, entry);
      byProposal.set(proposalKey, byPath);
      size++;
      log.put(entry.key, fresh);
      return true;
    },
    addCommands({ namespace, name }, { containerName, executablePath }, hookCommands) {
      const entry = byProposal.get(`${namespace}/${name}`)?.get(`${containerName} ${executablePath}`);
      if (entry === undefined) return;
      entry.value = { ...entry.value, hookCommands };
      log.put(entry.key, entry.value);
    },
    retain(inUse) {
      for (const [proposalKey, byPath] of byProposal) {
        if (inUse.has(proposalKey)) continue;
        for (const entry of byPath.values()) {
          if (changed.delete(entry)) log.put(entry.key, entry.value);
          log.remove(entry.key);
          size--;
        }
        byProposal.delete(proposalKey);
      }
    },
    forget(proposalKey) {
      for (const entry of byProposal.get(proposalKey)?.values() ?? []) {
        changed.delete(entry);
        log.remove(entry.key);
        size--;
      }
      byProposal.delete(proposalKey);
    },
    flush,
    stop() {
      clearInterval(timer);
      flush();
    },
    get size() {
      return size;
    },
  };
}

function toIdentity({
  namespace,
  name,
  uid,
}: ProposalName): Pick<NodeObservation, 'namespace' | 'proposal' | 'proposalUid'> {
  return uid === undefined ? { namespace, proposal: name } : { namespace, proposal: name, proposalUid: uid };
}
