import { MAX_INCARNATION_CHARACTERS, MAX_MERGE_POSITIONS } from './limits.ts';
import { list, object, text, wholeNumber, type Check, type ValueOf } from '../schema/validators.ts';

/**
 * The most agent logs per node for which a status remembers the last report that it includes. Two are needed during an
 * upgrade, when the controller reads the logs of both the old and the new agent.
 */
export const MAX_INCARNATIONS = 2;

/**
 * Marks the last report in one agent's log that a status includes, so that the controller counts no report twice.
 * `incarnation` is the ID of the log, and `sequence` is the number of that report. The controller writes the position
 * and the counts in the same update.
 */
export type MergePosition = ValueOf<typeof position>;

const position = object(
  {
    nodeName: text({ max: 253 }),
    incarnation: text({ max: MAX_INCARNATION_CHARACTERS }),
    sequence: wholeNumber({ min: 0 }),
  },
  {},
);

export const mergePositions: Check<MergePosition[]> = list(position, { max: MAX_MERGE_POSITIONS });

/** Returns a map key that identifies one log of one node. */
export function sequenceKey({ nodeName, incarnation }: Omit<MergePosition, 'sequence'>): string {
  return JSON.stringify([nodeName, incarnation]);
}

/** Returns the highest counted entry of each log, by {@link sequenceKey}. */
export function positionsByKey(positions: readonly MergePosition[]): Map<string, number> {
  const byKey = new Map<string, number>();
  for (const each of positions) {
    const key = sequenceKey(each);
    byKey.set(key, Math.max(byKey.get(key) ?? 0, each.sequence));
  }
  return byKey;
}

/**
 * Updates the positions up to which a status has counted the agents' logs. A position never moves backwards. The most
 * recently updated positions come last. The oldest are dropped if there are more than two for one node, or more than
 * {@link MAX_MERGE_POSITIONS} in total.
 */
export function advancePositions(
  positions: readonly MergePosition[],
  moved: readonly MergePosition[],
): readonly MergePosition[] {
  if (moved.length === 0) return positions;
  const byKey = new Map(positions.map((each) => [sequenceKey(each), each]));
  for (const each of moved) {
    const key = sequenceKey(each);
    const known = byKey.get(key);
    byKey.delete(key);
    byKey.set(key, known !== undefined && known.sequence > each.sequence ? known : each);
  }
  const perNode = new Map<string, number>();
  const kept = [...byKey.values()].reverse().filter(({ nodeName }) => {
    const count = (perNode.get(nodeName) ?? 0) + 1;
    perNode.set(nodeName, count);
    return count <= MAX_INCARNATIONS;
  });
  return kept.slice(0, MAX_MERGE_POSITIONS).reverse();
}
