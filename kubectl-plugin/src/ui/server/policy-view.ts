import { clusterPolicyWarnings, pathWarnings } from '@runtime-enforcer/api/policy/path-warnings';
import { isTrial, managerOf, type PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/rule-changes';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import {
  type ContainerRules,
  type PolicyMode,
  withExecutables,
} from '@runtime-enforcer/api/resources/container-rules';
import { entriesOf, LIST_NAMES, SWITCH_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { deniedExecs } from '@runtime-enforcer/api/status/denied-execs';
import { isReported, rolloutOf } from '@runtime-enforcer/api/status/confirmation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { listExceptions, type ListedException } from '@runtime-enforcer/api/policy/exception-list';
import { formatRelative } from '../../base/duration.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import { counted } from '../../output/named.ts';
import { type NamespaceModel, reportedProblems, toNodeRow } from './namespace-model.ts';
import { toPaged } from './paging.ts';
import type { Place } from './actions.ts';

const NOT_REPORTED =
  'No node has reported this policy yet. If that lasts, run kubectl runtime-enforcer doctor.';

/** A cluster policy has no namespace, and the sums of its managed policies. */
export interface PolicyRow extends Place {
  readonly mode: PolicyMode;
  readonly role: PolicyRole;
  readonly rollout: ReturnType<typeof rolloutOf>;
  /** Such as `on 2 of 3 nodes`. */
  readonly reach: string;
  /** The pods that use it; undefined if the user may not see pods. */
  readonly pods: number | undefined;
  /** The name of its ClusterWorkloadPolicy. */
  readonly managedBy: string | undefined;
  /** Null if its status cannot be read. */
  readonly violations: number | null;
}

export function toPolicyView(policy: WorkloadPolicy, model: NamespaceModel, page: number) {
  const { rows } = model;
  const { metadata, spec, status } = policy;
  const notReady = status?.conditions.filter((each) => each.type === 'Ready' && each.status === 'False');
  return {
    kind: 'policy' as const,
    policy: toPolicyRow(policy, model),
    warnings: [...(notReady?.map(({ message }) => message) ?? [NOT_REPORTED]), ...pathWarnings(spec)],
    nodes: [
      ...reportedProblems(policy),
      ...(status?.nodesTransitioning ?? []).map((each) => toNodeRow(each.nodeName, each)),
    ],
    lastChange: lastChangeOf(metadata),
    containers: Array.from(writtenRules(spec), ([container, rules]) => toRulesView(container, rules)),
    workloads: toPaged(
      rows.filter(({ policies }) => policies.some(({ name }) => name === metadata.name)),
      page,
    ),
    unbound: rows.filter(({ unboundPolicy }) => unboundPolicy === metadata.name),
    denied: deniedExecs({ ...policy, spec: { ...spec, mode: 'protect' } }),
    acknowledged: status?.acknowledgedViolations ?? [],
    exceptions: listExceptions(policy, Date.now()).map((each) => ({
      ...toExceptionRow(each, true),
      isCopy: managerOf(policy) !== undefined,
    })),
  };
}

/** The rules of a container as they are written. */
export type ContainerRulesView = ReturnType<typeof toRulesView>;

/** @param container `*` for the default rules */
function toRulesView(container: string, { executables, ...own }: ContainerRules) {
  const settings = [
    ...Object.entries(own),
    ...SWITCH_NAMES.map((name) => [name, executables[name]] as const),
  ];
  return {
    container,
    title: container === OTHER_CONTAINERS ? 'Default rules' : `Rules of container ${container}`,
    /** Such as `drift: Deny`. */
    settings: settings.flatMap(([name, value]) =>
      // The parser fills in this default.
      value === undefined || (name === 'otherMountNamespaces' && value === 'deny') ? [] : `${name}: ${value}`,
    ),
    lists: LIST_NAMES.map((list) => ({ list, entries: entriesOf(executables, list).toSorted() })).filter(
      ({ entries }) => entries.length > 0,
    ),
    commands: executables.allowedCommands ?? [],
  };
}

export function toPolicyRow(policy: WorkloadPolicy, { podCounts, outage }: NamespaceModel): PolicyRow {
  const { metadata, spec, status } = policy;
  const { successfulNodes = 0, totalNodes = 0 } = status ?? {};
  const managedBy = managerOf(policy);
  const wideRole = managedBy === undefined ? 'namespace' : isTrial(policy) ? 'trial' : 'cluster';
  return {
    namespace: metadata.namespace,
    name: metadata.name,
    mode: spec.mode,
    role:
      spec.binding.allPods === true ? wideRole : spec.binding.namespaceDefault === true ? 'default' : 'named',
    rollout: outage === undefined ? rolloutOf(policy) : 'notConfirmed',
    reach:
      totalNodes === 0 || outage !== undefined
        ? ''
        : `on ${isReported(policy) ? successfulNodes : 0} of ${counted(totalNodes, 'node')}`,
    pods: podCounts === undefined ? undefined : (podCounts.get(toPolicyKey(metadata)) ?? 0),
    managedBy,
    violations: statusErrorOf(policy) === undefined ? (status?.violations.length ?? 0) : null,
  };
}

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
    const managed = rows.filter(({ managedBy, role }) => managedBy === name && role !== 'trial');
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
    trial:
      source?.spec.trial &&
      toRulesView(OTHER_CONTAINERS, withExecutables(undefined, source.spec.trial.executables)),
    exceptions: listClusterExceptions(folded, scope),
    managed: toPaged(managed, page),
  };
}

/** `hasEffect` is false if the cluster policy does not apply to its namespace. */
export type ExceptionRow = ReturnType<typeof toExceptionRow>;

/** In the order in which they are written. @param only a namespace; empty for all */
export function listClusterExceptions({ source, managed }: FoldedPolicy, only: string): ExceptionRow[] {
  const covered = new Set(managed.map(({ namespace }) => namespace));
  return (source ? listExceptions(source, Date.now()) : [])
    .filter(({ namespace = only }) => only === '' || namespace === only)
    .map((each) => toExceptionRow(each, each.namespace === undefined || covered.has(each.namespace)));
}

function toExceptionRow({ executables, mode, ...target }: ListedException, hasEffect: boolean) {
  const rules = withExecutables(mode && { mode }, executables ?? {});
  const { settings, lists, commands } = toRulesView('', rules);
  const changes = [
    ...settings,
    ...lists.flatMap(({ list, entries }) => entries.map((entry) => `${list}: ${entry}`)),
    ...commands.map((command) => `allowedCommands: ${formatCommand(command)}`),
  ];
  const ends = target.until === undefined ? undefined : formatRelative(target.until, Date.now());
  // The copy in a managed policy is withdrawn in its cluster policy.
  return { ...target, changes, hasEffect, ends, isCopy: false };
}
