import type { Route, ViolationGroup, ViolationsView } from '../../server/protocol.ts';
import { ActionButton } from '../components/action-button.tsx';
import {
  Ago,
  Badge,
  Card,
  Facts,
  Heading,
  Names,
  NamespaceLink,
  PolicyLink,
  toSentence,
} from '../components/elements.tsx';
import { Pager, Search } from '../components/lists.tsx';
import { Verdict } from '../components/timeline.tsx';

export function Violations({ view: { groups }, route }: { view: ViolationsView; route: Route }) {
  const byWorkload = Map.groupBy(groups.rows, ({ namespace, workload }) => `${namespace}/${workload}`);
  return (
    <>
      <Heading
        title={route.name === '' ? 'Violations' : `Violations of ${route.name}`}
        lead="Allow what belongs to the workload. Acknowledge the rest with a reason."
      >
        <Search label="Find a violation" />
      </Heading>
      {groups.total === 0 && (
        <p class="card empty">{route.search === '' ? 'No active violations.' : 'No violation matches.'}</p>
      )}
      {Array.from(byWorkload, ([key, rows]) => (
        <WorkloadViolations key={key} groups={rows} />
      ))}
      <Pager paged={groups} />
    </>
  );
}

function WorkloadViolations({ groups }: { groups: readonly ViolationGroup[] }) {
  if (groups[0] === undefined) return null;
  const { workload, namespace } = groups[0];
  return (
    <Card
      title={workload}
      lead={
        <>
          In <NamespaceLink namespace={namespace} />
        </>
      }
    >
      <ul class="rows">
        {groups.map((group) => (
          <Violation key={group.key} group={group} />
        ))}
      </ul>
    </Card>
  );
}

function Violation({ group }: { group: ViolationGroup }) {
  const { executable, container, namespace, policies, danger, reason } = group;
  return (
    <li>
      <div>
        <p class="subject">
          <code>{executable}</code> <Verdict action={group.action} occurrences={group.occurrences} />
          {reason !== 'Unlisted' && <Badge tone="gray">{reason}</Badge>}
          {danger && <Badge tone="amber">{danger}</Badge>}
        </p>
        {group.advice.map((text) => (
          <p class="muted">{toSentence(text)}.</p>
        ))}
        <Facts
          facts={{
            'First seen': <Ago time={group.firstSeen} />,
            'Last seen': <Ago time={group.lastSeen} />,
            Parent: <Names names={group.parents} />,
            Container: container,
            Violates: policies.map(({ name }, index) => (
              <>
                {index > 0 && ', '}
                <PolicyLink namespace={namespace} name={name} />
              </>
            )),
            Pod: <Names names={group.pods} />,
            Image: <Names names={group.images} />,
          }}
        />
      </div>
      <div class="actions">
        <ActionButton
          label="Allow"
          subject={executable}
          action={group.allow}
          obstacle={group.notAllowable}
          explanation={`Container ${container} may then start it in every pod of ${policies.map(({ name }) => name).join(' and ')} in this namespace.`}
        />
        <ActionButton
          label="Acknowledge"
          subject={executable}
          action={{ kind: 'acknowledge', namespace, policies, reason: '' }}
          input={{ field: 'reason', label: 'Reason' }}
          explanation="The violation leaves this list, and your reason is recorded. The allow-list does not change."
        />
      </div>
    </li>
  );
}
