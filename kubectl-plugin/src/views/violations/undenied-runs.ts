// `explain` says what would happen to the next exec. This file adds notes on the past: when the container ran
// unchecked, and when the program was found already running.
import { recordsOf } from '../../evidence/links.ts';
import { workloadOfRecord } from '@runtime-enforcer/api/resources/pod-workload';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { ExecQuery } from '../../explain/known-file.ts';
import type { ContainerEvent } from '@runtime-enforcer/api/status/workloads/pod-containers';
import type { Pod } from '../../base/kube-types.ts';
import { describeUncheckedStarts } from '../../model/pod-protection.ts';

/**
 * Returns a sentence for each time that the container ran unchecked in one of the pods. The caller must escape
 * unprintable characters before printing.
 */
export function describeGaps(
  pods: readonly Pod[],
  container: string,
  events: readonly ContainerEvent[] | undefined,
): string[] {
  return describeUncheckedStarts(pods, events, container).map(
    ({ text }) =>
      `Earlier, ${text}. During that time, the policy neither denied nor reported any program in the container. Any program could therefore have run unnoticed.`,
  );
}

/**
 * Returns a sentence for each pod in which an agent found the program at `path` already running. The agent did not see
 * who started that program, so this function ignores the caller that the user has given to `explain`.
 */
export function describeFoundRunning(exec: ExecQuery, path: string): string[] {
  const records = exec.policies
    .flatMap(recordsOf)
    .filter(
      (each) =>
        each.origin === 'snapshot' && each.executablePath === path && each.containerName === exec.container,
    )
    .filter((each) => each.podName === exec.podName || isAskedAbout(workloadOfRecord(each), exec));
  const times = new Map(
    records.map((each) => [each.podName, each.lastObservedTimestamp.replace(/\.\d+/, '')]),
  );
  return Array.from(
    times,
    ([podName, time]) =>
      `${path} was found running in pod ${podName} at ${time}. No policy stops a process that already runs. If you do not expect the program, delete the pod.`,
  );
}

function isAskedAbout(owner: WorkloadReference | undefined, { workload }: ExecQuery): boolean {
  return workload !== undefined && owner?.kind === workload.kind && owner.name === workload.name;
}
