// Writes this node's violations into the log that the controller reads. A violation is removed from the log when its
// container has ended, or when the agent has stopped tracking it to make room for another.

import type { CumulativeLog, KeptLog } from './log/cumulative-log.ts';
import { nodeViolationKey, type NodeViolation } from './node-violation.ts';

export interface ViolationLog {
  readonly log: CumulativeLog<NodeViolation>;
  write(violation: NodeViolation): void;
  /** Declares that a container will have no more violations. Its entries are deleted once they are acknowledged. */
  ended(containerId: string): void;
  /**
   * Returns the logged violations of the containers that have not ended, so that a restarted agent can continue them.
   */
  recovered(): NodeViolation[];
}

/**
 * Creates the writer of the violation log.
 * @param options.onChange called with each violation that is new or has occurred again, and with the number of new
 * occurrences. Occurrences that the previous agent counted are not reported again.
 */
export function createViolationLog(options: {
  log: KeptLog<NodeViolation>;
  onChange?: (violation: NodeViolation, occurrences: number) => void;
}): ViolationLog {
  const { log, onChange } = options;
  /**
   * The key under which the log stores each violation, looked up by container ID and then by {@link nodeViolationKey}.
   * The two keys can differ. For example, a log from an earlier release has keys without the policy's name.
   */
  const keysByContainer = new Map<string, Map<string, string>>();

  const remember = (violation: NodeViolation, key: string): void => {
    keysByContainer
      .getOrInsertComputed(violation.containerId, () => new Map())
      .set(nodeViolationKey(violation), key);
  };
  for (const [key, violation] of log.values()) remember(violation, key);

  const put = (key: string, violation: NodeViolation): void => {
    const previous = log.get(key);
    // A count can decrease: the `overflow` record counts occurrences whose executable is not known, and loses some when
    // their executable becomes known. Ignore the decrease, because the higher count has already been reported.
    const added = violation.occurrences - (previous?.occurrences ?? 0);
    if (added < 0) return;
    const value =
      previous === undefined
        ? violation
        : { ...violation, firstObservedTimestamp: earliest(previous, violation) };
    remember(violation, key);
    log.put(key, value);
    if (added > 0) onChange?.(value, added);
  };

  return {
    log,
    write({ displaced, ...violation }) {
      const identity = nodeViolationKey(violation);
      // The agent can stop tracking a violation to make room for another, which sets `displaced`. If that violation
      // recurs, its count starts again from zero, while the log may still hold the old count. Appending
      // `displacedCount` gives the new count a key of its own, so that it does not overwrite the old one.
      const key =
        keysByContainer.get(violation.containerId)?.get(identity) ??
        `${identity}${violation.displacedCount ?? ''}`;
      if (displaced !== true) {
        put(key, violation);
        return;
      }
      if (log.get(key)?.occurrences !== violation.occurrences) put(key, violation);
      log.remove(key);
      keysByContainer.get(violation.containerId)?.delete(identity);
    },
    ended(containerId) {
      for (const key of keysByContainer.get(containerId)?.values() ?? []) log.remove(key);
      keysByContainer.delete(containerId);
    },
    recovered: () => Array.from(log.values(), ([, violation]) => violation),
  };
}

function earliest(previous: NodeViolation, violation: NodeViolation): string {
  const [one, other] = [previous.firstObservedTimestamp, violation.firstObservedTimestamp];
  return Date.parse(one) <= Date.parse(other) ? one : other;
}
