// Merges the execs that agents observed during learning into the status of a proposal. The status also stores how far
// each agent's observations have been read, so that an observation which is read twice is counted only once.
import { setCondition } from '@runtime-enforcer/api/resources/condition';
import {
  addPaths,
  FULL,
  FULL_CONDITION,
  mergeObservation,
  pathKey,
  boundedObservations,
} from '@runtime-enforcer/api/learning/learned-paths';
import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import { FIRST_PROGRAM } from '@runtime-enforcer/api/resources/exec-origin';
import { MAX_CONTAINERS } from '@runtime-enforcer/api/resources/limits';
import {
  advancePositions,
  positionsByKey,
  sequenceKey,
  type MergePosition,
} from '@runtime-enforcer/api/resources/merge-position';
import type {
  Observation,
  WorkloadPolicyProposal,
  HookCommand,
} from '@runtime-enforcer/api/resources/workload-policy-proposal';
import type { Writable } from '@runtime-enforcer/api/base/writable';

/** The highest count that an observation can reach. Further execs no longer increase it. */
const MAX_COUNT = 2 ** 52;

/** A proposal has room if this path of a further container fits into it. */
const FURTHER_PATH = {
  containerName: 'further-container',
  executablePath: '/usr/bin/program' as ExecutablePath,
};

/**
 * An agent's report of one observed exec. `observation.count` is a running total, so the number of new execs is that
 * count minus `previousCount`.
 */
export interface ObservationEntry {
  readonly sequence: number;
  readonly observation: Observation;
  readonly previousCount: number;
  readonly hookCommands?: readonly HookCommand[];
}

/**
 * The observations that one agent reports for one proposal, in the order of their sequence numbers. `incarnation`
 * changes whenever the agent restarts its numbering.
 */
export interface ObservationBatch {
  readonly nodeName: string;
  readonly incarnation: string;
  readonly entries: readonly ObservationEntry[];
}

type ProposalStatus = NonNullable<WorkloadPolicyProposal['status']>;

const NO_STATUS: ProposalStatus = { observations: [], conditions: [], mergedFrom: [] };

/**
 * Merges the execs that agents observed during learning into a proposal's status. If a path does not fit into the
 * proposal's spec, the condition `Full` is set. If the status is full too, it drops such paths first.
 * @param now the current time, in RFC 3339 format
 * @param hasAgent whether a node has an agent. The status stores how far it has read each node's observations. These
 * are lost when the agent ends, so the position of a node without an agent is dropped, unless `batches` still has
 * entries from that node.
 */
export function proposalStatus(
  { spec, status: before = NO_STATUS }: Pick<WorkloadPolicyProposal, 'spec' | 'status'>,
  batches: Iterable<ObservationBatch>,
  now: string,
  hasAgent: (nodeName: string) => boolean = () => true,
): ProposalStatus {
  const byKey = new Map(before.observations.map((each) => [pathKey(each), each]));
  const positions = positionsByKey(before.mergedFrom);
  const moved: MergePosition[] = [];
  const reporting = new Set<string>();
  const reported: Observation[] = [];
  const hooks = new Map(before.hookCommands?.map((each) => [each.containerName, each]));
  for (const { nodeName, incarnation, entries } of batches) {
    reporting.add(nodeName);
    const start = positions.get(sequenceKey({ nodeName, incarnation })) ?? 0;
    let sequence = start;
    for (const { observation, previousCount, ...entry } of entries) {
      if (entry.sequence <= sequence) continue;
      sequence = entry.sequence;
      const { containerName, foreignRoot } = observation;
      if (foreignRoot !== true) reported.push(observation);
      if (entry.hookCommands) hooks.set(containerName, { containerName, commands: entry.hookCommands });
      const added = { ...observation, count: observation.count - previousCount };
      const key = pathKey(observation);
      const known = byKey.get(key);
      if (known === undefined && added.count <= 0) continue;
      const merged = known === undefined ? added : mergeObservation(known, added);
      byKey.set(key, { ...merged, count: Math.min(merged.count, MAX_COUNT) });
    }
    if (sequence > start) moved.push({ nodeName, incarnation, sequence });
  }
  const isFull = addPaths(spec.rulesByContainer, reported).refused.length > 0;
  const needed = before.mergedFrom.filter(({ nodeName }) => hasAgent(nodeName) || reporting.has(nodeName));
  const status: Writable<ProposalStatus> = {
    ...before,
    observations: boundedObservations([...byKey.values()], spec.rulesByContainer),
    conditions: isFull ? setCondition(before.conditions, FULL, now) : before.conditions,
    mergedFrom: advancePositions(needed, moved),
  };
  if (isFull) status.lastFullTimestamp = now;
  if (hooks.size > 0) status.hookCommands = [...hooks.values()].slice(-MAX_CONTAINERS);
  return status;
}

/**
 * Removes the condition `Full` once learning has made up for the programs that did not fit. For that, the proposal must
 * have room, and every container must have started since a program last did not fit.
 * @param createdAtMs returns the creation time of a pod that is still running, or undefined for any other pod
 */
export function clearFull(
  { rulesByContainer }: WorkloadPolicyProposal['spec'],
  status: ProposalStatus,
  now: string,
  createdAtMs: (podName: string) => number | undefined,
): ProposalStatus {
  if (!status.conditions.some(({ type }) => type === FULL_CONDITION)) return status;
  // Releases up to 0.10.0 stored no time, so a program may have been left out until now.
  const { lastFullTimestamp = now, ...others } = status;
  const fullMs = Date.parse(lastFullTimestamp);
  const isComplete = (container: string): boolean => {
    const own = status.observations.filter(
      (each) => each.containerName === container && each.foreignRoot !== true,
    );
    const starts = own.filter(({ callers = [] }) => callers.some(({ caller }) => caller === FIRST_PROGRAM));
    const startMs = Math.max(...starts.map(({ lastSeen }) => Date.parse(lastSeen)));
    // The agent may have left a program of that start out just before a user made room.
    const sinceStart = own.filter(({ lastSeen }) => Date.parse(lastSeen) >= startMs);
    return startMs > fullMs && addPaths(rulesByContainer, sinceStart).added.length === 0;
  };
  // A probe can run the program of the entrypoint again, so a recent exec alone does not prove a start.
  const hasOldPod = status.observations.some(({ pods }) =>
    pods.some((name) => (createdAtMs(name) ?? Infinity) < fullMs),
  );
  const hasRoom = addPaths(rulesByContainer, [FURTHER_PATH]).refused.length === 0;
  if (!hasRoom || hasOldPod || !rulesByContainer.keys().every(isComplete))
    return { ...status, lastFullTimestamp };
  return { ...others, conditions: status.conditions.filter(({ type }) => type !== FULL_CONDITION) };
}
