import type { WorkloadView } from '../../server/protocol.ts';
import { Card, Heading, NamespaceLink, toSentence } from '../components/elements.tsx';
import { More } from '../components/lists.tsx';
import { Command } from '../components/preview.tsx';
import { State } from '../components/states.tsx';
import { NoViolations } from '../components/timeline.tsx';
import { ViolationTable } from '../components/violation-table.tsx';
import { PolicyLinks, ProtectWorkloads } from '../components/workloads.tsx';

export function Workload({ view: { workload, violations, pods, nextCommand } }: { view: WorkloadView }) {
  const { namespace, kind, name, state, note, policies, proposal, unboundPolicy } = workload;
  const reporting = policies.length > 0 ? 'complete' : 'noPolicy';
  const hasStep = state === 'monitored' || proposal !== undefined || unboundPolicy !== undefined;
  return (
    <>
      <Heading
        title={name}
        above={
          <>
            {kind} in <NamespaceLink namespace={namespace} />
          </>
        }
        lead={
          <>
            <State state={state} /> {toSentence(note)}
          </>
        }
      >
        {hasStep && <ProtectWorkloads workloads={[workload]} />}
      </Heading>
      <Card title="Violations">
        <ViolationTable
          paged={violations}
          empty={<NoViolations reporting={workload.violations === null ? 'unreadable' : reporting} />}
        />
      </Card>
      <div class="columns">
        <div class="stack">
          <Card title="Policies">
            <div class="padded">
              <PolicyLinks {...workload} />
            </div>
          </Card>
          {nextCommand !== undefined && (
            <Card title="Next step" lead="In a terminal">
              <div class="padded">
                <Command key={nextCommand} text={nextCommand} />
              </div>
            </Card>
          )}
        </div>
        <Card title="Pods">
          {pods.total === 0 && <p class="empty">No pod is known. The state is that of the pod template.</p>}
          <ul class="rows">
            {pods.rows.map((pod) => (
              <li key={pod.name}>
                <div>
                  <strong>{pod.name}</strong>{' '}
                  <small>{[pod.node || 'Not scheduled', pod.note].filter(Boolean).join(' · ')}</small>
                </div>
                <State state={pod.state} />
              </li>
            ))}
          </ul>
          <More paged={pods} />
        </Card>
      </div>
    </>
  );
}
