import type { OverviewView } from '../../server/protocol.ts';
import type { Route } from '../../server/route.ts';
import { Card, Heading, NamespaceLink } from '../components/elements.tsx';
import { More } from '../components/lists.tsx';
import { NodeList } from '../components/policy-status.tsx';
import { describeCounts, StateBar, StateTiles, totalOf } from '../components/states.tsx';
import { NoViolations, Timeline } from '../components/timeline.tsx';
import { WorkloadCard } from '../components/workloads.tsx';
import { toHref } from '../routing.ts';

export function Overview({ view, route }: { view: OverviewView; route: Route }) {
  const { counts, workloads, namespaces, nodes, worst } = view;
  return (
    <>
      <Heading title={describeCounts(counts)} />
      <StateBar counts={counts} />
      <div class="overview">
        <Card title="Worst violations" lead="Bars span the first and the last occurrence">
          {worst.total === 0 ? (
            <p class="empty">
              <NoViolations reporting={view.reporting} />
            </p>
          ) : (
            <Timeline groups={worst.rows} />
          )}
          <More paged={worst} href={toHref({ view: 'violations' })} />
        </Card>
        <div class="stack">
          <StateTiles counts={counts} route={route} />
          <WorkloadCard paged={workloads} />
        </div>
        <div class="stack">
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
            <More paged={namespaces} href={toHref({ view: 'namespaces' })} />
          </Card>
        </div>
      </div>
    </>
  );
}
