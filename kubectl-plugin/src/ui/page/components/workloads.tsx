import { describeError } from '@runtime-enforcer/api/base/errors';
import { useState } from 'preact/hooks';
import { counted } from '../../../output/named.ts';
import type { ListedWorkload, WorkloadPolicyUse } from '../../../output/workload-row.ts';
import type { WorkloadPlace } from '../../server/action-protocol.ts';
import type { Paged, WorkloadList } from '../../server/protocol.ts';
import { fetchWorkloads } from '../plugin-client.ts';
import { currentRoute, toHref } from '../routing.ts';
import { ActionButton } from './action-button.tsx';
import { Card, NamespaceLink, PolicyLink, toSentence } from './elements.tsx';
import { Search, Table } from './lists.tsx';
import { SelectionBar, type Selector, useSelection } from './selection.tsx';
import { State } from './states.tsx';

const ROLES: Readonly<Record<WorkloadPolicyUse['role'], string>> = {
  named: 'Own',
  default: 'Default',
  namespace: 'Namespace',
  cluster: 'Cluster',
};

export function describeWorkload({ namespace, kind, name }: WorkloadPlace): string {
  return `${kind}/${name} in ${namespace}`;
}

export function WorkloadCard({ paged }: { paged: Paged<ListedWorkload> }) {
  const selection = useSelection(describeWorkload);
  const [error, setError] = useState<string>();
  const withList = (use: (list: WorkloadList) => void) => () => {
    setError(undefined);
    fetchWorkloads(currentRoute())
      .then(use)
      .catch((cause: unknown) => setError(describeError(cause)));
  };
  return (
    <Card
      title="Workloads"
      lead="Least protected first"
      tools={
        <div class="actions">
          <Search label="Find a workload" />
          <button onClick={withList(download)}>Download CSV</button>
        </div>
      }
    >
      {error && (
        <p class="callout red" role="alert">
          {error}
        </p>
      )}
      <WorkloadTable paged={paged} selection={selection} />
      <SelectionBar selection={selection}>
        {paged.pages > 1 && (
          <button onClick={withList(({ workloads }) => selection.add(workloads))}>
            Select all {paged.total.toLocaleString('en')}
          </button>
        )}
        <ProtectWorkloads workloads={selection.rows} />
      </SelectionBar>
    </Card>
  );
}

interface WorkloadTableProps {
  readonly paged: Paged<ListedWorkload>;
  readonly selection?: Selector<ListedWorkload>;
}

export function WorkloadTable({ paged, selection }: WorkloadTableProps) {
  return (
    <Table
      paged={paged}
      empty="No workload runs here. Deploy one, and the agents start to learn what it executes."
      selection={selection}
      keyOf={describeWorkload}
      columns={{
        Workload: ({ namespace, name, kind }) => (
          <>
            <a href={toHref({ view: 'workload', namespace, name: `${kind}/${name}` })}>
              <strong>{name}</strong>
            </a>{' '}
            <small class="inline">{kind}</small>
          </>
        ),
        Namespace: ({ namespace }) => <NamespaceLink namespace={namespace} />,
        State: ({ state, note }) => (
          <>
            <State state={state} /> <small>{toSentence(note)}</small>
          </>
        ),
        Violations: ({ namespace, name, kind, violations }) =>
          violations !== 0 && (
            <a href={toHref({ view: 'workload', namespace, name: `${kind}/${name}` })}>
              {violations === null ? 'Unknown' : `${violations} active`}
            </a>
          ),
        Policies: (row) => <PolicyLinks {...row} />,
      }}
    />
  );
}

export function PolicyLinks({ namespace, state, policies, proposal, unboundPolicy }: ListedWorkload) {
  return (
    <div class="links">
      {policies.map(({ name, role, mode }) => (
        <div key={name}>
          <PolicyLink namespace={namespace} name={name} />{' '}
          <small class="inline">
            {ROLES[role]} · {mode}
          </small>
        </div>
      ))}
      {unboundPolicy && (
        <div>
          <PolicyLink namespace={namespace} name={unboundPolicy} /> <small class="inline">Not bound</small>
        </div>
      )}
      {proposal && <a href={toHref({ view: 'proposal', namespace, name: proposal })}>Review proposal</a>}
      {policies.length === 0 && !unboundPolicy && state === 'withoutPolicy' && (
        <span class="muted">None</span>
      )}
    </div>
  );
}

/** The two steps of `protect workloads`. */
export function ProtectWorkloads({ workloads: rows }: { workloads: readonly WorkloadPlace[] }) {
  const workloads = rows.map(({ namespace, kind, name }) => ({ namespace, kind, name }));
  const [first] = workloads;
  const subject =
    first && workloads.length === 1 ? `${first.kind}/${first.name}` : counted(workloads.length, 'workload');
  return (
    <>
      <ActionButton
        look="primary"
        label="Monitor"
        subject={subject}
        action={{ kind: 'protectWorkloads', workloads, mode: 'monitor' }}
        explanation="Proposals become policies in monitor mode, and workloads are bound to them, which replaces their pods. Nothing is denied."
      />
      <ActionButton
        label="Protect"
        subject={subject}
        action={{ kind: 'protectWorkloads', workloads, mode: 'protect' }}
        explanation="Violations are denied from then on. Workloads whose violations would be denied are left out."
      />
    </>
  );
}

function download({ csv }: WorkloadList): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([csv.join('\n')], { type: 'text/csv' }));
  link.download = 'workloads.csv';
  link.click();
  URL.revokeObjectURL(link.href);
}
