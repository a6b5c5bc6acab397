import { execsOfViolations, simulate } from '@runtime-enforcer/api/learning/simulation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { AFTER_ALL_ENDS, rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';

/** A recorded exec that protect mode denies. */
export interface DeniedExec {
  readonly container: string;
  readonly executable: string;
  readonly occurrences: number;
  /** Whether an agent found this program already running in the container, instead of seeing the exec itself. */
  readonly wasRunning: boolean;
}

/**
 * Returns the recorded violations that the policy's current rules deny, summed up by container and executable.
 * Acknowledged violations are included, and so are execs that only a temporary exception allows.
 */
export function deniedExecs({ spec, status }: WorkloadPolicy): readonly DeniedExec[] {
  if (status === undefined) return [];
  const records = [...status.violations, ...status.acknowledgedViolations.map(({ violation }) => violation)];
  const running = records.filter(({ origin }) => origin === 'snapshot');
  const isDenied = (record: ViolationRecord): boolean => {
    const decision = decideRecorded(rulesForRecord(spec, record, AFTER_ALL_ENDS), record);
    return decision.outcome === 'violation' && decision.action === 'protect';
  };
  const denied = simulate(spec, execsOfViolations(records.filter(isDenied)), AFTER_ALL_ENDS).execs.filter(
    ({ decision }) => decision.outcome === 'violation' && decision.action === 'protect',
  );
  // `simulate` returns separate results for each caller, argument list and file state, so they are summed up here.
  const byFile = new Map<string, DeniedExec>();
  for (const { containerName, executablePath, occurrences } of denied) {
    const key = JSON.stringify([containerName, executablePath]);
    byFile.set(key, {
      container: containerName,
      executable: executablePath || 'further executables',
      occurrences: (byFile.get(key)?.occurrences ?? 0) + occurrences,
      wasRunning: running.some(
        (each) => each.containerName === containerName && each.executablePath === executablePath,
      ),
    });
  }
  return [...byFile.values()];
}
