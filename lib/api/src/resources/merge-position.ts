import { MAX_INCARNATION_CHARACTERS, MAX_MERGE_POSITIONS } from './limits.ts';
import { list, object, text, wholeNumber, type Check, type ValueOf } from '../schema/validators.ts';

/** Incarnations kept per node: during a handover, both agents are read. */
export const MAX_INCARNATIONS = 2;

/** The last entry of an agent's log that a status counts. Written together with the counts. */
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

/** Equal for positions in the same sequence. */
export function sequenceKey({ nodeName, incarnation }: Omit<MergePosition, 'sequence'>): string {
  return JSON.stringify([nodeName, incarnation]);
}

/** The highest sequence number by {@link sequenceKey}. */
export function positionsByKey(positions: readonly MergePosition[]): Map<string, number> {
  const byKey = new Map<string, number>();
  for (const each of positions) {
    const key = sequenceKey(each);
    byKey.set(key, Math.max(byKey.get(key) ?? 0, each.sequence));
  }
  return byKey;
}

/**
 * Advances positions; they never decrease. The result is ordered by last update and keeps two incarnations per node. At the
 * limit, the least recently updated positions are dropped.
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
