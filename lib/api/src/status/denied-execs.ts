import { execsOfViolations, simulate } from '../learning/simulation.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';

/** A recorded exec that protect mode denies. */
export interface DeniedExec {
  readonly container: string;
  readonly executable: string;
  readonly occurrences: number;
  /** An agent found it among the running processes. */
  readonly wasRunning: boolean;
}

/** The recorded execs that a policy denies. An acknowledgement does not allow an executable. */
export function deniedExecs({ spec, status }: WorkloadPolicy): readonly DeniedExec[] {
  if (status === undefined) return [];
  const records = [...status.violations, ...status.acknowledgedViolations.map(({ violation }) => violation)];
  const running = records.filter(({ origin }) => origin === 'snapshot');
  return simulate(spec, execsOfViolations(records))
    .execs.filter(({ decision }) => decision.outcome === 'violation' && decision.action === 'protect')
    .map(({ containerName, executablePath, occurrences }) => ({
      container: containerName,
      executable: executablePath || 'further executables',
      occurrences,
      wasRunning: running.some(
        (each) => each.containerName === containerName && each.executablePath === executablePath,
      ),
    }));
}
