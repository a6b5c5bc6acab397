import { counted } from '../../../output/named.ts';
import type { ImplicitPolicy, NamespacesView, NamespaceView } from '../../server/protocol.ts';
import type { Route } from '../../server/route.ts';
import { ActionButton } from '../components/action-button.tsx';
import { Card, Heading, NamespaceLink, PolicyLink } from '../components/elements.tsx';
import { Search, Table } from '../components/lists.tsx';
import { DeniedCard, Mode, ModeSwitch, Rollout } from '../components/policy-status.tsx';
import { describeCounts, StateBar, StateTiles } from '../components/states.tsx';
import { WorkloadCard } from '../components/workloads.tsx';
import { toHref } from '../routing.ts';

const ROLES: Readonly<Record<ImplicitPolicy['role'], { title: string; scope: string }>> = {
  cluster: { title: 'Cluster policy', scope: 'Applies to every pod. Only an administrator can change it' },
  namespace: { title: 'Namespace policy', scope: 'Applies to every pod, in addition to its own policy' },
  default: { title: 'Default policy', scope: 'Applies to every pod that names no policy' },
};

export function Namespaces({ view }: { view: NamespacesView }) {
  return (
    <>
      <Heading title="Namespaces" lead="Open one to protect all its pods.">
        <Search label="Find a namespace" />
      </Heading>
      {view.offersCluster && <Offer />}
      <div class="card">
        <Table
          paged={view.namespaces}
          empty="No namespace has workloads or policies. Deploy a workload, and it appears here."
          keyOf={({ name }) => name}
          columns={{
            Namespace: ({ name }) => <NamespaceLink namespace={name} />,
            'Common policies': ({ policies }) => (
              <div class="links">
                {policies.map(({ role, mode }) => (
                  <div key={role}>
                    <Mode mode={mode} /> <small>{ROLES[role].title}</small>
                  </div>
                ))}
                {policies.length === 0 && <span class="muted">None</span>}
              </div>
            ),
            Workloads: ({ counts }) => (
              <>
                <small>{describeCounts(counts)}</small>
                <StateBar counts={counts} />
              </>
            ),
          }}
        />
      </div>
    </>
  );
}

export function Namespace({ view, route }: { view: NamespaceView; route: Route }) {
  const { name: namespace, counts, policies } = view;
  const canConvert = policies.every(({ role }) => role !== 'namespace');
  return (
    <>
      <Heading above="Namespace" title={namespace} lead={describeCounts(counts)}>
        {view.violations > 0 && (
          <a class="button" href={toHref({ view: 'violations', namespace })}>
            Review {counted(view.violations, 'violation')}
          </a>
        )}
      </Heading>
      {policies.length === 0 && <Offer namespace={namespace} />}
      {policies.map(({ denied, ...policy }) => (
        <>
          <Card title={ROLES[policy.role].title} lead={ROLES[policy.role].scope}>
            <div class="spread padded">
              <p class="subject">
                <PolicyLink namespace={namespace} name={policy.name} /> <Mode mode={policy.mode} />{' '}
                <Rollout {...policy} />
              </p>
              <div class="actions">
                <ModeSwitch {...policy} />
                {policy.role === 'default' && (
                  <DefaultActions namespace={namespace} canConvert={canConvert} />
                )}
                {policy.role === 'namespace' && (
                  <ActionButton
                    label="Remove"
                    subject={policy.name}
                    action={{ kind: 'unprotectNamespace', namespace }}
                    explanation="Each pod is left with its other policies. If the command protect created this policy, it is deleted with its violations."
                  />
                )}
              </div>
            </div>
          </Card>
          {denied.length > 0 && <DeniedCard policy={policy} denied={denied} />}
        </>
      ))}
      <StateTiles counts={counts} route={route} />
      <WorkloadCard paged={view.workloads} />
    </>
  );
}

function DefaultActions({ namespace, canConvert }: { namespace: string; canConvert: boolean }) {
  return (
    <>
      {canConvert && (
        <ActionButton
          label="Cover all pods"
          subject={namespace}
          action={{ kind: 'convertDefault', namespace }}
          explanation="Pods that name a policy are restricted to the files of their images too."
        />
      )}
      <ActionButton
        label="Remove default"
        subject={namespace}
        action={{ kind: 'removeDefault', namespace }}
        explanation="It no longer applies to pods that name no policy. The policy namespace-default is deleted with its violations, unless a pod names it."
      />
    </>
  );
}

/** Without a namespace, it offers to protect the cluster. */
function Offer({ namespace }: { namespace?: string }) {
  const scope = namespace === undefined ? 'cluster' : 'namespace';
  const actionOf = (mode: 'monitor' | 'protect') =>
    namespace === undefined
      ? ({ kind: 'protectCluster', mode } as const)
      : ({ kind: 'protectNamespace', namespace, mode } as const);
  return (
    <section class="offer spread">
      <img src="/icon.svg" alt="" width={52} height={52} />
      <div>
        <h2>Run only what the images brought</h2>
        <p>
          One policy covers every pod of the {scope}, without learning or restarts. A program that was
          downloaded or changed in a container is a violation.
        </p>
      </div>
      <div class="actions">
        <ActionButton
          look="primary"
          label={`Monitor ${scope}`}
          subject={namespace ?? 'only-images'}
          action={actionOf('monitor')}
          explanation="Programs that are not from the image or a read-only volume are reported. Nothing is denied."
        />
        <ActionButton
          label={`Protect ${scope}`}
          subject={namespace ?? 'only-images'}
          action={actionOf('protect')}
          explanation="Programs that are not from the image or a read-only volume are denied at once, also in running pods."
        />
      </div>
    </section>
  );
}
