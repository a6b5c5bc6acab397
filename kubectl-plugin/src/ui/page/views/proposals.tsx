import type { Place } from '../../server/action-protocol.ts';
import type { ProposalRow } from '../../server/proposal-view.ts';
import { Badges, Heading, NamespaceLink, WorkloadLink } from '../components/elements.tsx';
import { Filters, Search, Table } from '../components/lists.tsx';
import { SelectionBar, useSelection } from '../components/selection.tsx';
import { describeWorkload, ProtectWorkloads } from '../components/workloads.tsx';
import { currentRoute, toHref } from '../routing.ts';
import type { ViewOf } from '../../server/views.ts';

export function Proposals({ view: { proposals, total, toReview } }: { view: ViewOf<'proposals'> }) {
  const selection = useSelection<ProposalRow>(({ workload }) => describeWorkload(workload));
  return (
    <>
      <Heading
        title="Proposals"
        lead="Review those that need a look. Select the others, and protect them together."
      >
        <Search label="Find a proposal" />
        <Filters
          parts={[
            ['', 'All', total],
            ['review', 'Need a look', toReview],
          ]}
        />
      </Heading>
      <div class="card">
        <Table
          paged={proposals}
          selection={selection}
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          empty={
            <>
              No proposal awaits review. Agents learn from pods without a policy of their own; if none
              appears, run <code>kubectl runtime-enforcer doctor</code>.
            </>
          }
          columns={{
            Proposal: (row) => <a href={toProposalHref(row)}>{row.name}</a>,
            Namespace: NamespaceLink,
            Workload: ({ workload: { namespace, kind, name } }) => (
              <WorkloadLink namespace={namespace} workload={`${kind}/${name}`}>
                {kind}/{name}
              </WorkloadLink>
            ),
            Programs: ({ programs }) => programs,
            'Look at': ({ concerns }) => (
              <p class="subject">
                <Badges tone="amber" texts={concerns} />
                {concerns.length === 0 && <span class="muted">Nothing</span>}
              </p>
            ),
          }}
        />
        <SelectionBar selection={selection}>
          <ProtectWorkloads workloads={selection.rows.map(({ workload }) => workload)} />
        </SelectionBar>
      </div>
    </>
  );
}

/** Continues a review with the next proposal of the list. */
export function NextProposal({ next }: { next: Place | undefined }) {
  return next === undefined ? null : (
    <a class="button" href={toProposalHref(next)}>
      Next proposal
    </a>
  );
}

/** Keeps the filters of the list, which determine the next proposal. */
function toProposalHref({ namespace, name }: Place): string {
  const { only, search } = currentRoute();
  return toHref({ view: 'proposal', namespace, name, only, search });
}
