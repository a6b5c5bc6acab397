import type { DeniedExec } from '@runtime-enforcer/api/status/denied-execs';
import { counted } from '../../../output/named.ts';
import type { NodeRow, PolicyRow } from '../../server/protocol.ts';
import { toHref } from '../routing.ts';
import { ActionButton } from './action-button.tsx';
import { Badge, Card, type Tone, toSentence } from './elements.tsx';

const TONES: Readonly<Record<string, Tone>> = { Ready: 'green', Failed: 'red', Missing: 'red' };

interface PolicyProps {
  readonly policy: PolicyRow;
  readonly denied: readonly DeniedExec[];
}

export function Mode({ mode }: Pick<PolicyRow, 'mode'>) {
  return mode === 'protect' ? (
    <Badge tone="green">Protect mode</Badge>
  ) : (
    <Badge tone="blue">Monitor mode</Badge>
  );
}

export function Rollout({ phase, readyNodes, totalNodes, pods }: PolicyRow) {
  return (
    <>
      <Badge tone={TONES[phase] ?? 'amber'}>{phase}</Badge>{' '}
      {totalNodes > 0 && (
        <span class="muted">
          {pods === 0 ? 'loaded' : 'in force'} on {readyNodes} of {counted(totalNodes, 'node')}
        </span>
      )}
    </>
  );
}

export function NodeList({ nodes, empty }: { nodes: readonly NodeRow[]; empty: string }) {
  if (nodes.length === 0) return <p class="empty">{empty}</p>;
  return (
    <ul class="rows">
      {nodes.map(({ name, code, message }) => (
        <li>
          <div>
            <strong>{name}</strong> <small>{toSentence(message)}</small>
          </div>
          <Badge tone={TONES[code] ?? 'amber'}>{code}</Badge>
        </li>
      ))}
    </ul>
  );
}

export function Usage({ pods }: Pick<PolicyRow, 'pods'>) {
  if (pods === undefined) return <span class="muted">Unknown</span>;
  return pods === 0 ? <Badge tone="amber">Unused</Badge> : <>{counted(pods, 'pod')}</>;
}

/** A managed policy has the mode of its cluster policy. The preview lists what protect mode denies. */
export function ModeSwitch({ namespace, name, mode: current, managedBy }: PolicyRow) {
  const mode = current === 'protect' ? 'monitor' : 'protect';
  const effect =
    mode === 'protect'
      ? 'Violations are denied from the next exec on. Running programs are not stopped, and no pod restarts.'
      : 'Violations are reported, and no longer denied. No pod restarts.';
  return (
    <ActionButton
      {...(mode === 'protect' && { look: 'primary' })}
      label={`Switch ${managedBy ? 'cluster ' : ''}to ${mode}`}
      subject={managedBy ?? name}
      action={
        managedBy
          ? { kind: 'protectCluster', name: managedBy, mode }
          : { kind: 'setMode', namespace, name, mode }
      }
      explanation={managedBy ? `This changes every namespace of the cluster policy. ${effect}` : effect}
    />
  );
}

export function DeniedCard({ policy: { namespace, name, mode, violations }, denied }: PolicyProps) {
  return (
    <Card
      title={mode === 'protect' ? 'Denied at the next start' : 'Protect mode would deny'}
      lead="Programs that were started or found running"
      tools={
        violations !== 0 && (
          <a class="button" href={toHref({ view: 'violations', namespace, name })}>
            Review violations
          </a>
        )
      }
    >
      {violations === null ? <p class="empty">Its status cannot be read.</p> : <DeniedList denied={denied} />}
    </Card>
  );
}

function DeniedList({ denied }: Pick<PolicyProps, 'denied'>) {
  if (denied.length === 0) return <p class="empty">Nothing that the nodes have reported.</p>;
  return (
    <ul class="rows">
      {denied.map(({ executable, container, occurrences, wasRunning }) => (
        <li>
          <div>
            <code>{executable}</code>{' '}
            <small>
              Container {container} · seen {counted(occurrences, 'time')}
            </small>
          </div>
          {wasRunning && <Badge tone="amber">Found running</Badge>}
        </li>
      ))}
    </ul>
  );
}
