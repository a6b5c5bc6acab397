import { compareText } from '@runtime-enforcer/api/base/text-order';
import { dangerOf } from '@runtime-enforcer/api/policy/dangerous-executables';
import { isTrial, managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { rulesOf } from '@runtime-enforcer/api/policy/binding';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { Printer } from '../../base/line.ts';
import { describeShellMismatch } from '../../explain/shell-mismatch.ts';
import { nameFileFacts } from '@runtime-enforcer/api/resources/file-state';
import {
  mergeViolation,
  type ViolationRecord,
  violationVariant,
} from '@runtime-enforcer/api/resources/violation';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { rolloutOf } from '@runtime-enforcer/api/status/nodes/confirmation';
import { modeOf } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { compareViolations, findAlarmSigns } from '@runtime-enforcer/api/status/violations/violation-rank';
import { withRecordedArguments } from '@runtime-enforcer/api/status/violations/violation-rows';
import { NamespaceEvidence } from '../../evidence/violation-evidence.ts';
import { toPrintedMessage } from '../../output/paragraphs.ts';
import type { Advice } from '../../advice/adviser.ts';
import { findApplied } from '../../advice/outlets.ts';
import type { NamespacePods } from '../../views/advice/attack-response.ts';
import { describeNearby } from '../../views/violations/violation-evidence.ts';
import { distinctViolations, workloadOfViolation } from '../../model/workload-rows.ts';
import { ACKNOWLEDGE_ANNOTATION_PREFIX } from '@runtime-enforcer/api/resources/api-names';
import { formatArguments } from '../../base/shell-word.ts';
import type { Action } from './actions.ts';
import type { Paged } from './paging.ts';
import {
  adviseOnNeed,
  listAllowCommands,
  type StoredAdvice,
  toBranches,
} from '../../views/advice/next-steps.ts';
import { findBlockedWorkload } from '../../advice/unprepared-release.ts';
import { adviseNow, rulesFor } from '../../advice/present-advice.ts';
import { explainCommand } from '../../views/advice/violation-remedies.ts';

/**
 * The violations of one kind of exec in all pods of a workload. One executable can have several groups, for example one
 * for each container and caller.
 */
export type ViolationGroup = ReturnType<typeof toGroup>;
type Row = ReturnType<typeof distinctViolations>[number];

/**
 * Groups the active violations of a namespace by workload and kind of exec, across pods, and sorts the most serious
 * group first. Violations of several policies that appear to be the same exec share a group.
 */
export function groupViolations(
  policies: readonly WorkloadPolicy[],
  pods?: NamespacePods,
  printer = new Printer(),
  workloadOf: (record: ViolationRecord) => string = workloadOfViolation,
): readonly ViolationGroup[] {
  const groups = Map.groupBy(distinctViolations(policies), ({ namespace, policy, record }) => {
    const { containerName, executablePath, action, reason, origin, caller } = record;
    const exec = [containerName, executablePath, action, reason, nameFileFacts(record), origin, caller];
    return JSON.stringify([namespace, policy, workloadOf(record), ...exec, ...violationVariant(record)]);
  });
  const stored = new NamespaceEvidence(policies);
  const guided = new Map(
    policies.map((each) => [each, adviseNow(each, policies, each.status?.violations ?? [])]),
  );
  return Array.from(groups, ([key, rows]) =>
    toGroup(key, rows, guided, stored, pods, printer, workloadOf),
  ).sort(compareGroups);
}

function sumOf(rows: readonly Pick<Row, 'record'>[]): ViolationRecord {
  return rows.map(({ record }) => record).reduce((known, repeat) => mergeViolation(known, repeat));
}

function toGroup(
  key: string,
  rows: readonly Row[],
  guided: ReadonlyMap<WorkloadPolicy, readonly StoredAdvice[]>,
  stored: NamespaceEvidence,
  pods: NamespacePods,
  printer: Printer,
  workloadOf: (record: ViolationRecord) => string,
) {
  const merged = sumOf(rows);
  const { containerName: container, executablePath: executable } = merged;
  const all = [...rows, ...rows.flatMap(({ others }) => others)];
  const recorded = withRecordedArguments(
    merged,
    all.map(({ record }) => record),
  );
  const objections = [...Map.groupBy(all, ({ source }) => source)].map(([policy, own]) => ({
    policy,
    ids: own.map(({ record }) => record.id),
    record: sumOf(own),
  }));
  const steps = objections.map(
    ({ policy, ids }) => guided.get(policy)?.filter(({ exec }) => ids.includes(exec.id)) ?? [],
  );
  const open = objections
    .flatMap((each, index) => steps[index]?.slice(0, 1).map((step) => ({ ...each, ...step })) ?? [])
    .filter(({ isAllowed }) => !isAllowed);
  const evidence = stored.find(rows.map(({ record }) => record));
  const need = adviseOnNeed(open, 'page', listAllowCommands(open, 'page'));
  // A new release of a workload can run shell commands that the policy denies. The page does not watch the rollout
  // history of workloads, so it cannot determine whether that happened, and refers the user to the command `explain`.
  const blocked = open.find((step) => findBlockedWorkload(step) !== undefined);
  if (blocked !== undefined)
    need.push({
      text: 'If the denials began with a new release of the workload, the following command explains how to collect all shell commands of the new release at once:',
      commands: [explainCommand(blocked.policy.metadata.namespace, blocked.exec)],
    });
  const branches = evidence && open.length > 0 ? toBranches(evidence, steps.flat(), need, pods) : [];
  const isConfirmed = objections.every(({ policy }) => rolloutOf(policy) === 'ready');
  const modes = objections.map(({ policy, record }) =>
    modeOf(record, { spec: policy.spec, isTrial: isTrial(policy) }),
  );
  const namespace = rows[0]?.namespace ?? '';
  const distinct = (field: 'parentName' | 'podName' | 'nodeName' | 'image' | 'matchedUsers') =>
    [...new Set(rows.flatMap(({ record }) => record[field] ?? []))].sort();
  const allowing = open.map(({ policy, ids }) => ({
    name: policy.metadata.name,
    ids,
    addContainer: rulesOf(policy.spec, container) === undefined,
    isManaged: managerOf(policy) !== undefined,
  }));
  return {
    key,
    namespace,
    /**
     * The policies that the exec violates, with the IDs of the violations. The policy that denied the exec comes first.
     */
    policies: objections.map(({ policy, ids }) => ({
      namespace,
      name: policy.metadata.name,
      // Leave `managedBy` unset for a trial, so that the page links to the trial and not to its cluster policy.
      managedBy: isTrial(policy) ? undefined : managerOf(policy),
      ids,
    })),
    workload: workloadOf(merged),
    record: merged,
    /** The strictest mode among the violated policies. */
    mode: modes.find((mode) => mode === 'protect') ?? ('monitor' as const),
    /** The number of lines in the output of the command `violations` that this group combines. */
    size: rows.length,
    /** Whether a user has acknowledged all these violations, but the controller has not processed that yet. */
    isAcknowledging: all.every(({ source, record }) =>
      source.metadata.annotations.has(`${ACKNOWLEDGE_ANNOTATION_PREFIX}${record.id}`),
    ),
    executable: executable || 'further executables',
    /** The arguments of the latest exec, quoted for a shell, if the policy records them. */
    command: recorded.arguments && formatArguments(recorded),
    signs: findAlarmSigns(merged),
    fileFacts: nameFileFacts(merged),
    /** One line for each other violation that occurred in the same containers at about the same time. */
    nearby: describeNearby(evidence?.nearby ?? []),
    /**
     * Two sets of instructions: one in case the exec is an attack, and one in case the workload needs the program. The
     * list is empty if the policy now allows the exec.
     */
    branches: branches.map(({ title, advice }) => ({
      title,
      advice: advice.map((each) => toPrintedMessage(each, printer)),
    })),
    danger: dangerOf(executable)?.why,
    /** The Kubernetes users who ran `kubectl exec` or `kubectl debug` in the container at the time of the violation. */
    users: distinct('matchedUsers'),
    nodes: distinct('nodeName'),
    parents: distinct('parentName'),
    pods: distinct('podName'),
    images: distinct('image'),
    /** For a violation by a shell, explains why its command matches nothing in `allowedShellCommands`. */
    shellMismatch: open.map(({ policy, record }) => findShellMismatch(policy, record)).find(Boolean),
    allow: { kind: 'allow', namespace, container, executable, policies: allowing } satisfies Action,
    /** For each policy that still forbids the exec, a sentence on which containers the Allow button affects. */
    reach: open.map(describeReach),
    /** The reason why the Allow button is disabled, or undefined if the page can allow the exec. */
    notAllowable:
      open.length === 0
        ? `${isConfirmed ? '' : 'Not all nodes have confirmed the current rules yet. '}The policy now allows this exec.`
        : open.map(findObstacle).find(Boolean),
  };
}

function findShellMismatch(policy: WorkloadPolicy, record: ViolationRecord): string | undefined {
  if (record.reason !== 'Caller' || !isShell(record.executablePath)) return undefined;
  return describeShellMismatch(rulesFor(policy, record).executables, record);
}

/** Compares two groups of violations so that the more serious group sorts first. */
export function compareGroups(one: ViolationGroup, other: ViolationGroup): number {
  return compareViolations(one, other) || compareText(one.key, other.key);
}

/**
 * Selects up to `count` of the most serious violations for the overview, at most one for each executable of a workload.
 * Every workload with violations gets one entry in the list before any workload gets a second entry.
 */
export function selectWorst(groups: readonly ViolationGroup[], count: number): Paged<ViolationGroup> {
  const sorted = groups.toSorted(compareGroups);
  const firstBy = (keyOf: (group: ViolationGroup) => string): ViolationGroup[] =>
    [...Map.groupBy(sorted, keyOf).values()].flatMap((equal) => equal.slice(0, 1));
  const candidates = new Set([
    ...firstBy(({ namespace, workload }) => `${namespace} ${workload}`),
    ...firstBy(({ namespace, workload, executable }) => `${namespace} ${workload} ${executable}`),
  ]);
  return {
    rows: [...candidates].slice(0, count).sort(compareGroups),
    total: groups.length,
    page: 0,
    pages: 1,
  };
}

/**
 * Returns a sentence that says which containers are affected if the user allows a violation in the browser. If that
 * adds an exception, the containers are not known yet, because the exception's workload or image is chosen later. The
 * sentence then refers the user to the confirmation dialog.
 */
function describeReach({ policy, exec, scope }: Advice): string {
  const manager = managerOf(policy);
  const name = manager ?? policy.metadata.name;
  if (manager === undefined && scope === undefined)
    return `The change applies to container ${exec.containerName} in every pod that uses ${name}.`;
  const holder = isTrial(policy) ? `The trial of ${name}` : `Policy ${name}`;
  return `${holder} gets an exception, which allows the program only in some containers. Before you confirm, the page shows which containers those are.`;
}

function findObstacle({ options, suspicion }: Advice): string | undefined {
  if (findApplied(options, 'page') !== undefined) return undefined;
  const [option] = options.filter(({ kind }) => kind !== 'shellPath' && kind !== 'lastResort');
  if (option?.kind === 'record')
    return 'The arguments of this exec were not recorded, so the page cannot write a rule that allows only this shell command.';
  const isOfSuspicion = suspicion?.kind === 'injection' || option?.kind === 'writtenFile';
  const why = isOfSuspicion ? suspicion?.why : option && `then ${option.costs.join(' and ')}`;
  return why === undefined
    ? 'No change of the policy can allow this exec.'
    : `The page does not allow this, because ${why}.`;
}
