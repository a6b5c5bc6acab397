// Merges the observations of the agents into the status of a proposal. The status stores a position for each agent with
// the counts, so an entry that is read twice counts once.
import { setCondition } from '../resources/condition.ts';
import {
  addPaths,
  FULL,
  mergeObservation,
  observationKey,
  boundedObservations,
} from '../learning/learned-paths.ts';
import { MAX_CONTAINERS } from '../resources/limits.ts';
import {
  advancePositions,
  positionsByKey,
  sequenceKey,
  type MergePosition,
} from '../resources/merge-position.ts';
import type {
  Observation,
  WorkloadPolicyProposal,
  HookCommand,
} from '../resources/workload-policy-proposal.ts';
import type { Writable } from '../base/writable.ts';

/** Counts saturate here. */
const MAX_COUNT = 2 ** 52;

/** A cumulative entry: its count minus `previousCount` is new. */
export interface ObservationEntry {
  readonly sequence: number;
  readonly observation: Observation;
  readonly previousCount: number;
  readonly hookCommands?: readonly HookCommand[];
}

/** Entries of one sequence that concern one proposal, in order. */
export interface ObservationBatch {
  readonly nodeName: string;
  readonly incarnation: string;
  readonly entries: readonly ObservationEntry[];
}

type ProposalStatus = NonNullable<WorkloadPolicyProposal['status']>;

const NO_STATUS: ProposalStatus = { observations: [], conditions: [], mergedFrom: [] };

/**
 * Merges observations into a proposal's status, counting each entry once. A path beyond the limits sets `Full`, and its
 * observation is the first to be dropped. `now` is RFC 3339.
 * @param hasAgent whether a node has an agent. An agent's observations end with its process, so the position of another
 * node is dropped, unless a batch of it could be merged again.
 */
export function proposalStatus(
  { spec, status: before = NO_STATUS }: Pick<WorkloadPolicyProposal, 'spec' | 'status'>,
  batches: Iterable<ObservationBatch>,
  now: string,
  hasAgent: (nodeName: string) => boolean = () => true,
): ProposalStatus {
  const byKey = new Map(before.observations.map((each) => [observationKey(each), each]));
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
      const key = observationKey(observation);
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
  if (hooks.size > 0) status.hookCommands = [...hooks.values()].slice(-MAX_CONTAINERS);
  return status;
}
