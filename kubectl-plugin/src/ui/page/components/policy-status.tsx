import type { ComponentChildren } from 'preact';
import { clusterNowMs } from '../../../base/cluster-clock.ts';
import { formatRelative } from '../../../base/duration.ts';
import { counted } from '../../../output/named.ts';
import { ROLLOUT_NAMES, SCOPE_NAMES } from '../../../views/words.ts';
import type { NodeRow } from '../../server/namespace-model.ts';
import type { PolicyRow } from '../../server/policy-view.ts';
import { toHref } from '../routing.ts';
import { ActionButton } from './action-button.tsx';
import { Ago, Badge, capitalize, Card, Item, PolicyLink, type Tone, toSentence } from './elements.tsx';
import type { ViewOf } from '../../server/views.ts';

const TONES: Readonly<Record<PolicyRow['rollout'], Tone>> = {
  ready: 'green',
  notConfirmed: 'gray',
  failed: 'red',
};

function Mode({ mode, pausedUntil, pausedWorkloads }: PolicyRow) {
  if (mode === 'protect' && pausedUntil !== undefined)
    return <Badge tone="amber">{`Monitor mode ends ${formatRelative(pausedUntil, clusterNowMs())}`}</Badge>;
  return (
    <>
      <Badge tone={mode === 'protect' ? 'green' : 'blue'}>{capitalize(mode)} mode</Badge>{' '}
      {pausedWorkloads > 0 && <Badge tone="amber">{counted(pausedWorkloads, 'workload')} paused</Badge>}
    </>
  );
}

function Rollout({ rollout, reach }: Pick<PolicyRow, 'rollout' | 'reach'>) {
  return (
    <>
      <Badge tone={TONES[rollout]}>{capitalize(ROLLOUT_NAMES[rollout])}</Badge>{' '}
      {reach && <span class="muted">loaded {reach}</span>}
    </>
  );
}

/** Renders the line below a policy's name: its mode, whether the nodes have loaded it, its pods and its last change. */
export function PolicyFacts({ policy, lastChange }: Pick<ViewOf<'policy'>, 'policy' | 'lastChange'>) {
  return (
    <>
      <Mode {...policy} /> <Rollout {...policy} /> · <Usage {...policy} />
      {lastChange && (
        <>
          {` · Changed by ${lastChange.user}, `}
          <Ago time={lastChange.time} />
        </>
      )}
    </>
  );
}

/** The columns that every table of policies shows after the columns that identify the policy. */
export const POLICY_COLUMNS = {
  Mode,
  Pods: Usage,
  Nodes: Rollout,
  Violations: ({ namespace, name, violations }: PolicyRow) =>
    violations !== 0 && (
      <a href={toHref({ view: 'violations', namespace, name })}>
        {violations === null ? 'Unknown' : `${violations} active`}
      </a>
    ),
};

/**
 * Lists the nodes that have a problem with a policy. A node whose agent is missing or restarting is labelled "not
 * confirmed" rather than "failed".
 */
export function NodeProblems({
  nodes,
  children,
}: {
  nodes: readonly NodeRow[];
  children?: ComponentChildren;
}) {
  if (nodes.length === 0) return null;
  return (
    <Card title="Nodes with problems">
      <ul class="rows">
        {nodes.map(({ name, code, message }) => (
          <Item title={<strong>{name}</strong>} note={toSentence(message)}>
            {code !== 'Degraded' && (
              <Rollout rollout={code === 'Failed' ? 'failed' : 'notConfirmed'} reach="" />
            )}
          </Item>
        ))}
      </ul>
      {children}
    </Card>
  );
}

/**
 * Shows how many pods use a policy. A policy without pods is marked as unused only if pods have to name it in their
 * label. Other policies, such as the namespace's default, apply to future pods automatically.
 */
function Usage({ pods, role, isScheduled }: PolicyRow) {
  if (pods === 0 && isScheduled) return <>No pod until a CronJob runs</>;
  if (pods === undefined) return <span class="muted">Unknown</span>;
  return pods === 0 && role === 'named' ? <Badge tone="amber">Unused</Badge> : <>{counted(pods, 'pod')}</>;
}

/** Renders the button that switches a policy to the other mode. For a cluster policy, it switches all namespaces. */
export function ModeSwitch({ namespace, name, mode: current, managedBy }: PolicyRow) {
  const mode = current === 'protect' ? 'monitor' : 'protect';
  const effect =
    mode === 'protect'
      ? 'From now on, the policy denies every exec that it does not allow. Running programs are not stopped, and no pod restarts.'
      : 'The policy still reports violations, but no longer denies them. No pod restarts.';
  return (
    <ActionButton
      {...(mode === 'protect' && { look: 'primary' })}
      label={`Switch ${managedBy ? 'all namespaces ' : ''}to ${mode}`}
      subject={managedBy ?? name}
      action={
        managedBy
          ? { kind: 'protectCluster', name: managedBy, mode }
          : { kind: 'setMode', namespace, name, mode }
      }
      explanation={
        managedBy
          ? `This change applies to every namespace that the cluster policy selects. ${effect} If the policy has a trial, the trial goes on unchanged.`
          : effect
      }
    />
  );
}

/**
 * Renders the card of a policy that applies to a namespace's pods although their label does not name it. The card of a
 * cluster policy has no buttons. The switch for its mode, which affects all its namespaces, is in its own view.
 */
export function CommonPolicy(policy: PolicyRow) {
  const { namespace, name, role } = policy;
  return (
    <div class="card spread padded">
      <p class="subject">
        <strong>{capitalize(SCOPE_NAMES[role])} policy</strong> <PolicyLink {...policy} />{' '}
        <Mode {...policy} /> <Rollout {...policy} />
        <small>
          Applies to every pod
          {role === 'default' ? ' that names no policy' : ', in addition to its own allow-list'}
        </small>
      </p>
      <div class="actions">
        {role !== 'cluster' && <ModeSwitch {...policy} />}
        {role === 'namespace' && (
          <ActionButton
            label="Remove"
            subject={name}
            action={{ kind: 'unprotectNamespace', namespace }}
            explanation="This policy stops applying to all pods of the namespace. Other policies of these pods stay in force."
          />
        )}
      </div>
    </div>
  );
}

/**
 * Suggests a policy that allows only the files of each image and of read-only volumes: for `namespace`, or else for the
 * whole cluster.
 */
export function SuggestedPolicy({ namespace }: { namespace?: string }) {
  const scope = namespace === undefined ? 'cluster' : 'namespace';
  const actionOf = (mode: 'monitor' | 'protect') =>
    namespace === undefined
      ? ({ kind: 'protectCluster', mode } as const)
      : ({ kind: 'protectNamespace', namespace, mode } as const);
  return (
    <section class="offer spread">
      <img src="/icon.svg" alt="" width={52} height={52} />
      <div>
        <h2>Allow only the programs of each image</h2>
        <p>
          One policy can cover every pod of the {scope}. It needs no learning, and restarts no pod. A program
          that was downloaded or changed in a container is a violation.
        </p>
      </div>
      <div class="actions">
        <ActionButton
          look="primary"
          label={`Monitor ${scope}`}
          subject={namespace ?? 'only-images'}
          action={actionOf('monitor')}
          explanation="The policy reports each program that does not come from the image, a read-only volume, or an emptyDir on disk that an init container filled. Nothing is denied."
        />
        <ActionButton
          label={`Protect ${scope}`}
          subject={namespace ?? 'only-images'}
          action={actionOf('protect')}
          explanation="The policy denies each program that does not come from the image, a read-only volume, or an emptyDir on disk that an init container filled. This takes effect at once, also in running pods."
        />
      </div>
    </section>
  );
}
