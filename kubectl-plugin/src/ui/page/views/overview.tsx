import type { OverviewView, Route } from '../../server/protocol.ts';
import { Card, Heading, NamespaceLink } from '../components/elements.tsx';
import { More } from '../components/lists.tsx';
import { NodeList } from '../components/policy-status.tsx';
import { Timeline } from '../components/timeline.tsx';
import { describeCounts, StateBar, StateTiles, totalOf, WorkloadCard } from '../components/workloads.tsx';

export function Overview({ view, route }: { view: OverviewView; route: Route }) {
  const { counts, workloads, namespaces, nodes, recent } = view;
  return (
    <>
      <Heading title={describeCounts(counts)} />
      <StateBar counts={counts} />
      <StateTiles counts={counts} route={route} />
      <div class="columns">
        <WorkloadCard paged={workloads} />
        <div class="stack">
          <Card title="Recent violations" lead="From first to last occurrence">
            <Timeline groups={recent.rows} />
            <More paged={recent} />
          </Card>
          <Card
            title="Nodes with problems"
            lead={!view.areAgentsVisible && 'As policies report them. You may not see the agents.'}
          >
            <NodeList nodes={nodes.rows} empty="No problem is reported." />
            <More paged={nodes} />
          </Card>
          <Card title="Namespaces" lead="Open one to protect all its pods">
            <ul class="rows">
              {namespaces.rows.map(({ name, counts }) => (
                <li key={name}>
                  <NamespaceLink namespace={name} />
                  <small>
                    {totalOf(counts) === 0 && counts.exempt > 0
                      ? 'Exempt'
                      : `${counts.protected} of ${totalOf(counts)} protected`}
                  </small>
                  <StateBar counts={counts} />
                </li>
              ))}
            </ul>
            <More paged={namespaces} />
          </Card>
        </div>
      </div>
    </>
  );
}
