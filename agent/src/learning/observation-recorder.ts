// Adds up the execs of each learned path, and writes the totals to the log that the controller reads.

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

/** Different executables of all workloads of a node. */
const MAX_ENTRIES = 20_000;
/** Interval at which changed counts are reported. New paths, and changes of the urgent traits, are reported immediately. */
const REPEATS_MS = 30_000;
const URGENT = ['callers', 'processes', 'fileState', 'loads'] as const;

/** New execs of one path. */
export interface ObservedExecs extends ExecTraits {
  readonly count: number;
  /** Unix epoch, in milliseconds. */
  readonly firstMs: number;
  readonly lastMs: number;
  readonly origins: readonly ExecOrigin[];
  readonly podName: string;
}

export interface ObservationRecorder {
  start(): void;
  /** Returns false if the limit of entries is reached. */
  add(proposal: ProposalName, path: LearnedPath, execs: ObservedExecs): boolean;
  /** Reports the commands of a container with the observation of one of its paths. */
  addCommands(proposal: ProposalName, path: LearnedPath, hookCommands: readonly HookCommand[]): void;
  /** Ends the entries of all other proposals (`namespace/name`). They stay in the log until they are acknowledged. */
  retain(inUse: ReadonlySet<string>): void;
  /** Ends the entries of a deleted proposal (`namespace/name`), so that its successor does not inherit their evidence. */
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
  /** Called when the callers of a path become unknown. */
  readonly onCallersLost?: () => void;
}): ObservationRecorder {
  const { log, nodeName, onCallersLost, maxEntries = MAX_ENTRIES } = options;
  /** By proposal, then by path. */
  const byProposal = new Map<string, Map<string, { readonly key: string; value: NodeObservation }>>();
  const changed = new Set<{ readonly key: string; value: NodeObservation }>();
  /** Makes keys unique. Readers add up differences, so a count that restarts needs a new key. */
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
