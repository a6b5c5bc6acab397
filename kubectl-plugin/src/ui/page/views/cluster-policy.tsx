import type { ExceptionRow } from '../../server/cluster-policy-view.ts';
import { Badge, Card, Heading, NamespaceLink, Warnings } from '../components/elements.tsx';
import { Table } from '../components/lists.tsx';
import { ModeSwitch, POLICY_COLUMNS, PolicyFacts } from '../components/policy-status.tsx';
import { RulesCard } from '../components/rules.tsx';
import { toHref } from '../routing.ts';
import type { ViewOf } from '../../server/views.ts';

export function ClusterPolicy({ view }: { view: ViewOf<'cluster'> }) {
  const { policy, rules } = view;
  return (
    <>
      <Heading title={policy.name} above="Cluster policy" lead={<PolicyFacts {...view} />}>
        {rules && <ModeSwitch {...policy} />}
      </Heading>
      <Warnings texts={view.warnings} />
      {rules ? (
        <div class="columns">
          <Exceptions rows={view.exceptions} />
          <RulesCard policy={policy} rules={{ ...rules, title: 'Rules of every container' }} />
        </div>
      ) : (
        <p class="callout gray">
          The cluster policy cannot be read, so its exceptions are not shown. Open a namespace for the rules
          that apply there.
        </p>
      )}
      <Card title="Namespaces" lead="Open one for its rules with the exceptions applied, and for its nodes">
        <Table
          paged={view.managed}
          keyOf={({ namespace, name }) => `${namespace}/${name}`}
          empty="It applies to no namespace that this page shows."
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

export function Exceptions({ rows }: { rows: readonly ExceptionRow[] }) {
  return (
    <Card
      title="Exceptions"
      lead="Each changes the cluster policy for one namespace, or for its containers of one name"
    >
      <Table
        paged={{ rows, total: rows.length, page: 0, pages: 1 }}
        keyOf={(row) => String(rows.indexOf(row))}
        empty="None. Allowing a violation of the cluster policy adds one."
        columns={{
          Namespace: ({ namespace, hasEffect }) => (
            <>
              <NamespaceLink namespace={namespace} />{' '}
              {!hasEffect && <Badge tone="amber">No effect: not covered</Badge>}
            </>
          ),
          Container: ({ container }) => container ?? <span class="muted">All</span>,
          Change: ({ changes }) => (
            <div class="links">
              {changes.map((change) => (
                <code>{change}</code>
              ))}
            </div>
          ),
          Reason: ({ reason }) => reason ?? <span class="muted">None given</span>,
        }}
      />
    </Card>
  );
}
