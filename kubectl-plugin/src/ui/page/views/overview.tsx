import { ALLOW_LIST_STAGES } from '../../../output/words.ts';
import { CommonPolicy, NodeList, Offer } from '../components/policy-status.tsx';
import { capitalize, Card, Heading, NamespaceLink } from '../components/elements.tsx';
import { Filters, More } from '../components/lists.tsx';
import { describeCounts, StateBar, StateTiles, totalOf } from '../components/states.tsx';
import { NoViolations, Timeline } from '../components/timeline.tsx';
import { WorkloadCard } from '../components/workloads.tsx';
import { toHref } from '../routing.ts';
import { Exceptions } from './cluster-policy.tsx';
import type { ViewOf } from '../../server/views.ts';

/** @param namespace empty for all */
export function Overview({ view, namespace }: { view: ViewOf<'overview'>; namespace: string }) {
  const { counts, allowLists, namespaces, common, exceptions, nodes, worst } = view;
  const stages = ALLOW_LIST_STAGES.filter((each) => each !== 'mixed' || allowLists?.mixed !== 0);
  return (
    <>
      <Heading
        title={`${describeCounts(counts)}${namespace && ` in ${namespace}`}`}
        lead={allowLists && `Own allow-lists in protect mode: ${allowLists.protect} of ${totalOf(counts)}`}
      />
      <StateBar counts={counts} />
      {namespace !== '' && common.length === 0 && <Offer namespace={namespace} />}
      {common.map((policy) => (
        <CommonPolicy key={policy.name} {...policy} />
      ))}
      {exceptions.length > 0 && <Exceptions rows={exceptions} />}
      <div class="overview">
        <div class="stack">
          {nodes.total > 0 && (
            <Card title="Nodes with problems">
              <NodeList nodes={nodes.rows} />
              <More paged={nodes} />
            </Card>
          )}
          <Card title="Worst violations" lead="Bars span the first and the last occurrence">
            {worst.total === 0 ? (
              <p class="empty">
                <NoViolations reporting={view.reporting} />
              </p>
            ) : (
              <Timeline groups={worst.rows} />
            )}
            <More paged={worst} href={toHref({ view: 'violations', namespace })} />
          </Card>
          {namespace === '' && (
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
          )}
        </div>
        <div class="stack">
          <StateTiles counts={counts} />
          {allowLists && (
            <Filters
              title="Own allow-list"
              parts={stages.map((each) => [each, capitalize(each), allowLists[each]])}
            />
          )}
          <WorkloadCard paged={view.workloads} />
        </div>
      </div>
    </>
  );
}
