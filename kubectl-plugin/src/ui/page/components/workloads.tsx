import { counted } from '../../../output/named.ts';
import {
  STATE_NAMES,
  STATES,
  type WorkloadPolicyUse,
  type WorkloadRow,
  type WorkloadState,
} from '../../../output/workload-row.ts';
import type { Paged, Route, StateCounts } from '../../server/protocol.ts';
import { amendRoute, toHref } from '../routing.ts';
import { Badge, Card, NamespaceLink, PolicyLink, type Tone, toSentence } from './elements.tsx';
import { Search, Table } from './lists.tsx';

const LOOKS: Readonly<Record<WorkloadState, { meaning: string; tone: Tone; isRare?: true }>> = {
  notEnforceable: { meaning: 'The policy is not in force', tone: 'red' },
  unknown: { meaning: 'The node has not confirmed', tone: 'gray', isRare: true },
  withoutPolicy: { meaning: 'Anything may run', tone: 'amber' },
  learning: { meaning: 'A proposal awaits review', tone: 'violet' },
  monitored: { meaning: 'Violations are reported', tone: 'blue' },
  protected: { meaning: 'Violations are denied', tone: 'green' },
  exempt: { meaning: 'Runtime Enforcer itself', tone: 'gray', isRare: true },
};

const ROLES: Readonly<Record<WorkloadPolicyUse['role'], string>> = {
  named: 'Own',
  default: 'Default',
  namespace: 'Namespace',
  cluster: 'Cluster',
};

function titleOf(state: WorkloadState): string {
  return STATE_NAMES[state].replace(/^./, (letter) => letter.toUpperCase());
}

/** The workloads that can have a policy. */
export function totalOf(counts: StateCounts): number {
  return STATES.reduce((sum, state) => sum + counts[state], 0) - counts.exempt;
}

/** Answers "what is unprotected?" in one sentence. */
export function describeCounts(counts: StateCounts): string {
  const total = totalOf(counts);
  const open = total - counts.protected;
  if (total === 0) return counts.exempt > 0 ? 'No workload needs a policy' : 'No workloads found';
  if (open === 0) return 'Every workload is protected';
  return `${open} of ${counted(total, 'workload')} ${open === 1 ? 'is' : 'are'} not protected`;
}

export function StateBar({ counts }: { counts: StateCounts }) {
  const present = STATES.filter((state) => state !== 'exempt' && counts[state] > 0);
  if (present.length === 0) return null;
  const label = present.map((state) => `${titleOf(state)}: ${counts[state]}`).join(', ');
  return (
    <div class="bar" role="img" aria-label={label} title={label}>
      {present.map((state) => (
        <span key={state} class={LOOKS[state].tone} style={{ flexGrow: counts[state] }} />
      ))}
    </div>
  );
}

/** The number of workloads in each state. A tile filters the table. */
export function StateTiles({ counts, route }: { counts: StateCounts; route: Route }) {
  return (
    <div class="tiles" role="group" aria-label="Filter by state">
      {STATES.filter((state) => !LOOKS[state].isRare || counts[state] > 0 || route.state === state).map(
        (state) => (
          <button
            key={state}
            class={`tile ${counts[state] === 0 ? 'gray' : LOOKS[state].tone}`}
            aria-pressed={route.state === state}
            onClick={() => amendRoute({ state: route.state === state ? '' : state })}
          >
            <span>{titleOf(state)}</span> <strong>{counts[state]}</strong>{' '}
            <small>{LOOKS[state].meaning}</small>
          </button>
        ),
      )}
    </div>
  );
}

export function WorkloadCard({ paged }: { paged: Paged<WorkloadRow> }) {
  return (
    <Card title="Workloads" lead="Least protected first" tools={<Search label="Find a workload" />}>
      <WorkloadTable paged={paged} empty="No workload matches." />
    </Card>
  );
}

export function WorkloadTable({ paged, empty }: { paged: Paged<WorkloadRow>; empty: string }) {
  return (
    <Table
      paged={paged}
      empty={empty}
      keyOf={({ namespace, kind, name }) => `${namespace}/${kind}/${name}`}
      columns={{
        Workload: ({ name, kind, pods }) => (
          <>
            <strong>{name}</strong>{' '}
            <small>
              {kind}
              {pods > 0 && kind !== 'Pod' && ` · ${counted(pods, 'pod')}`}
            </small>
          </>
        ),
        Namespace: ({ namespace }) => <NamespaceLink namespace={namespace} />,
        State: ({ state, note }) => (
          <>
            <Badge tone={LOOKS[state].tone}>{titleOf(state)}</Badge> <small>{toSentence(note)}</small>
          </>
        ),
        Policies: (row) => <NextStep {...row} />,
      }}
    />
  );
}

function NextStep({ namespace, state, policies, proposal, unboundPolicy }: WorkloadRow) {
  return (
    <div class="links">
      {policies.map(({ name, role, mode }) => (
        <div key={name}>
          <PolicyLink namespace={namespace} name={name} />{' '}
          <small>
            {ROLES[role]} · {mode}
          </small>
        </div>
      ))}
      {unboundPolicy && (
        <div>
          <PolicyLink namespace={namespace} name={unboundPolicy} /> <small>Not bound</small>
        </div>
      )}
      {proposal && (
        <a class="button" href={toHref({ view: 'proposal', namespace, name: proposal })}>
          Review proposal
        </a>
      )}
      {policies.length === 0 && !unboundPolicy && state === 'withoutPolicy' && (
        <span class="muted">None</span>
      )}
    </div>
  );
}
