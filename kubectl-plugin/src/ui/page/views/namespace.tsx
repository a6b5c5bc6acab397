import type { NamespaceView, Route, NamespacesView } from '../../server/protocol.ts';
import { ActionButton } from '../components/action-button.tsx';
import { Card, Heading, PolicyLink, NamespaceLink } from '../components/elements.tsx';
import { Search, Table } from '../components/lists.tsx';
import { DeniedCard, Mode, ModeSwitch, Rollout } from '../components/policy-status.tsx';
import { describeCounts, StateTiles, WorkloadCard, StateBar } from '../components/workloads.tsx';

export function Namespaces({ view }: { view: NamespacesView }) {
  return (
    <>
      <Heading title="Namespaces" lead="Open one to protect it by default.">
        <Search label="Find a namespace" />
      </Heading>
      <div class="card">
        <Table
          paged={view.namespaces}
          empty="No namespace with workloads or policies found."
          keyOf={({ name }) => name}
          columns={{
            Namespace: ({ name }) => <NamespaceLink namespace={name} />,
            'Default policy': ({ defaultPolicy }) =>
              defaultPolicy ? <Mode mode={defaultPolicy.mode} /> : <span class="muted">None</span>,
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
  const { name: namespace, counts, defaultPolicy: policy, denied } = view;
  return (
    <>
      <Heading above="Namespace" title={namespace} lead={describeCounts(counts)} />
      {policy === undefined ? (
        <Offer namespace={namespace} />
      ) : (
        <>
          <Card title="Default policy" lead="Applies to every pod that names no policy">
            <div class="spread padded">
              <p class="subject">
                <PolicyLink namespace={namespace} name={policy.name} /> <Mode mode={policy.mode} />{' '}
                <Rollout {...policy} />
              </p>
              <div class="actions">
                <ModeSwitch policy={policy} denied={denied} />
                <ActionButton
                  label="Remove default"
                  subject={namespace}
                  action={{ kind: 'unprotectNamespace', namespace }}
                  explanation="Pods that name no policy may start anything again. The policy namespace-default is deleted with its violations, unless a pod names it."
                />
              </div>
            </div>
          </Card>
          {denied.length > 0 && <DeniedCard policy={policy} denied={denied} />}
        </>
      )}
      <StateTiles counts={counts} route={route} />
      <WorkloadCard paged={view.workloads} />
    </>
  );
}

function Offer({ namespace }: { namespace: string }) {
  return (
    <section class="offer spread">
      <img src="/icon.svg" alt="" width={52} height={52} />
      <div>
        <h2>Run only what the images brought</h2>
        <p>
          One policy covers every pod that names none, without learning or restarts. A program that was
          downloaded or changed in a container is a violation.
        </p>
      </div>
      <div class="actions">
        <ActionButton
          look="primary"
          label="Monitor by default"
          subject={namespace}
          action={{ kind: 'protectNamespace', namespace, mode: 'monitor' }}
          explanation="Programs that are not from the image are reported. Nothing is denied."
        />
        <ActionButton
          label="Protect by default"
          subject={namespace}
          action={{ kind: 'protectNamespace', namespace, mode: 'protect' }}
          explanation="Programs that are not from the image are denied at once, also in running pods."
        />
      </div>
    </section>
  );
}
