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
import { plugin } from '../../base/command.ts';
import { prose } from '../../base/prose.ts';
import { oncePerObject } from '../../base/memoize.ts';
import { listDeniedFiles } from '../../views/advice/denial-warning.ts';
import { forecastSwitch } from '../../forecast/forecast.ts';
import { isReported, rolloutOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatCommand } from '@runtime-enforcer/api/resources/allowed-command';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import { listExceptions, type ListedException } from '@runtime-enforcer/api/policy/exceptions/exception-list';
import { TRIAL_POLICY_NAME } from '@runtime-enforcer/api/policy/cluster-policy';
import { isTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { isClusterPause } from '@runtime-enforcer/api/resources/temporary-exceptions';
import { withOnlyRequestedPauses } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import { formatRelative } from '../../base/duration.ts';
import { type ObjectRef, statusErrorOf } from '../../cluster/objects.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { counted } from '../../output/named.ts';
import { isWholeScopeMonitor, type NamespaceModel, reportedProblems, toNodeRow } from './namespace-model.ts';
import { toPaged } from './paging.ts';
import { type ExceptionHolder, findCovered, listCheckedContainers } from '../../model/exception-coverage.ts';
import type { Route } from './route.ts';
import { describeEffects, describeSwitches } from './rule-effects.ts';
import type { ViolationGroup } from './violation-groups.ts';
import { reportingOf, toViolationPage } from './violation-view.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { earlier, later } from '@runtime-enforcer/api/schema/timestamp';
import { isSameWorkload, type WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import { pathKey } from '@runtime-enforcer/api/learning/learned-paths';

const UNREPORTED = prose`No node has reported this policy yet. If this message stays, run ${plugin`doctor`}.`;

/**
 * The summary of a policy that tables and headings show. For a cluster policy, `namespace` is empty and the counts are
 * summed over its copies in the namespaces.
 */
export interface PolicyRow extends ObjectRef {
  readonly mode: PolicyMode;
  /** The time at which the policy denies again, if temporary monitor mode covers the policy or all its workloads. */
  readonly pausedUntil?: string | undefined;
  /** The number of the policy's workloads that are in temporary monitor mode. */
  readonly pausedWorkloads: number;
  readonly role: PolicyRole;
  readonly rollout: ReturnType<typeof rolloutOf>;
  /** A phrase that says how widely the policy is loaded, such as `on 2 of 3 nodes`. It is empty if that is unknown. */
  readonly reach: string;
  /** The number of pods that use the policy, or undefined if the user may not see pods. */
  readonly pods: number | undefined;
  /** Whether the next pod of a CronJob will use the policy. */
  readonly isScheduled: boolean;
  /** The name of the cluster policy, if this policy is a cluster policy or its copy in a namespace. */
  readonly managedBy: string | undefined;
  /** The number of active violations, or null if the policy's status cannot be read. */
  readonly violations: number | null;
}

export function toPolicyView(policy: WorkloadPolicy, model: NamespaceModel, page: number) {
  const { rows } = model;
  const { metadata, spec, status } = policy;
  const notReady = status?.conditions.filter((each) => each.type === 'Ready' && each.status === 'False');
  return {
    kind: 'policy' as const,
    policy: toPolicyRow(policy, model),
    warnings: [
      ...(notReady?.map(({ message }) => message) ?? [model.printer.format(UNREPORTED)]),
      ...pathWarnings(spec),
    ],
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
    ...listForecast(policy, model),
    acknowledged: status?.acknowledgedViolations ?? [],
    exceptions: listOwnExceptions(policy, model),
  };
}

/** Lists the files that the policy denies in protect mode, and separately those for which that is not known. */
function listForecast(policy: WorkloadPolicy, { namespace }: NamespaceModel) {
  const denials = forecastSwitch(namespace, policy);
  const certain = denials.filter(({ certainty }) => certainty === 'certain');
  const listed = new Set(certain.map(({ exec }) => pathKey(exec)));
  return {
    denied: listDeniedFiles(certain),
    undecided: listDeniedFiles(denials.filter(({ exec }) => !listed.has(pathKey(exec)))),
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

const checkedContainersOf = oncePerObject(({ namespace }: NamespaceModel) =>
  listCheckedContainers([namespace]),
);

/**
 * Counts the containers that an exception covers, in the same way as the command `policy exceptions`. Returns undefined
 * if the user may not see pods.
 */
function countCovered(
  models: readonly NamespaceModel[],
  holder: ExceptionHolder,
  exception: ListedException,
): number | undefined {
  let count = 0;
  for (const model of models) {
    if (exception.namespace !== undefined && exception.namespace !== model.name) continue;
    if (model.namespace.pods === undefined) return undefined;
    count += findCovered(checkedContainersOf(model), holder, exception).length;
  }
  return count;
}

/**
 * Returns whether an exception that matches no running container may match a future pod. That is so if it names a
 * workload that still exists, such as an idle CronJob. It is also so if the exception names only an image, which is the
 * usual form for Jobs.
 */
function mayCoverNextRun(
  models: readonly NamespaceModel[],
  { namespace, workload, image, container }: ListedException,
): boolean {
  if (workload === undefined) return image !== undefined;
  return models
    .filter(({ name }) => name === (namespace ?? name))
    .flatMap((model) => model.namespace.workload(workload).template ?? [])
    .some((template) => container === undefined || containerNames(template).includes(container));
}

/** The rules of a container as the page shows them. They are shown as written, without merging in the default rules. */
export type ContainerRulesView = ReturnType<typeof toRulesView>;

/** Prepares the rules of a container for display. For the policy's default rules, `container` is `*`. */
function toRulesView(container: string, rules: ContainerRules) {
  const { executables, ...own } = rules;
  const settings = [
    ...Object.entries(own),
    ...SWITCH_NAMES.map((name) => [name, executables[name]] as const),
  ];
  return {
    container,
    title: container === OTHER_CONTAINERS ? 'Default rules' : `Rules of container ${container}`,
    /** The fields of the rules that have a single value, each as text such as `drift: Deny`. */
    settings: settings.flatMap(([name, value]) =>
      // Hide `otherMountNamespaces: deny`, because the parser fills in this default if the field is absent.
      value === undefined || (name === 'otherMountNamespaces' && value === 'deny') ? [] : `${name}: ${value}`,
    ),
    /** Explanations of the settings, such as "a shell that the application starts is a violation". */
    effects: describeEffects(rules),
    lists: LIST_NAMES.map((list) => ({ list, entries: entriesOf(executables, list).toSorted() })).filter(
      ({ entries }) => entries.length > 0,
    ),
    commands: executables.allowedCommands ?? [],
    shellCommands: executables.allowedShellCommands ?? [],
  };
}

export function toPolicyRow(policy: WorkloadPolicy, model: NamespaceModel): PolicyRow {
  const { podCounts, outage, scheduledPolicies } = model;
  const { metadata, spec, status } = policy;
  const { successfulNodes = 0, totalNodes = 0 } = status ?? {};
  const managedBy = managerOf(policy);
  return {
    namespace: metadata.namespace,
    name: metadata.name,
    mode: spec.mode,
    ...describePauses(policy, model),
    role: roleOf(policy),
    rollout: outage === undefined ? rolloutOf(policy) : 'notConfirmed',
    reach:
      totalNodes === 0 || outage !== undefined
        ? ''
        : `on ${isReported(policy) ? successfulNodes : 0} of ${counted(totalNodes, 'node')}`,
    pods: podCounts === undefined ? undefined : (podCounts.get(toPolicyKey(metadata)) ?? 0),
    isScheduled: scheduledPolicies.has(metadata.name),
    managedBy,
    violations: statusErrorOf(policy) === undefined ? (status?.violations.length ?? 0) : null,
  };
}

function describePauses(
  { metadata, spec }: WorkloadPolicy,
  { rows }: NamespaceModel,
): Pick<PolicyRow, 'pausedUntil' | 'pausedWorkloads'> {
  const { mode, exceptions = [] } = spec;
  if (mode !== 'protect' || !exceptions.some(isTemporaryMonitor)) return { pausedWorkloads: 0 };
  const users = rows.filter(({ policies }) => policies.some(({ name }) => name === metadata.name));
  const ends = users.flatMap((workload) => findPauseEnd(exceptions, workload) ?? []);
  const isAllPaused = ends.length > 0 && ends.length === users.length;
  return {
    pausedUntil: isAllPaused ? ends.reduce(earlier) : findPauseEnd(exceptions),
    pausedWorkloads: ends.length,
  };
}

/** Returns the end of the temporary monitor mode that now suspends a whole policy, or suspends it for `workload`. */
function findPauseEnd(
  exceptions: readonly PolicyException[],
  workload?: WorkloadReference,
): string | undefined {
  const isOwn = (each: PolicyException): boolean =>
    isWholeScopeMonitor(each) && !!each.workload && !!workload && isSameWorkload(each.workload, workload);
  const ends = exceptions
    .filter((each) => (isClusterPause(each) || isOwn(each)) && !hasEnded(each, clusterNowMs()))
    .flatMap(({ until }) => until ?? []);
  return ends.length === 0 ? undefined : ends.reduce(later);
}

function roleOf(policy: WorkloadPolicy): PolicyRow['role'] {
  const { allPods, namespaceDefault } = policy.spec.binding;
  if (allPods !== true) return namespaceDefault === true ? 'default' : 'named';
  if (managerOf(policy) === undefined) return 'namespace';
  return isTrial(policy) ? 'trial' : 'cluster';
}

/**
 * A cluster policy (`source`) with its enforced copies in the namespaces (`managed`) and their combined summary
 * (`row`). If the user may not read the cluster policy, or it cannot be parsed, `source` is undefined and the summary
 * comes from the copies alone.
 */
export interface FoldedPolicy {
  readonly row: PolicyRow;
  readonly source: ClusterWorkloadPolicy | undefined;
  readonly managed: readonly PolicyRow[];
}

/**
 * Combines each cluster policy with those of `rows` that are its copies in namespaces. The result is sorted by name.
 */
export function foldCopies(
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
    // After an edit of the cluster policy, its copies in the namespaces still report that they are ready, but with the
    // previous rules. So they count as ready only once the cluster policy's status shows that the controller has seen
    // the edit.
    const isCopied = source?.status?.observedGeneration === source?.metadata.generation;
    const failed = source?.status?.failedNamespaces ?? 0;
    const hasFailed = managed.some(({ rollout }) => rollout === 'failed');
    const sum = (counts: readonly (number | null | undefined)[]) =>
      counts.every((each) => typeof each === 'number')
        ? counts.reduce((all, each) => all + each, 0)
        : undefined;
    const pauseOfAll = managed.every(({ pausedUntil }) => pausedUntil) ? managed[0]?.pausedUntil : undefined;
    let rollout: PolicyRow['rollout'] = 'notConfirmed';
    if (hasFailed) rollout = 'failed';
    else if (isCopied && failed === 0 && ready === managed.length) rollout = 'ready';
    const row: PolicyRow = {
      namespace: '',
      name,
      managedBy: name,
      role: 'cluster',
      mode: source?.spec.mode ?? managed[0]?.mode ?? 'monitor',
      pausedUntil: source ? findPauseEnd(source.spec.exceptions) : pauseOfAll,
      pausedWorkloads: sum(managed.map(({ pausedWorkloads }) => pausedWorkloads)) ?? 0,
      isScheduled: managed.some(({ isScheduled }) => isScheduled),
      rollout,
      reach: `in ${isCopied ? ready : 0} of ${counted(managed.length, 'namespace')}`,
      pods: sum(managed.map(({ pods }) => pods)),
      violations: sum(managed.map(({ violations }) => violations)) ?? null,
    };
    return { row, source, managed };
  });
}

/**
 * Returns the data for the view of a cluster policy.
 * @param scope the namespace to which the page is limited, or an empty string if the page shows all namespaces
 */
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
  const isMonitoring = row.mode === 'monitor' || row.pausedUntil !== undefined;
  return {
    kind: 'cluster' as const,
    policy: row,
    warnings,
    lastChange: source && lastChangeOf(source.metadata),
    /** The rules of the cluster policy, or undefined if the user may not read that policy or it cannot be parsed. */
    rules: source && toRulesView(OTHER_CONTAINERS, withExecutables(undefined, source.spec.executables)),
    trial: source?.spec.trial && toTrialView(row.name, source.spec.trial.executables, models, route),
    exceptions: listClusterExceptions(folded, models, scope),
    managed: toPaged(managed, route.page),
    /** The other policies that deny programs. They are listed only while the cluster policy is in monitor mode. */
    stillDenying: toPaged(isMonitoring ? models.flatMap((model) => listDenying(model, row.name)) : [], 0),
  };
}

/** Returns the policies that deny programs in a workload, apart from the copy of the cluster policy `except`. */
function listDenying(model: NamespaceModel, except: string): PolicyRow[] {
  const uses = model.rows.flatMap(({ policies }) => policies);
  const names = new Set(uses.filter(({ mode }) => mode !== 'monitor').map(({ name }) => name));
  return model.policies
    .filter((policy) => names.has(policy.metadata.name) && managerOf(policy) !== except)
    .map((policy) => toPolicyRow(policy, model));
}

/** Returns the rules of a cluster policy's trial, and the first page of the trial's violations. */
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
    /**
     * The first page of the trial's violations. Further pages are not offered, because the page number in the URL
     * already belongs to the table of namespaces in the same view.
     */
    violations: { ...toViolationPage(groups, { ...route, page: 0 }), pages: 1 },
    /** Says whether the list of violations is complete. It is undefined while no namespace has the trial. */
    reporting: isReporting ? reportingOf(models) : undefined,
    /** The name of the WorkloadPolicy that holds the trial in each namespace. */
    policyName: TRIAL_POLICY_NAME,
  };
}

/**
 * An exception as the page shows it. `hasEffect` is false if the exception names a namespace that the cluster policy
 * does not apply to.
 */
export type ExceptionRow = ReturnType<typeof toExceptionRow>;

/**
 * Returns the exceptions of a cluster policy: first those in its spec, then the temporary ones, then those of its
 * trial, and then the pauses that users have requested in its copies. The list is empty if the cluster policy cannot be read.
 * @param only if not empty, leaves out the exceptions that name another namespace
 */
export function listClusterExceptions(
  { source, managed }: FoldedPolicy,
  models: readonly NamespaceModel[],
  only: string,
): ExceptionRow[] {
  const covered = new Set(managed.map(({ namespace }) => namespace));
  if (source === undefined) return [];
  const requested = models
    .flatMap(({ policies }) => policies)
    .filter((policy) => managerOf(policy) === source.metadata.name)
    .map(withOnlyRequestedPauses);
  return [source, ...requested]
    .flatMap((policy) => listExceptions(policy, clusterNowMs()))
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
  // The result has `isCopy` set to false. The caller sets it to true if the exception belongs to a cluster policy's
  // copy in a namespace, because the user can remove such an exception only in the cluster policy itself.
  return {
    ...target,
    changes,
    hasEffect,
    /** The number of containers that the exception covers now, or undefined if the user may not see pods. */
    containers,
    isBetweenRuns: containers === 0 && mayCoverNextRun(models, exception),
    ends,
    isOpening: isTemporaryMonitor(exception),
    isClosable: isWholeScopeMonitor(exception) && !exception.hasEnded,
    isCopy: false,
  };
}
