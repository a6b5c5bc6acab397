// Warns of workloads whose start-up has not been monitored. Monitor mode reports only what runs, so the programs that a
// workload needs at start-up are known only if a pod has started under the rules.
import { toMs } from '../../base/kube-types.ts';
import type { Workload } from '../../model/workload.ts';
import { counted } from '../../output/named.ts';
import { toWarnings } from '../plan.ts';
import type { Warning } from '../../base/terminal.ts';

export interface CheckedWorkload extends Pick<Workload, 'pods'> {
  /** The name of the workload in messages, such as `Deployment shop/web`. */
  readonly title: string;
  /**
   * The time since which the present rules have monitored the workload, in ms since 1970. Infinity if they never have.
   */
  readonly rulesSinceMs: number;
}

/** Warns of the workloads in which no pod has been created since the present rules took effect. */
export function previewRestarts(workloads: readonly CheckedWorkload[]): readonly Warning[] {
  const titles = workloads
    .filter(({ pods, rulesSinceMs }) =>
      pods.every(({ metadata }) => toMs(metadata.creationTimestamp) < rulesSinceMs),
    )
    .map(({ title }) => title);
  if (titles.length === 0) return [];
  const subject = `${counted(titles.length, 'workload')} ${titles.length === 1 ? 'has' : 'have'}`;
  return toWarnings([
    `${subject} not started under these rules, and may fail at the next start: ${titles.join(', ')}`,
  ]);
}
