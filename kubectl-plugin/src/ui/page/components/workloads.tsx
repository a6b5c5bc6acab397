import { counted } from '../../../output/named.ts';
import {
  type Paged,
  type Route,
  type StateCounts,
  STATES,
  type WorkloadRow,
  type WorkloadState,
} from '../../server/protocol.ts';
import { amendRoute, toHref } from '../routing.ts';
import { Badge, Card, NamespaceLink, PolicyLink, type Tone, toSentence } from './elements.tsx';
import { Search, Table } from './lists.tsx';

const LOOKS: Readonly<Record<WorkloadState, { title: string; meaning: string; tone: Tone }>> = {
  notEnforceable: { title: 'Not enforceable', meaning: 'The policy is not in force', tone: 'red' },
  notCovered: { title: 'Not covered', meaning: 'Anything may run', tone: 'amber' },
  learning: { title: 'Learning', meaning: 'A proposal awaits review', tone: 'violet' },
  monitored: { title: 'Monitored', meaning: 'Violations are reported', tone: 'blue' },
  protected: { title: 'Protected', meaning: 'Violations are denied', tone: 'green' },
};

export function totalOf(counts: StateCounts): number {
  return STATES.reduce((sum, state) => sum + counts[state], 0);
}

/** Answers "what is unprotected?" in one sentence. */
export function describeCounts(counts: StateCounts): string {
  const total = totalOf(counts);
  const open = total - counts.protected;
  if (total === 0) return 'No workloads found';
  if (open === 0) return 'Every workload is protected';
  return `${open} of ${counted(total, 'workload')} ${open === 1 ? 'is' : 'are'} not protected`;
}

export function StateBar({ counts }: { counts: StateCounts }) {
  const present = STATES.filter((state) => counts[state] > 0);
  if (present.length === 0) return null;
  const label = present.map((state) => `${LOOKS[state].title}: ${counts[state]}`).join(', ');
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
      {STATES.map((state) => (
        <button
          class={`tile ${counts[state] === 0 ? 'gray' : LOOKS[state].tone}`}
          aria-pressed={route.state === state}
          onClick={() => amendRoute({ state: route.state === state ? '' : state })}
        >
          <span>{LOOKS[state].title}</span> <strong>{counts[state]}</strong>{' '}
          <small>{LOOKS[state].meaning}</small>
        </button>
      ))}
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
            <Badge tone={LOOKS[state].tone}>{LOOKS[state].title}</Badge> <small>{toSentence(note)}</small>
          </>
        ),
        Policy: (row) => <NextStep {...row} />,
      }}
    />
  );
}

function NextStep({ namespace, state, policies, proposal, unboundPolicy }: WorkloadRow) {
  const names = unboundPolicy === undefined ? policies : [...policies, unboundPolicy];
  return (
    <div class="links">
      {names.map((name) => (
        <PolicyLink namespace={namespace} name={name} />
      ))}
      {proposal && (
        <a class="button" href={toHref({ view: 'proposal', namespace, name: proposal })}>
          Review proposal
        </a>
      )}
      {names.length === 0 && state === 'notCovered' && <span class="muted">None</span>}
    </div>
  );
}
