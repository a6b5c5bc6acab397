import type { WorkloadRow } from '../../../output/workload-row.ts';
import type { PoliciesView, PolicyView } from '../../server/protocol.ts';
import type { Route } from '../../server/route.ts';
import { ActionButton } from '../components/action-button.tsx';
import { Ago, Card, Heading, NamespaceLink, PolicyLink, Warnings } from '../components/elements.tsx';
import { Search, Table } from '../components/lists.tsx';
import { DeniedCard, Mode, ModeSwitch, NodeList, Rollout, Usage } from '../components/policy-status.tsx';
import { RulesCard } from '../components/rules.tsx';
import { WorkloadTable } from '../components/workloads.tsx';
import { toHref } from '../routing.ts';
import { NextProposal } from './proposals.tsx';

export function Policies({ view }: { view: PoliciesView }) {
  return (
    <>
      <Heading title="Policies">
        <Search label="Find a policy" />
      </Heading>
      <div class="card">
        <Table
          paged={view.policies}
          empty={
            <>
              No policy exists yet. <a href={toHref({ view: 'proposals' })}>Promote a proposal</a>, or{' '}
              <a href={toHref({ view: 'namespaces' })}>protect a namespace</a>.
            </>
          }
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          columns={{
            Policy: ({ namespace, name, managedBy }) => (
              <>
                <PolicyLink namespace={namespace} name={name} />{' '}
                {managedBy && <small class="inline">Managed by {managedBy}</small>}
              </>
            ),
            Namespace: ({ namespace }) => <NamespaceLink namespace={namespace} />,
            Mode: ({ mode }) => <Mode mode={mode} />,
            Pods: (row) => <Usage {...row} />,
            Nodes: (row) => <Rollout {...row} />,
            Violations: ({ namespace, name, violations }) =>
              violations === 0 ? (
                <span class="muted">None</span>
              ) : (
                <a href={toHref({ view: 'violations', namespace, name })}>
                  {violations === null ? 'Unknown' : `${violations} active`}
                </a>
              ),
          }}
        />
      </div>
    </>
  );
}

export function Policy({ view, route }: { view: PolicyView; route: Route }) {
  const { policy, denied, acknowledged, lastChange } = view;
  return (
    <>
      <Heading
        title={policy.name}
        above={
          <>
            Policy in <NamespaceLink namespace={policy.namespace} />
            {policy.managedBy && `, managed by ClusterWorkloadPolicy ${policy.managedBy}`}
          </>
        }
        lead={
          <>
            <Mode mode={policy.mode} /> <Rollout {...policy} /> · <Usage {...policy} />
            {lastChange && (
              <>
                {' '}
                · Changed by {lastChange.user}, <Ago time={lastChange.time} />
              </>
            )}
          </>
        }
      >
        <ModeSwitch {...policy} />
        <NextProposal next={view.nextProposal} route={route} />
      </Heading>
      {view.unbound.map((workload) => (
        <Unbound workload={workload} policy={policy.name} />
      ))}
      <Warnings texts={view.warnings} />
      <div class="columns">
        <div class="stack">
          <DeniedCard policy={policy} denied={denied} />
          <Card title="Workloads">
            {view.workloads.total === 0 ? (
              <p class="empty">
                No workload uses this policy. Bind one with{' '}
                <code>
                  kubectl runtime-enforcer bind KIND/NAME {policy.name} -n {policy.namespace}
                </code>
              </p>
            ) : (
              <WorkloadTable paged={view.workloads} />
            )}
          </Card>
          {view.containers.map((rules) => (
            <RulesCard key={rules.container} policy={policy} rules={rules} />
          ))}
        </div>
        <div class="stack">
          <Card title="Nodes">
            <NodeList
              nodes={view.nodes}
              empty="No node has reported this policy yet. If that lasts, run kubectl runtime-enforcer doctor."
            />
          </Card>
          {acknowledged.length > 0 && (
            <Card title="Acknowledged violations">
              <ul class="rows">
                {acknowledged.map(({ executable, reason, at, by }) => (
                  <li>
                    <div>
                      <code>{executable}</code> <small>{reason}</small>
                    </div>
                    <span class="muted">
                      {by && `By ${by}, `}
                      <Ago time={at} />
                    </span>
                  </li>
                ))}
              </ul>
            </Card>
          )}
          <Card title="Definition">
            <pre class="code" tabIndex={0}>
              {view.yaml.join('\n')}
            </pre>
          </Card>
        </div>
      </div>
    </>
  );
}

function Unbound({ workload: { namespace, kind, name }, policy }: { workload: WorkloadRow; policy: string }) {
  const workload = `${kind}/${name}`;
  return (
    <div class="callout amber spread">
      <p>
        <strong>One step is left.</strong> {kind} {name} does not use this policy yet.
      </p>
      <ActionButton
        look="primary"
        label="Bind"
        subject={workload}
        action={{ kind: 'bind', namespace, name: policy, workload }}
        explanation="The pod template gets the label of the policy."
      />
    </div>
  );
}
