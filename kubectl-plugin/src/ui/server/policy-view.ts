import { listTransitioning } from '@runtime-enforcer/api/status/nodes/excluded-nodes';
import { clusterPolicyWarnings, pathWarnings } from '@runtime-enforcer/api/policy/changes/path-warnings';
import { isTrial, managerOf, type PolicyRole } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS, writtenRules } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { lastChangeOf } from '@runtime-enforcer/api/resources/authors';
import {
  type ContainerRules,
  type PolicyMode,
  withExecutables,
} from '@runtime-enforcer/api/resources/container-rules';
import {
  entriesOf,
  LIST_NAMES,
  type Settings,
  SWITCH_NAMES,
} from '@runtime-enforcer/api/resources/rule-settings';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { deniedExecs } from '@runtime-enforcer/api/status/violations/denied-execs';
import { isReported, rolloutOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { listExceptions, type ListedException } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { TRIAL_POLICY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { isOpening } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { formatRelative } from '../../base/duration.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { counted } from '../../output/named.ts';
import { isWholeOpening, type NamespaceModel, reportedProblems, toNodeRow } from './namespace-model.ts';
import { toPaged } from './paging.ts';
import type { Place } from './actions.ts';
import { type ExceptionHolder, findCovered } from '../../views/exception-coverage.ts';
import type { Route } from './route.ts';
import { describeEffects, describeSwitches } from './rule-effects.ts';
import type { ViolationGroup } from './violation-groups.ts';
import { reportingOf, toViolationPage } from './violation-view.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { pluginPrefix } from '../../base/programs.ts';

function describeUnreported(): string {
  return `No node has reported this policy yet. If this message stays, run ${pluginPrefix()} doctor.`;
}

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
    warnings: [...(notReady?.map(({ message }) => message) ?? [describeUnreported()]), ...pathWarnings(spec)],
    nodes: [
      ...reportedProblems(policy),
      ...(status ? listTransitioning(status) : []).map((each) => toNodeRow(each.nodeName, each)),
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
    exceptions: listOwnExceptions(policy, model),
  };
}

function listOwnExceptions(policy: WorkloadPolicy, model: NamespaceModel): ExceptionRow[] {
  const manager = managerOf(policy);
  return listExceptions(policy, clusterNowMs()).map((each) => {
    const holder =
      manager === undefined ? each : ({ kind: 'ClusterWorkloadPolicy', policy: manager } as const);
    const row = toExceptionRow(each, true, [model], holder);
    return { ...row, isCopy: manager !== undefined };
  });
}

/** Counts as `policy exceptions` does. Undefined if the user may not see pods. */
function countCovered(
  models: readonly NamespaceModel[],
  holder: ExceptionHolder,
  exception: ListedException,
): number | undefined {
  let count = 0;
  for (const model of models) {
    if (exception.namespace !== undefined && exception.namespace !== model.name) continue;
    const containers = model.checkedContainers();
    if (containers === undefined) return undefined;
    count += findCovered(containers, holder, exception).length;
  }
  return count;
}

/** Whether it names a workload that exists without a pod, or only an image, as the exception for a Job does. */
function mayCoverNextRun(
  models: readonly NamespaceModel[],
  { namespace, workload, image, container }: ListedException,
): boolean {
  if (workload === undefined) return image !== undefined;
  return models
    .filter(({ name }) => name === (namespace ?? name))
    .flatMap(({ workloads }) => workloads.filter(({ key }) => key === `${workload.kind}/${workload.name}`))
    .some(({ template }) => container === undefined || containerNames(template).includes(container));
}

/** The rules of a container as they are written. */
export type ContainerRulesView = ReturnType<typeof toRulesView>;

/** @param container `*` for the default rules */
function toRulesView(container: string, rules: ContainerRules) {
  const { executables, ...own } = rules;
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
    /** What the settings do, as clauses. */
    effects: describeEffects(rules),
    lists: LIST_NAMES.map((list) => ({ list, entries: entriesOf(executables, list).toSorted() })).filter(
      ({ entries }) => entries.length > 0,
    ),
    commands: executables.allowedCommands ?? [],
    shellCommands: executables.allowedShellCommands ?? [],
  };
}

export function toPolicyRow(policy: WorkloadPolicy, { podCounts, outage }: NamespaceModel): PolicyRow {
  const { metadata, spec, status } = policy;
  const { successfulNodes = 0, totalNodes = 0 } = status ?? {};
  const managedBy = managerOf(policy);
  return {
    namespace: metadata.namespace,
    name: metadata.name,
    mode: spec.mode,
    role: roleOf(policy),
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

function roleOf(policy: WorkloadPolicy): PolicyRow['role'] {
  const { allPods, namespaceDefault } = policy.spec.binding;
  if (allPods !== true) return namespaceDefault === true ? 'default' : 'named';
  if (managerOf(policy) === undefined) return 'namespace';
  return isTrial(policy) ? 'trial' : 'cluster';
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
    let rollout: PolicyRow['rollout'] = 'notConfirmed';
    if (hasFailed) rollout = 'failed';
    else if (isCopied && failed === 0 && ready === managed.length) rollout = 'ready';
    const row: PolicyRow = {
      namespace: '',
      name,
      managedBy: name,
      role: 'cluster',
      mode: source?.spec.mode ?? managed[0]?.mode ?? 'monitor',
      rollout,
      reach: `in ${isCopied ? ready : 0} of ${counted(managed.length, 'namespace')}`,
      pods: sum(managed.map(({ pods }) => pods)),
      violations: sum(managed.map(({ violations }) => violations)) ?? null,
    };
    return { row, source, managed };
  });
}

/** @param scope the only namespace that is watched; empty for all */
export function toClusterPolicyView(
  folded: FoldedPolicy,
  models: readonly NamespaceModel[],
  scope: string,
  route: Route,
) {
  const { row, source, managed } = folded;
  const issues = source?.status?.namespacesWithIssues ?? [];
  const warnings = issues.map(({ namespace, message }) => `namespace ${namespace}: ${message}`);
  if (source !== undefined) warnings.push(...clusterPolicyWarnings(source));
  return {
    kind: 'cluster' as const,
    policy: row,
    warnings,
    lastChange: source && lastChangeOf(source.metadata),
    /** Undefined if the user may not read cluster policies. */
    rules: source && toRulesView(OTHER_CONTAINERS, withExecutables(undefined, source.spec.executables)),
    trial: source?.spec.trial && toTrialView(row.name, source.spec.trial.executables, models, route),
    exceptions: listClusterExceptions(folded, models, scope),
    managed: toPaged(managed, route.page),
  };
}

/** The rules that a cluster policy has on trial, and their first violations. */
function toTrialView(name: string, added: Settings, models: readonly NamespaceModel[], route: Route) {
  const groups: ViolationGroup[] = [];
  let isReporting = false;
  for (const { policies, violations } of models) {
    const trial = policies.find((each) => isTrial(each) && managerOf(each) === name);
    if (trial === undefined) continue;
    isReporting = true;
    groups.push(
      ...violations.filter((group) => group.policies.some((each) => each.name === trial.metadata.name)),
    );
  }
  const rules = toRulesView(OTHER_CONTAINERS, withExecutables(undefined, added));
  return {
    rules: { ...rules, effects: describeSwitches(added) },
    /** Only the first page, because the page number in the address belongs to the list of namespaces. */
    violations: { ...toViolationPage(groups, { ...route, page: 0 }), pages: 1 },
    /** Undefined while no namespace has the trial. */
    reporting: isReporting ? reportingOf(models) : undefined,
    /** The name of its managed policies. */
    policyName: TRIAL_POLICY_NAME,
  };
}

/** `hasEffect` is false if the cluster policy does not apply to its namespace. */
export type ExceptionRow = ReturnType<typeof toExceptionRow>;

/** In the order in which they are written. @param only a namespace; empty for all */
export function listClusterExceptions(
  { source, managed }: FoldedPolicy,
  models: readonly NamespaceModel[],
  only: string,
): ExceptionRow[] {
  const covered = new Set(managed.map(({ namespace }) => namespace));
  return (source ? listExceptions(source, clusterNowMs()) : [])
    .filter(({ namespace = only }) => only === '' || namespace === only)
    .map((each) => {
      const hasEffect = each.namespace === undefined || covered.has(each.namespace);
      return toExceptionRow(each, hasEffect, models, each);
    });
}

function toExceptionRow(
  exception: ListedException,
  hasEffect: boolean,
  models: readonly NamespaceModel[],
  holder: ExceptionHolder,
) {
  const containers = countCovered(models, holder, exception);
  const { executables, mode, ...target } = exception;
  const rules = withExecutables(mode && { mode }, executables ?? {});
  const { settings, lists, commands, shellCommands } = toRulesView('', rules);
  const changes = [
    ...settings,
    ...lists.flatMap(({ list, entries }) => entries.map((entry) => `${list}: ${entry}`)),
    ...commands.map((command) => `allowedCommands: ${formatCommand(command)}`),
    ...shellCommands.map((entry) => `allowedShellCommands: ${entry}`),
  ];
  const ends = target.until === undefined ? undefined : formatRelative(target.until, clusterNowMs());
  // The copy in a managed policy is withdrawn in its cluster policy.
  return {
    ...target,
    changes,
    hasEffect,
    /** How many it covers now; undefined if that is not known. */
    containers,
    isBetweenRuns: containers === 0 && mayCoverNextRun(models, exception),
    ends,
    isOpening: isOpening(exception),
    isClosable: isWholeOpening(exception) && !exception.hasEnded,
    isCopy: false,
  };
}
