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
  Warnings,
  toSentence,
} from '../components/elements.tsx';
import { Pager, Search } from '../components/lists.tsx';
import { Verdict } from '../components/timeline.tsx';

export function Violations({ view: { groups }, route }: { view: ViolationsView; route: Route }) {
  const byWorkload = Map.groupBy(groups.rows, ({ policy, workload }) => JSON.stringify([policy, workload]));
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
  const { workload, policy } = groups[0];
  return (
    <Card
      title={workload}
      lead={
        <>
          Policy <PolicyLink {...policy} /> in <NamespaceLink namespace={policy.namespace} />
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
  const { executable, container, policy, danger, reason } = group;
  return (
    <li>
      <div>
        <p class="subject">
          <code>{executable}</code> <Verdict action={group.action} occurrences={group.occurrences} />
          {reason !== 'Unlisted' && <Badge tone="gray">{reason}</Badge>}
          {danger && <Badge tone="amber">{danger}</Badge>}
        </p>
        {group.advice && <p class="muted">{toSentence(group.advice)}.</p>}
        <Facts
          facts={{
            'First seen': <Ago time={group.firstSeen} />,
            'Last seen': <Ago time={group.lastSeen} />,
            Parent: <Names names={group.parents} />,
            Container: container,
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
          explanation={`Container ${container} may then start it in every pod of policy ${policy.name}.`}
          details={danger && <Warnings texts={[`This program ${danger}.`]} />}
        />
        <ActionButton
          label="Acknowledge"
          subject={executable}
          action={{ kind: 'acknowledge', ...policy, ids: group.ids, reason: '' }}
          input={{ field: 'reason', label: 'Reason' }}
          explanation="The violation leaves this list, and your reason is recorded. The allow-list does not change."
        />
      </div>
    </li>
  );
}
