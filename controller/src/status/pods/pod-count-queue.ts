// Limits the rate of status writes that only update the number of pods or their nodes. Policies take turns.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { createTokenBucket } from '@runtime-enforcer/api/base/token-bucket';
import { createWorkQueue, type WorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';

/** For all policies together, because every agent receives each write. */
const RATE = { burst: 60, refillMs: 1_000 };

/** Takes the policies whose number of pods may have changed. */
export type PodCountQueue = Pick<WorkQueue, 'add' | 'start' | 'stop'>;

export function createPodCountQueue(options: {
  readonly log: Logger;
  readonly intervalMs: number;
  /** Whether the stored number or nodes differ from the actual ones. */
  readonly isStale: (policy: string) => boolean;
  readonly write: (policy: string) => void;
}): PodCountQueue {
  const { log, intervalMs, isStale, write } = options;
  const tokens = createTokenBucket(RATE);
  /** Oldest first. */
  const stale = new Set<string>();
  const onFailure = (_: string, err: unknown): void =>
    log.error({ err }, 'counting the pods of a policy failed; will retry');

  const writes = createWorkQueue({
    process() {
      for (const policy of stale) {
        if (!tokens.take(performance.now())) return Math.ceil(tokens.waitMs(performance.now()));
        stale.delete(policy);
        write(policy);
      }
      return undefined;
    },
    onFailure,
  });
  const comparisons = createWorkQueue({
    minIntervalMs: intervalMs,
    beforeProcess: nextTurn,
    process(policy) {
      if (isStale(policy)) {
        stale.add(policy);
        writes.add('');
      } else stale.delete(policy);
      return undefined;
    },
    onFailure,
  });

  return {
    add: (policy) => comparisons.add(policy),
    start() {
      writes.start();
      comparisons.start();
    },
    async stop() {
      await Promise.all([comparisons.stop(), writes.stop()]);
    },
  };
}
