import { Card, Heading, Item } from '../components/elements.tsx';
import { More } from '../components/lists.tsx';
import { State } from '../components/states.tsx';
import { NextSteps, ViolationTable } from '../components/violation-table.tsx';
import {
  AllowList,
  CommonPolicies,
  DenyShells,
  describeNote,
  MonitorBadge,
  PauseButton,
  ProtectWorkloads,
  Readiness,
  Unbound,
} from '../components/workloads.tsx';
import type { ViewOf } from '../../server/views.ts';

export function Workload({
  view: { workload, violations, pods, hasAllowListStep },
}: {
  view: ViewOf<'workload'>;
}) {
  const { namespace, kind, name, state, policies } = workload;
  const reporting = policies.length > 0 ? 'complete' : 'noPolicy';
  const lacksPolicy = state !== 'exempt' && ['none', 'learning'].includes(workload.allowList);
  const canDeny = workload.openUntil !== undefined || policies.some(({ mode }) => mode !== 'monitor');
  const isManaged = policies.some(({ role, mode }) => role === 'cluster' && mode !== 'monitor');
  return (
    <>
      <Heading
        title={name}
        above={`${kind} in`}
        namespace={namespace}
        lead={
          <>
            <State state={state} /> <MonitorBadge {...workload} /> <Readiness {...workload} />{' '}
            {describeNote(workload)}
          </>
        }
      >
        {canDeny && <PauseButton namespace={namespace} workload={{ kind, name }} isManaged={isManaged} />}
        {lacksPolicy && <DenyShells workloads={[workload]} />}
        {hasAllowListStep && <ProtectWorkloads workloads={[workload]} />}
      </Heading>
      <Unbound {...workload} />
      {workload.readiness?.step !== undefined && (
        <Card title="Next step">
          <div class="padded">
            <NextSteps
              title="This workload stays in monitor mode until it is ready"
              advice={workload.readiness.step.advice}
            />
          </div>
        </Card>
      )}
      <Card
        title="Violations"
        lead={violations.total > 0 && 'Open a row to allow or acknowledge the violation'}
      >
        <ViolationTable
          isOfOneWorkload
          paged={violations}
          reporting={workload.violations === null ? 'unreadable' : reporting}
        />
      </Card>
      <div class="columns">
        <Card title="Policies">
          <div class="padded links">
            <CommonPolicies {...workload} />
            <div class="subject">
              Own allow-list: <AllowList {...workload} />
            </div>
          </div>
        </Card>
        <Card title="Pods">
          {pods.total === 0 && (
            <p class="empty">
              No pod of this workload was found. The state above is derived from its pod template.
            </p>
          )}
          <ul class="rows">
            {pods.rows.map((pod) => (
              <Item
                key={pod.name}
                title={<strong>{pod.name}</strong>}
                note={[pod.node || 'Not scheduled', pod.note].filter(Boolean).join(' · ')}
              >
                <State state={pod.state} />
              </Item>
            ))}
          </ul>
          <More paged={pods} />
        </Card>
      </div>
    </>
  );
}
