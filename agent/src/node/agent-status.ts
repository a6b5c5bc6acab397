import { parsePolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { BoundContainer } from '../base/bound-container.ts';
import type { EnforcerAttachment } from '../kernel/enforcer.ts';
import type { Override } from '../kernel/node-settings.ts';
import type { PolicyState } from '../policies/policy-state.ts';
import { shownName } from '../base/shown-name.ts';

/** The output of `agent status --json`. */
export interface AgentStatus {
  readonly version: string;
  readonly pid: number;
  readonly nodeName: string;
  readonly startedAt: string;
  readonly attachment: EnforcerAttachment;
  /**
   * Whether the eBPF program is attached to the kernel. If something has detached it, restarting the agent attaches it
   * again.
   */
  readonly attached: boolean;
  /**
   * Set while the eBPF program is attached but the kernel does not call it. The text gives the cause and the remedy.
   */
  readonly notCalled?: string | undefined;
  readonly override: Override;
  readonly nriConnected: boolean;
  readonly outcomes: Readonly<Record<string, number>>;
  readonly recursionMisses: number;
  readonly policies: readonly ({ readonly name: string } & PolicyState)[];
  readonly containers: readonly ContainerStatus[];
  /**
   * The policy files that are invalid. Only a standalone agent, which reads policies from a directory, has this field.
   */
  readonly rejectedFiles?: readonly RejectedFile[];
}

export interface RejectedFile {
  readonly file: string;
  readonly problem: string;
}

export type ContainerStatus = Pick<
  BoundContainer,
  'namespace' | 'podName' | 'containerName' | 'containerId' | 'state' | 'problem'
> & {
  /** The policy that the container's pod names, or otherwise the default policy of its namespace. */
  readonly policy?: string;
  /**
   * The policies that apply to every pod of the namespace, such as a cluster policy. The kernel enforces them on the
   * container in addition to `policy`.
   */
  readonly allPodsPolicies?: readonly string[];
  /**
   * The number of violations as the kernel has counted them, including those whose records were dropped. An exec that
   * violates two policies counts twice.
   */
  readonly violations: number;
};

const STATE_WORDS: Partial<Record<ContainerStatus['state'], string>> = {
  notEnforceable: 'not enforceable',
  refused: 'refused, may start nothing',
};

const MAX_ROWS = 200;

/** Formats the status as text. Names chosen by tenants are escaped. */
export function formatStatus(status: AgentStatus): string {
  const { attachment, policies, containers, outcomes, rejectedFiles = [] } = status;
  const facts = [
    ['agent', `${status.version}, pid ${status.pid}, on ${status.nodeName} since ${status.startedAt}`],
    ['kernel', attachment.kernel],
    ['enforcement', enforcementOf(status)],
  ];
  if (attachment.degraded !== undefined) facts.push(['degraded', attachment.degraded]);
  facts.push(
    ['override', status.override],
    ['runtime', status.nriConnected ? 'connected' : 'not connected: containers are bound after they start'],
  );

  const sections = [
    table(facts),
    section('Policies', policies, ({ name, state, mode, paths, message = '' }) => [
      name,
      state,
      mode,
      `${paths} paths`,
      message,
    ]),
  ];
  if (rejectedFiles.length > 0)
    sections.push(
      section('Rejected files', rejectedFiles, ({ file, problem }) => [file, problem].map(escapeUnprintable)),
    );
  const shownOutcomes = Object.entries(outcomes).filter(([, count]) => count > 0);
  sections.push(
    section('Containers', containers, containerRow),
    section('Outcomes', shownOutcomes, ([name, count]) => [name, String(count)]),
  );
  if (status.recursionMisses !== 0)
    sections.push(`Skipped checks: ${status.recursionMisses}; each may be an exec that ran unchecked\n`);
  return sections.join('\n');
}

function containerRow(container: AgentStatus['containers'][number]): string[] {
  const {
    namespace,
    podName,
    containerName,
    state,
    policy,
    allPodsPolicies = [],
    problem,
    violations,
  } = container;
  const policies = policy === undefined ? allPodsPolicies : [policy, ...allPodsPolicies];
  return [
    [namespace, podName, containerName].map(shownName).join('/'),
    STATE_WORDS[state] ?? state,
    policies.map(shownPolicy).join(', '),
    problem ?? (violations === 0 ? '' : `${violations} violations`),
  ];
}

function enforcementOf({ attached, notCalled, attachment }: AgentStatus): string {
  if (!attached) return 'none: it was removed from this node; restart the agent to restore it';
  if (notCalled !== undefined) return `none: ${notCalled}`;
  return `${attachment.kind} (${attachment.programs.join(', ')}), ${attachment.adopted}`;
}

function section<T>(title: string, items: readonly T[], row: (item: T) => readonly string[]): string {
  const rest = items.length > MAX_ROWS ? `  and ${items.length - MAX_ROWS} more; --json lists all\n` : '';
  const none = items.length === 0 ? '  none\n' : '';
  return `${title} (${items.length})\n${table(items.slice(0, MAX_ROWS).map(row))}${none}${rest}`;
}

function shownPolicy(key: string): string {
  const { namespace, name } = parsePolicyKey(key);
  return `${shownName(namespace)}/${shownName(name)}`;
}

function table(rows: readonly (readonly string[])[]): string {
  const widths: number[] = [];
  for (const row of rows)
    row.forEach((cell, column) => (widths[column] = Math.max(widths[column] ?? 0, cell.length)));
  return rows
    .map(
      (row) => `  ${row.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join('  ')}`.trimEnd() + '\n',
    )
    .join('');
}
