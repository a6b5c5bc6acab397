import { counted } from '../../../output/named.ts';
import { STATE_NAMES, STATES, type WorkloadState } from '../../../model/workload-row.ts';
import type { StateCounts } from '../../server/namespace-model.ts';
import { amendRoute, currentRoute } from '../routing.ts';
import { Badge, capitalize, type Tone } from './elements.tsx';

const LOOKS: Readonly<Record<WorkloadState, { meaning: string; tone: Tone; isRare?: true }>> = {
  notEnforceable: { meaning: 'Policy is not in force', tone: 'red' },
  unknown: { meaning: 'Node has not reported', tone: 'gray', isRare: true },
  withoutPolicy: { meaning: 'Anything may run', tone: 'amber' },
  learning: { meaning: 'Proposal to review', tone: 'violet', isRare: true },
  monitored: { meaning: 'Violations are reported', tone: 'blue' },
  protected: { meaning: 'Violations are denied', tone: 'green' },
  exempt: { meaning: 'Runtime Enforcer itself', tone: 'gray', isRare: true },
};

/** Returns the number of workloads that can have a policy, which excludes Runtime Enforcer's own workloads. */
export function totalOf(counts: StateCounts): number {
  return STATES.reduce((sum, state) => sum + counts[state], 0) - counts.exempt;
}

/**
 * Returns the headline of the overview, such as "3 of 10 workloads are not protected". Workloads in the state "not
 * confirmed" are counted separately, because they may well be protected.
 */
export function describeCounts(counts: StateCounts): string {
  const total = totalOf(counts);
  const open = total - counts.protected - counts.unknown;
  const some = (count: number) => `${count} of ${counted(total, 'workload')} ${count === 1 ? 'is' : 'are'}`;
  if (total === 0) return counts.exempt > 0 ? 'No workload needs a policy' : 'No workloads found';
  if (counts.unknown > 0)
    return `${some(counts.unknown)} ${STATE_NAMES.unknown}${open > 0 ? `, and ${open} not protected` : ''}`;
  return open === 0 ? 'Every workload is protected' : `${some(open)} not protected`;
}

export function State({ state }: { state: WorkloadState }) {
  return <Badge tone={LOOKS[state].tone}>{capitalize(STATE_NAMES[state])}</Badge>;
}

/**
 * Renders a progress bar of protection. Protected workloads are solid, monitored ones hatched, and the rest is empty.
 */
export function StateBar({ counts }: { counts: StateCounts }) {
  const present = STATES.filter((state) => state !== 'exempt' && counts[state] > 0);
  if (present.length === 0) return null;
  const label = present.map((state) => `${capitalize(STATE_NAMES[state])}: ${counts[state]}`).join(', ');
  const width = (count: number) => `${(100 * count) / totalOf(counts)}%`;
  return (
    <div class="bar" role="img" aria-label={label} title={label}>
      <span class="green" style={{ width: width(counts.protected) }} />
      <span class="blue hatched" style={{ width: width(counts.monitored) }} />
    </div>
  );
}

/**
 * Renders a tile with the number of workloads for each state. A click on a tile filters the table by that state. A rare
 * state, such as "exempt", has a tile only while a workload is in that state or the table is filtered by it.
 */
export function StateTiles({ counts }: { counts: StateCounts }) {
  const { state: chosen } = currentRoute();
  const shown = STATES.filter((state) => !LOOKS[state].isRare || counts[state] > 0 || chosen === state);
  return (
    <div class="tiles" role="group" aria-label="Filter by state">
      {shown.map((state) => (
        <button
          key={state}
          class={`tile ${counts[state] === 0 ? 'gray' : LOOKS[state].tone}`}
          aria-pressed={chosen === state}
          onClick={() => amendRoute({ state: chosen === state ? '' : state })}
        >
          <span>{capitalize(STATE_NAMES[state])}</span> <strong>{counts[state]}</strong>{' '}
          <small>{LOOKS[state].meaning}</small>
        </button>
      ))}
    </div>
  );
}
