import { clusterPolicyWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/rule-changes';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { withExecutables } from '@runtime-enforcer/api/resources/container-rules';
import { counted } from '../../output/named.ts';
import { toPaged } from './paging.ts';
import { type PolicyRow, toRulesView } from './policy-view.ts';

/** A cluster policy as the page knows it. A user who may not read it still sees its managed policies. */
export interface FoldedPolicy {
  readonly row: PolicyRow;
  readonly source: ClusterWorkloadPolicy | undefined;
  readonly managed: readonly PolicyRow[];
}

/** One entry for each cluster policy, sorted by name, with the managed policies among `rows`. */
export function foldManaged(
  sources: readonly ClusterWorkloadPolicy[],
  rows: readonly PolicyRow[],
): readonly FoldedPolicy[] {
  const names = new Set([
    ...sources.map(({ metadata }) => metadata.name),
    ...rows.flatMap((row) => row.managedBy ?? []),
  ]);
  return [...names].sort().map((name) => {
    const source = sources.find(({ metadata }) => metadata.name === name);
    const managed = rows.filter(({ managedBy }) => managedBy === name);
    const ready = managed.filter(({ rollout }) => rollout === 'ready').length;
    // Its managed policies are ready with the previous rules until the controller has copied a change.
    const isCopied = source?.status?.observedGeneration === source?.metadata.generation;
    const failed = source?.status?.failedNamespaces ?? 0;
    const hasFailed = managed.some(({ rollout }) => rollout === 'failed');
    const sum = (counts: readonly (number | null | undefined)[]) =>
      counts.every((each) => typeof each === 'number')
        ? counts.reduce((all, each) => all + each, 0)
        : undefined;
    const isReady = isCopied && failed === 0 && ready === managed.length;
    const row: PolicyRow = {
      namespace: '',
      name,
      managedBy: name,
      role: 'cluster',
      mode: source?.spec.mode ?? managed[0]?.mode ?? 'monitor',
      rollout: hasFailed ? 'failed' : isReady ? 'ready' : 'notConfirmed',
      reach: `in ${isCopied ? ready : 0} of ${counted(managed.length, 'namespace')}`,
      pods: sum(managed.map(({ pods }) => pods)),
      violations: sum(managed.map(({ violations }) => violations)) ?? null,
    };
    return { row, source, managed };
  });
}

/** @param scope the only namespace that is watched; empty for all */
export function toClusterPolicyView(folded: FoldedPolicy, scope: string, page: number) {
  const { row, source, managed } = folded;
  const issues = source?.status?.namespacesWithIssues ?? [];
  return {
    kind: 'cluster' as const,
    policy: row,
    warnings: [
      ...issues.map(({ namespace, message }) => `namespace ${namespace}: ${message}`),
      ...(source ? clusterPolicyWarnings(source) : []),
    ],
    lastChange: source && lastChangeOf(source.metadata),
    /** Undefined if the user may not read cluster policies. */
    rules: source && toRulesView(OTHER_CONTAINERS, withExecutables(undefined, source.spec.executables)),
    exceptions: listExceptions(folded, scope),
    managed: toPaged(managed, page),
  };
}

/** `hasEffect` is false if the cluster policy does not apply to its namespace. */
export type ExceptionRow = ReturnType<typeof listExceptions>[number];

/** In the order in which they apply. @param only a namespace; empty for all */
export function listExceptions({ source, managed }: FoldedPolicy, only: string) {
  const covered = new Set(managed.map(({ namespace }) => namespace));
  return (source?.spec.exceptions ?? [])
    .filter(({ namespace }) => only === '' || namespace === only)
    .map(({ executables, mode, ...target }) => {
      const rules = withExecutables(mode && { mode }, executables ?? {});
      const { settings, lists, commands } = toRulesView('', rules);
      const changes = [
        ...settings,
        ...lists.flatMap(({ list, entries }) => entries.map((entry) => `${list}: ${entry}`)),
        ...commands.map((command) => `allowedCommands: ${formatCommand(command)}`),
      ];
      return { ...target, changes, hasEffect: covered.has(target.namespace) };
    });
}
