import { counted } from '../../../output/named.ts';
import { describeWorkload } from '@runtime-enforcer/api/resources/workload';
import { SCOPE_NAMES } from '../../../views/words.ts';
import { ActionButton } from '../components/action-button.tsx';
import {
  ModeSwitch,
  NodeProblems,
  SuggestedPolicy,
  POLICY_COLUMNS,
  PolicyFacts,
} from '../components/policy-status.tsx';
import {
  Ago,
  Badge,
  Card,
  Heading,
  Item,
  NamespaceLink,
  Path,
  PolicyLink,
  Warnings,
} from '../components/elements.tsx';
import { More, Search, Table } from '../components/lists.tsx';
import { RulesCard } from '../components/rules.tsx';
import { ViolationTable } from '../components/violation-table.tsx';
import { EndMonitorButton, Unbound, WorkloadTable } from '../components/workloads.tsx';
import { NextProposal } from './proposal.tsx';
import type { ViewOf } from '../../server/views.ts';
import type { ExceptionRow, PolicyRow } from '../../server/policy-view.ts';
import { toHref } from '../routing.ts';
import { pluginPrefix } from '../plugin-client.ts';

export function Policies({ view }: { view: ViewOf<'policies'> }) {
  return (
    <>
      <Heading title="Policies">
        <Search label="Find a policy" />
      </Heading>
      {view.offersCluster && <SuggestedPolicy />}
      <div class="card">
        <Table
          paged={view.policies}
          empty="No policy exists yet. Promote a proposal, or open a namespace on the overview to protect it."
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          columns={{
            Policy: PolicyLink,
            Scope: ({ role }) => SCOPE_NAMES[role],
            Namespace: ({ namespace }) => namespace && <NamespaceLink namespace={namespace} />,
            ...POLICY_COLUMNS,
          }}
        />
      </div>
    </>
  );
}

export function Policy({ view }: { view: ViewOf<'policy'> }) {
  const { policy, nodes, acknowledged } = view;
  return (
    <>
      <PolicyHeading view={view} />
      {view.unbound.map((workload) => (
        <Unbound {...workload} />
      ))}
      <Warnings texts={view.warnings} />
      <div class="columns">
        <div class="stack">
          <Card title="Workloads">
            <WorkloadTable
              paged={view.workloads}
              empty={
                policy.role === 'named'
                  ? `No workload uses this policy. To bind a workload, run: ${pluginPrefix()} bind KIND/NAME ${policy.name} -n ${policy.namespace}`
                  : 'This policy applies to no workload yet. It will apply to new pods of the namespace, which need no label for that.'
              }
            />
          </Card>
          {view.containers.map((rules) => (
            <RulesCard key={rules.container} policy={policy} rules={rules} />
          ))}
          {view.exceptions.length > 0 && <Exceptions rows={view.exceptions} />}
        </div>
        <div class="stack">
          <NodeProblems nodes={nodes} />
          <DeniedPrograms view={view} />
          {acknowledged.length > 0 && <AcknowledgedViolations view={view} />}
        </div>
      </div>
    </>
  );
}

/**
 * Renders the heading of a policy's view. A cluster policy's copy in a namespace is shown under the cluster policy's
 * name, and has no button for the mode, because the mode can be changed only in the cluster policy.
 */
function PolicyHeading({ view }: { view: ViewOf<'policy'> }) {
  const { policy } = view;
  const { name, namespace, managedBy, role } = policy;
  const trial = role === 'trial' ? 'Trial of ' : '';
  const ofCluster = (
    <>
      Cluster policy <PolicyLink {...policy} /> in
    </>
  );
  return (
    <Heading
      title={managedBy ? `${trial}${managedBy} in ${namespace}` : name}
      above={managedBy ? ofCluster : 'Policy in'}
      namespace={namespace}
      lead={<PolicyFacts {...view} />}
    >
      {managedBy === undefined && <ModeSwitch {...policy} />}
      <NextProposal next={view.next} />
    </Heading>
  );
}

function DeniedPrograms({ view: { policy, denied, undecided } }: { view: ViewOf<'policy'> }) {
  return (
    <Card
      title={
        policy.mode === 'protect'
          ? 'Programs that will be denied when they next start'
          : 'Programs that protect mode would deny'
      }
      lead="These programs are known from violations, from learning, or from the specs of the pods"
      tools={<POLICY_COLUMNS.Violations {...policy} />}
    >
      {denied.length === 0 && (
        <p class="empty">
          {policy.violations === null
            ? 'The status of this policy cannot be read.'
            : 'No such program is known.'}
        </p>
      )}
      <Programs files={denied} />
      {undecided.length > 0 && (
        <div role="group" aria-label="Programs that may be allowed">
          <h3 class="band">
            The following programs may be allowed. That depends on facts that were not recorded, such as
            whether the file is from the image.
          </h3>
          <Programs files={undecided} />
        </div>
      )}
    </Card>
  );
}

function Programs({ files }: { files: ViewOf<'policy'>['denied'] }) {
  return (
    <ul class="rows">
      {files.map(({ file, container, remarks }) => (
        <Item title={<Path path={file} />} note={`Container ${container} · ${remarks}`} />
      ))}
    </ul>
  );
}

function AcknowledgedViolations({ view: { acknowledged } }: { view: ViewOf<'policy'> }) {
  return (
    <Card title="Acknowledged violations">
      <ul class="rows">
        {acknowledged.map(({ violation, reason, acknowledgedAt, acknowledgedBy }) => (
          <Item title={<Path path={violation.executablePath} />} note={reason}>
            <span class="muted">
              {acknowledgedBy && `By ${acknowledgedBy}, `}
              <Ago time={acknowledgedAt} />
            </span>
          </Item>
        ))}
      </ul>
    </Card>
  );
}

export function ClusterPolicy({ view }: { view: ViewOf<'cluster'> }) {
  const { policy, rules, trial } = view;
  return (
    <>
      <Heading title={policy.name} above="Cluster policy" lead={<PolicyFacts {...view} />}>
        {rules && <ModeSwitch {...policy} />}
      </Heading>
      <Warnings texts={view.warnings} />
      <StillDenying paged={view.stillDenying} />
      {rules ? (
        <div class="columns">
          <Exceptions rows={view.exceptions} />
          <div class="stack">
            <RulesCard policy={policy} rules={{ ...rules, title: 'Rules of every container' }} />
            {trial && (
              <RulesCard
                policy={policy}
                rules={{ ...trial.rules, title: 'Rules of the trial, which only report violations' }}
              />
            )}
          </div>
        </div>
      ) : (
        <p class="callout gray">
          {view.isForbidden
            ? 'You may not watch clusterworkloadpolicies, so the exceptions of this policy are not shown. Ask an administrator for the ClusterRole runtime-enforcer-cluster-policy-viewer (its prefix depends on the Helm release).'
            : 'The cluster policy cannot be read, so its exceptions are not shown.'}{' '}
          Open a namespace for the rules that apply there.
        </p>
      )}
      {trial && <TrialViolations policy={policy} trial={trial} />}
      <Card
        title="Namespaces"
        lead="Open a namespace to see its nodes, and the rules that apply there with its exceptions"
      >
        <Table
          paged={view.managed}
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          empty="This cluster policy applies to no namespace that this page shows."
          columns={{
            Namespace: ({ namespace, name }) => (
              <a href={toHref({ view: 'policy', namespace, name })}>{namespace}</a>
            ),
            ...POLICY_COLUMNS,
          }}
        />
      </Card>
    </>
  );
}

function StillDenying({ paged }: { paged: ViewOf<'cluster'>['stillDenying'] }) {
  if (paged.total === 0) return null;
  return (
    <Card
      title="Other policies that still deny programs"
      lead="To stop those denials for a limited time, open the namespace and press Pause"
    >
      <ul class="rows dense">
        {paged.rows.map((policy) => (
          <li key={`${policy.namespace}/${policy.name}`}>
            <div>
              <PolicyLink {...policy} /> in <NamespaceLink namespace={policy.namespace} />
            </div>
          </li>
        ))}
      </ul>
      <More paged={paged} href={toHref({ view: 'policies', search: 'protect' })} />
    </Card>
  );
}

function TrialViolations({
  policy: { name, mode },
  trial,
}: {
  policy: PolicyRow;
  trial: NonNullable<ViewOf<'cluster'>['trial']>;
}) {
  const { violations, reporting, policyName } = trial;
  return (
    <Card
      title="Violations of the trial"
      lead="If you adopt the trial, these execs will be denied"
      tools={
        <ActionButton
          look="primary"
          label="Adopt"
          subject={`the trial of ${name}`}
          action={{ kind: 'adoptTrial', name }}
          obstacle={
            mode === 'monitor' ? 'To adopt the trial, first switch the policy to protect mode.' : undefined
          }
          explanation="The rules of the trial become part of the cluster policy, which then denies violations in every namespace that it selects. The violations of the trial are deleted. No pod restarts."
        />
      }
    >
      {reporting === undefined ? (
        <p class="empty">No namespace on this page has the trial yet, so nothing is reported.</p>
      ) : (
        <ViolationTable paged={violations} reporting={reporting} />
      )}
      {violations.total > violations.rows.length && (
        <p class="more">
          <a href={toHref({ view: 'violations', name: policyName })}>Show all violations of trials</a>
        </p>
      )}
    </Card>
  );
}

export function Exceptions({ rows }: { rows: readonly ExceptionRow[] }) {
  return (
    <Card title="Exceptions" lead="An exception changes the policy only for the containers that it names">
      <Table
        paged={{ rows, total: rows.length, page: 0, pages: 1 }}
        keyOf={(row) => String(rows.indexOf(row))}
        empty="There are no exceptions. When you allow a violation of the cluster policy, an exception is added."
        columns={{
          Namespace: ({ namespace, hasEffect }) => (
            <>
              {namespace === undefined ? (
                <span class="muted">All</span>
              ) : (
                <NamespaceLink namespace={namespace} />
              )}{' '}
              {!hasEffect && <Badge tone="amber">No effect: the policy does not apply here</Badge>}
            </>
          ),
          Container: ({ container, workload, image, containers, isBetweenRuns, hasEffect, hasEnded }) => (
            <>
              {container ?? <span class="muted">All</span>}
              {workload && <small>{`of ${describeWorkload(workload)}`}</small>}
              {image !== undefined && <small>{`with the image ${image}`}</small>}
              {hasEffect && !hasEnded && <Coverage containers={containers} isBetweenRuns={isBetweenRuns} />}
            </>
          ),
          Change: ({ changes, trial, isOpening, hasEnded }) => (
            <div class={hasEnded ? 'links ended' : 'links'}>
              {isOpening && <Badge tone={hasEnded ? 'gray' : 'amber'}>Temporary monitor mode</Badge>}
              {trial && <Badge tone="blue">On trial</Badge>}
              {changes.map((change) => (
                <code>{change}</code>
              ))}
            </div>
          ),
          Reason: ({ reason, grantedBy, until, ends, hasEnded }) => (
            <>
              <span class={reason === undefined ? 'muted' : undefined}>{reason ?? 'None given'}</span>
              {grantedBy !== undefined && <small>{`Added by ${grantedBy}`}</small>}
              {ends === undefined && (
                <div>
                  <Badge tone="amber">Never ends</Badge>
                </div>
              )}
              {ends !== undefined && !hasEnded && <small title={until}>{`Ends ${ends}`}</small>}
              {ends !== undefined && hasEnded && <Badge tone="gray">{`Ended ${ends}`}</Badge>}
            </>
          ),
          Action: (row) => !row.isCopy && <WithdrawButton row={row} />,
        }}
      />
    </Card>
  );
}

function Coverage({ containers, isBetweenRuns }: Pick<ExceptionRow, 'containers' | 'isBetweenRuns'>) {
  if (isBetweenRuns) return <small>No pod runs now, but the next pod may need this exception</small>;
  if (containers === undefined) return null;
  if (containers > 0) return <small>{`Covers ${counted(containers, 'container')}`}</small>;
  return (
    <div>
      <Badge tone="amber">Covers no container</Badge>
    </div>
  );
}

function WithdrawButton({ row }: { row: ExceptionRow }) {
  const { kind, policy: name, namespace, key, trial = false } = row;
  if (row.isClosable && namespace === undefined) return <EndMonitorButton clusterPolicy={name} />;
  if (row.isClosable && namespace !== undefined) {
    const opening = { namespace, isManaged: kind === 'ClusterWorkloadPolicy' };
    return <EndMonitorButton {...(row.workload ? { ...opening, workload: row.workload } : opening)} />;
  }
  // One workload can have several exceptions, so the button's subject also says what this exception changes.
  const [first = 'the exception', ...others] = row.changes;
  const what = others.length === 0 ? first : `${first} and ${others.length} more`;
  const place = kind === 'WorkloadPolicy' && namespace !== undefined ? { name, namespace } : { name };
  return (
    <ActionButton
      look="quiet"
      label="Withdraw"
      subject={`${what} for ${row.workload?.name ?? row.image ?? row.container ?? 'every container'} in ${namespace === undefined ? 'all namespaces' : `namespace ${namespace}`}`}
      action={{ kind: 'withdrawException', ...place, key, trial }}
      explanation="This removes the exception. Programs that already run are not stopped."
      isPreviewFolded
    />
  );
}
