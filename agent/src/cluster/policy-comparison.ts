import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { createPeriodicTask, type PeriodicTask } from '../base/periodic-task.ts';
import type { PolicyWatch } from './policy-watch.ts';

const COMPARE_MS = 300_000;

/**
 * Creates a task that periodically compares the policies in the kernel with those from the API server, and repairs
 * them.
 */
export function createPolicyComparison(parts: {
  watch: Pick<PolicyWatch, 'compare'>;
  log: Logger;
  failures: (place: string) => void;
  everyMs?: number;
}): PeriodicTask {
  const { watch, log, failures, everyMs = COMPARE_MS } = parts;
  return createPeriodicTask({
    intervalMs: everyMs,
    run() {
      const policies = watch.compare();
      for (let i = 0; i < policies; i++) failures('policy_difference');
      if (policies > 0) log.error({ policies }, 'loaded policies differ from the API server; reloading them');
    },
    onFailure(err) {
      failures('policy_comparison');
      log.warn({ err }, 'failed to compare policies; will retry');
    },
  });
}
