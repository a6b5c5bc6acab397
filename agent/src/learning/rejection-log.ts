// Logs why a pod's programs are not learned, and logs the requests to the API server that fail during learning. A
// message that repeats is not logged every time.

import { describeError } from '@runtime-enforcer/api/base/errors';
import { RepeatFilter } from '@runtime-enforcer/api/base/repeat-filter';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { PodIdentity } from '../pods/workload-lookup.ts';
import type { Track } from './container-tracks.ts';

/** The maximum number of unsupported workload kinds that are logged. A tenant could invent any number of kinds. */
const MAX_KINDS = 100;
/** The minimum time before the same error of the API server is logged again. */
const REPEAT_MS = 10 * 60_000;
/** The minimum time between two warnings about pods that were deleted before their workload was found. */
const DELETED_REPEAT_MS = 60_000;

export interface RejectionLog {
  rejected(track: Track, identity: Extract<PodIdentity, { kind: 'rejected' }>): void;
  failed(what: string, error: unknown): void;
  /** Forgets which warnings were logged for the pods that are not in `pods`. */
  retain(pods: ReadonlySet<string>): void;
}

export function createRejectionLog(log: Logger): RejectionLog {
  const logged = new Set<string>();
  const kinds = new RepeatFilter({ maxKeys: MAX_KINDS });
  const failures = new RepeatFilter({ intervalMs: REPEAT_MS });
  const deletions = new RepeatFilter({ intervalMs: DELETED_REPEAT_MS });
  return {
    rejected({ podKey, namespace, podName, pending }, { reason, detail }) {
      if (reason === 'unsupported') {
        if (kinds.admit(detail, performance.now()) === undefined) return;
        log.warn(
          { controller: detail, namespace, podName },
          'pods of this kind of controller are not learned; add the kind to the chart value workloadKinds',
        );
        return;
      }
      if (logged.has(podKey)) return;
      logged.add(podKey);
      if (reason === 'deleted') {
        const admitted = deletions.admit(reason, performance.now());
        if (admitted === undefined) return;
        log.warn(
          { namespace, podName, executables: pending.size, otherPods: admitted.repeats },
          'pod was deleted before its workload was found; its executables are not learned',
        );
        return;
      }
      if (reason === 'forged' || reason === 'orphaned')
        log.warn({ namespace, podName, problem: detail }, 'pod is not learned');
      else log.debug({ namespace, podName, reason, problem: detail }, 'pod is not learned');
    },
    failed(what, error) {
      if (failures.admit(what, performance.now(), describeError(error)) === undefined) return;
      log.warn({ err: error, what }, 'learning cannot read from the API server; will retry');
    },
    retain(pods) {
      for (const key of logged) if (!pods.has(key)) logged.delete(key);
    },
  };
}
