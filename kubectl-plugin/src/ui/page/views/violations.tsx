import { counted } from '../../../output/named.ts';
import type { ViolationsView } from '../../server/protocol.ts';
import type { Route } from '../../server/route.ts';
import { Heading } from '../components/elements.tsx';
import { Filters, Search } from '../components/lists.tsx';
import { NoViolations } from '../components/timeline.tsx';
import { ViolationTable } from '../components/violation-table.tsx';
import { toHref } from '../routing.ts';

export function Violations({ view, route }: { view: ViolationsView; route: Route }) {
  const { groups, denied, reported, reporting } = view;
  const scope = [route.name && ` of ${route.name}`, route.namespace && ` in ${route.namespace}`].join('');
  return (
    <>
      <Heading
        title={`Violations${scope}`}
        lead={
          <>
            {denied + reported > 0 &&
              `${counted(groups.total, 'row')}. A row joins the pods of a workload. Open it to allow or acknowledge. `}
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
        <ViolationTable paged={groups} empty={<NoViolations reporting={reporting} />} />
      </div>
    </>
  );
}
