import { describeError } from '@runtime-enforcer/api/base/errors';
import { useState } from 'preact/hooks';
import { formatRelative } from '../../../base/duration.ts';
import { counted } from '../../../output/named.ts';
import { describeReadiness } from '../../../forecast/readiness-report.ts';
import { SCOPE_NAMES } from '../../../views/words.ts';
import type { Action, WorkloadRef } from '../../server/actions.ts';
import type { Paged } from '../../server/paging.ts';
import type { NamespacedMonitor, TemporaryMonitor, ShownWorkload } from '../../server/namespace-model.ts';
import type { WorkloadList } from '../../server/views.ts';
import { fetchWorkloads } from '../plugin-client.ts';
import { currentRoute, toHref } from '../routing.ts';
import { ActionButton } from './action-button.tsx';
import {
  Badge,
  capitalize,
  Card,
  Failure,
  NamespaceLink,
  PolicyLink,
  type Tone,
  toSentence,
  WorkloadLink,
} from './elements.tsx';
import { Search, Table } from './lists.tsx';
import { BULK_LABELS } from './results.tsx';
import { SelectionBar, type Selector, useSelection } from './selection.tsx';
import { State } from './states.tsx';
import { describeShell, explainState } from '../../../forecast/listed-workload.ts';
import { clusterNowMs } from '../../../base/cluster-clock.ts';

const STAGE_TONES: Readonly<Record<ShownWorkload['allowList'], Tone>> = {
  none: 'gray',
  learning: 'violet',
  unbound: 'amber',
  mixed: 'blue',
  monitor: 'blue',
  protect: 'green',
};

const PAUSE_TIMES = ['15m', '30m', '1h', '2h', '4h'];

const VERDICT_TONES = { ready: 'green', needsChange: 'amber', cannotBeJudged: 'gray' } as const;

export function describeWorkload({ namespace, kind, name }: WorkloadRef): string {
  return `${kind}/${name} in ${namespace}`;
}

export function WorkloadCard({ paged }: { paged: Paged<ShownWorkload> }) {
  const selection = useSelection(describeWorkload);
  const [error, setError] = useState<string>();
  const withList = (use: (list: WorkloadList) => void) => () => {
    setError(undefined);
    fetchWorkloads(currentRoute())
      .then(use)
      .catch((cause: unknown) => setError(describeError(cause)));
  };
  return (
    <Card
      title="Workloads"
      lead="Least protected first"
      tools={
        <div class="actions">
          <Search label="Find a workload" />
          <button onClick={withList(download)}>Download CSV</button>
        </div>
      }
    >
      {error && <Failure lines={[error]} />}
      <WorkloadTable
        paged={paged}
        selection={selection}
        empty="No workload runs here. When you deploy a workload, the agents start to learn which programs it runs."
      />
      <SelectionBar selection={selection}>
        {paged.pages > 1 && (
          <button onClick={withList(({ workloads }) => selection.add(workloads))}>
            Select all {paged.total.toLocaleString('en')}
          </button>
        )}
        <DenyShells workloads={selection.rows} />
        <ProtectWorkloads workloads={selection.rows} />
      </SelectionBar>
    </Card>
  );
}

export function WorkloadTable(props: {
  paged: Paged<ShownWorkload>;
  empty: string;
  selection?: Selector<ShownWorkload>;
}) {
  const hasCommon = props.paged.rows.some(({ policies }) => policies.some(({ role }) => role !== 'named'));
  return (
    <Table
      {...props}
      keyOf={describeWorkload}
      columns={{
        Workload: ({ namespace, name, kind }) => (
          <>
            <WorkloadLink namespace={namespace} workload={`${kind}/${name}`}>
              <strong>{name}</strong>
            </WorkloadLink>{' '}
            <small class="inline">{kind}</small>
          </>
        ),
        Namespace: NamespaceLink,
        State: (workload) => (
          <>
            <State state={workload.state} /> <MonitorBadge {...workload} /> <Readiness {...workload} />{' '}
            <div>
              <small>{describeNote(workload, 'short')}</small>
            </div>
          </>
        ),
        Violations: ({ namespace, name, kind, violations }) =>
          violations !== 0 && (
            <WorkloadLink namespace={namespace} workload={`${kind}/${name}`}>
              {violations === null ? 'Unknown' : `${violations} active`}
            </WorkloadLink>
          ),
        'Cluster and namespace policies': hasCommon ? CommonPolicies : undefined,
        'Own allow-list': AllowList,
        Shell: ({ shell, state }) => state !== 'exempt' && capitalize(describeShell(shell)),
      }}
    />
  );
}

/** Marks a workload that `unprotect --for` has switched to monitor mode for a limited time. */
export function MonitorBadge({ openUntil, openings }: ShownWorkload) {
  if (openUntil === undefined) return null;
  return (
    <>
      <Badge tone="amber">{`Monitor mode ends ${formatRelative(openUntil, clusterNowMs())}`}</Badge>{' '}
      {openings.map((opening) => (
        <EndMonitorButton {...opening} />
      ))}
    </>
  );
}

/** Renders a badge that says whether a monitored workload is ready for protect mode. A suspected attack is red. */
export function Readiness({ readiness }: ShownWorkload) {
  if (readiness === undefined) return null;
  const tone = readiness.cause === 'intrusion' ? 'red' : VERDICT_TONES[readiness.verdict];
  return <Badge tone={tone}>{capitalize(describeReadiness(readiness))}</Badge>;
}

export function describeNote(...args: Parameters<typeof explainState>): string {
  return toSentence(explainState(...args));
}

/** Renders a button that switches a workload, or else the whole namespace, to monitor mode for a limited time. */
export function PauseButton(scope: NamespacedMonitor) {
  const name = describeMonitored(scope);
  return (
    <ActionButton
      label="Pause"
      subject={`the protection of ${name}`}
      action={{ kind: 'pause', ...scope, time: '1h' }}
      explanation={`This switches ${name} to monitor mode, in every policy that applies. Violations are still reported, but no program is denied. The policies deny again by themselves when the time is over.`}
      input={{ field: 'reason', label: 'Reason' }}
      times={PAUSE_TIMES}
      isPreviewFolded
    />
  );
}

function describeMonitored({ namespace, workload }: NamespacedMonitor): string {
  return workload === undefined ? `namespace ${namespace}` : `${workload.kind} ${namespace}/${workload.name}`;
}

/** Renders a button that ends a temporary monitor mode early, in every policy that it affects. */
export function EndMonitorButton(monitor: TemporaryMonitor) {
  const { label, subject, scope, action } = toEnding(monitor);
  return (
    <ActionButton
      look="quiet"
      label={label}
      subject={subject ?? `temporary monitor mode for ${scope}`}
      action={action}
      explanation={`This ends the temporary monitor mode of ${scope}. Violations are then denied again, unless monitor mode also applies for another reason. Programs that already run are not stopped.`}
      isPreviewFolded
    />
  );
}

/** A workload can be in several temporary monitor modes at once, so the button for each kind has another label. */
function toEnding(monitor: TemporaryMonitor): {
  label: string;
  subject?: string;
  scope: string;
  action: Action;
} {
  if ('clusterPolicy' in monitor) {
    const name = monitor.clusterPolicy;
    const scope = `all namespaces of ${name}`;
    return { label: 'End everywhere', scope, action: { kind: 'endClusterPause', name } };
  }
  const ending = { scope: describeMonitored(monitor), action: { kind: 'closeOpening', ...monitor } } as const;
  if (monitor.workload !== undefined) return { label: 'End', ...ending };
  return { label: 'End in namespace', subject: monitor.namespace, ...ending };
}

/**
 * Lists the namespace's policies and the cluster policy that apply to a workload although its pods do not name them.
 */
export function CommonPolicies({ namespace, policies, managedBy }: ShownWorkload) {
  return policies
    .filter(({ role }) => role !== 'named')
    .map(({ name, role, mode }) => (
      <div key={name}>
        <PolicyLink
          namespace={namespace}
          name={name}
          managedBy={role === 'cluster' ? managedBy : undefined}
        />{' '}
        <small class="inline">
          {SCOPE_NAMES[role]} · {mode}
        </small>
      </div>
    ));
}

export function AllowList({ namespace, state, policies, proposal, unboundPolicy, allowList }: ShownWorkload) {
  const names = policies.filter(({ role }) => role === 'named').map(({ name }) => name);
  if (unboundPolicy) names.push(unboundPolicy);
  if (state === 'exempt') return null;
  return (
    <p class="subject">
      <Badge tone={STAGE_TONES[allowList]}>{capitalize(allowList)}</Badge>
      {names.map((name) => (
        <PolicyLink namespace={namespace} name={name} />
      ))}
      {proposal && <a href={toHref({ view: 'proposal', namespace, name: proposal })}>Review proposal</a>}
    </p>
  );
}

/** Offers to bind a workload to the policy that was made for it, if the workload does not use that policy yet. */
export function Unbound({ namespace, kind, name, unboundPolicy }: ShownWorkload) {
  if (unboundPolicy === undefined) return null;
  const workload = `${kind}/${name}`;
  return (
    <div class="callout amber spread">
      <p>
        <strong>One step is left.</strong> {kind} {name} does not use the policy {unboundPolicy} yet.
      </p>
      <ActionButton
        look="primary"
        label="Bind"
        subject={workload}
        action={{ kind: 'bind', namespace, name: unboundPolicy, workload }}
        explanation="This adds a label that names the policy to the pod template of the workload."
      />
    </div>
  );
}

function toSelected(rows: readonly WorkloadRef[]) {
  const workloads = rows.map(({ namespace, kind, name }) => ({ namespace, kind, name }));
  const [first] = workloads;
  const title =
    first && workloads.length === 1 ? `${first.kind}/${first.name}` : counted(workloads.length, 'workload');
  return { workloads, title };
}

/** Renders a button that runs `protect workloads --deny-shells` for the given workloads. */
export function DenyShells({ workloads: rows }: { workloads: readonly WorkloadRef[] }) {
  const { workloads, title } = toSelected(rows);
  return (
    <ActionButton
      label={BULK_LABELS.shells}
      subject={`in ${title}`}
      action={{ kind: 'protectWorkloads', workloads, mode: 'monitor', deniesShells: true }}
      explanation="This gives each workload its own policy in monitor mode, and binds the workload to that policy, which replaces its pods. The policy allows the files of the images, and reports every unlisted shell command of the application. Its rules apply to all containers of the pods, including sidecars."
    />
  );
}

/** Renders two buttons that run `protect workloads` for the given workloads: in monitor mode, and in protect mode. */
export function ProtectWorkloads({ workloads: rows }: { workloads: readonly WorkloadRef[] }) {
  const { workloads, title } = toSelected(rows);
  const subject = `of ${title}`;
  return (
    <>
      <ActionButton
        label={BULK_LABELS.monitor}
        subject={subject}
        action={{ kind: 'protectWorkloads', workloads, mode: 'monitor' }}
        explanation="This promotes the proposal of each workload to a policy in monitor mode, and binds the workload to that policy, which replaces its pods. The new policies deny nothing. The policies of the cluster and the namespace stay as they are."
      />
      <ActionButton
        label={BULK_LABELS.protect}
        subject={subject}
        action={{ kind: 'protectWorkloads', workloads, mode: 'protect' }}
        explanation="This switches the policy of each workload to protect mode, which denies every program and shell command that the policy does not allow. A workload is left out if it has violations that protect mode would deny."
      />
    </>
  );
}

function download({ csv }: WorkloadList): void {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(new Blob([csv.join('\n')], { type: 'text/csv' }));
  link.download = 'workloads.csv';
  link.click();
  URL.revokeObjectURL(link.href);
}
