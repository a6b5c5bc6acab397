import { counted } from '../../../output/named.ts';
import { Heading } from '../components/elements.tsx';
import { Filters, Search } from '../components/lists.tsx';
import { ViolationTable } from '../components/violation-table.tsx';
import { currentRoute, toHref } from '../routing.ts';
import type { ViewOf } from '../../server/views.ts';

export function Violations({ view }: { view: ViewOf<'violations'> }) {
  const route = currentRoute();
  const { groups, denied, reported, reporting } = view;
  const scope = [route.name && ` of ${route.name}`, route.namespace && ` in ${route.namespace}`].join('');
  return (
    <>
      <Heading
        title={`Violations${scope}`}
        lead={
          <>
            {denied + reported > 0 &&
              `${counted(groups.total, 'row')}. Each row combines all pods of a workload. Open a row to allow or acknowledge the violation. `}
            {scope !== '' && <a href={toHref({ view: 'violations' })}>Show all violations</a>}
          </>
        }
      >
        <Search label="Find a violation" />
        <Filters
          parts={[
            ['', 'All', denied + reported],
            ['denied', 'Denied', denied],
            ['reported', 'Reported', reported],
          ]}
        />
      </Heading>
      <div class="card">
        <ViolationTable paged={groups} reporting={reporting} />
      </div>
    </>
  );
}
