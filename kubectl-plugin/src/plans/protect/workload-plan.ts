// Builds the plan of `protect workloads` and `unprotect workloads`. workload-steps.ts decides what to do with each
// workload. This file shows those steps in one table, and runs them in batches.
import type { Line, Printer } from '../../base/line.ts';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import { restrictPolicy } from '../../review/policy-restriction.ts';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { withExecutables } from '@runtime-enforcer/api/resources/container-rules';
import { findMissingDefaultRules } from '../policies/default-rules.ts';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { type Note, printLine, type Terminal, type Warning } from '../../base/terminal.ts';
import { reportError } from '../../base/error-text.ts';
import { PluginError } from '../../base/plugin-error.ts';
import type { Connection } from '../../cluster/connection.ts';
import {
  type Change,
  findObject,
  ignoreForbidden,
  listObjects,
  objectAt,
  POLICIES,
  policyOf,
  toMode,
  withReadStatus,
  withSpec,
  policyOrOutlineOf,
  parsePolicy,
} from '../../cluster/objects.ts';
import { containerNames, parseWorkload, templatePolicy } from '../../cluster/workloads.ts';
import { counted } from '../../output/named.ts';
import { type Column, formatTable } from '../../output/table.ts';
import { warnOfUnreadyPods } from '../stalled-rollout.ts';
import { describeWorkloads, type WorkloadDetails } from '../../model/workload-rows.ts';
import { changeTemplate, describeRebinding, LOWERS } from './binding.ts';
import { type Batch, CONTINUE, type Plan, type PlanStep, toWarnings, type Task } from '../plan.ts';
import { planPromotion } from '../proposals/promotion.ts';
import type { Namespace } from '../../model/namespace.ts';
import { describeRecordings } from '../rules/recording.ts';
import { writeRules } from '../rules/stricter-rules.ts';
import { awaitPods } from '../rollout-wait.ts';
import { ALL_PODS_STOP } from '../../model/rollout-progress.ts';
import { StepRisks } from '../steps/risks.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { SHARED_BY_CONTAINERS } from '../../rules/shell-policy.ts';
import { warnOfWiderShellRule } from '../../views/advice/wider-shell-rule.ts';
import { toSuggestion } from '../steps/suggestion.ts';
import { awaitPolicy } from '../waits.ts';
import {
  type AutomaticStep,
  findActiveDenials,
  manual,
  type ManualStep,
  podSpecOf,
  type WorkloadStep,
  type StepAction,
} from '../steps/workload-steps.ts';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { EVERYTHING, readNamespaces } from '../../model/namespace-reader.ts';
import { type BindingChange, type Changes, type PolicyChange, toSpecChange } from '../changes.ts';
import { rulesSinceOf } from '../../evidence/observation.ts';
import { type CheckedWorkload, previewRestarts } from './restart-preview.ts';

export const DEFAULT_PARALLEL = 5;
export const RESULTS = { monitor: 'monitored', protect: 'in protect mode' } as const;
/** How many policies are changed at the same time. Such a change replaces no pod, so `--parallel` does not apply. */
const PARALLEL_MODE_CHANGES = 10;

/** A workload that `protect workloads` or `unprotect workloads` may change. */
export interface Candidate extends WorkloadDetails {
  readonly namespace: Namespace;
  readonly isTerminating: boolean;
  /** Whether the workload has pods now, or owns a Job that ran under the workload's policy. */
  readonly hasRun: boolean;
  /** Checks the command that is suggested if the workload is left out. */
  readonly stepRisks: StepRisks;
}

/** A workload, and what the command will do with it (`step`). The preview shows each of these as one table row. */
interface Entry<Kind = AutomaticStep> {
  readonly workload: Candidate;
  readonly step: Kind;
}

export interface Rollout {
  readonly decide: (workload: Candidate) => WorkloadStep;
  /** The words that end the final report, such as "monitored" in "3 workloads are monitored". */
  readonly result: string;
  /** How many workloads replace their pods at the same time. If undefined, all do, and the command does not wait. */
  readonly parallel: number | undefined;
  readonly restricts?: boolean;
  /**
   * If set, a dry run also sends the patch that binds a workload to a policy which is not promoted yet. The admission
   * webhook answers such a patch with a warning about the missing policy.
   */
  readonly previewsBindings?: boolean;
}

export interface WorkloadPlan extends Plan {
  readonly planned: readonly Entry[];
  readonly leftOut: readonly Entry<ManualStep>[];
}

/** Lists the workloads of one namespace, or of all if `namespace` is undefined. `note` receives any read problems. */
export async function listCandidates(
  { reader }: Connection,
  namespace: string | undefined,
  note: (line: Line) => void,
): Promise<readonly Candidate[]> {
  const readObjects = async () =>
    namespace === undefined
      ? await listObjects(reader, NAMESPACES, undefined)
      : [await findObject(reader, { ...NAMESPACES, singular: 'namespace' }, { name: namespace })];
  const [{ all: namespaces, forbidden, unreadable }, objects = []] = await Promise.all([
    readNamespaces(reader, namespace, EVERYTHING),
    readObjects().catch(ignoreForbidden),
  ]);
  for (const error of unreadable) note(reportError(error).text);
  // Workloads of any kind can share a policy. With an incomplete list, the command could change a policy that an unseen
  // workload uses too.
  if (forbidden.length > 0)
    throw new PluginError(
      `you may not list ${forbidden.join(', ')}, so the plugin cannot check which workloads share a policy`,
      'ask an administrator for access, or take the steps yourself with the commands "promote", "bind" and "policy protect"',
    );
  const terminating = new Set(objects.map((each) => each?.metadata.deletionTimestamp && each.metadata.name));
  return namespaces.flatMap((facts) => {
    const workloads = describeWorkloads(facts);
    const stepRisks = new StepRisks(facts, workloads);
    return workloads.map((workload) => {
      const { row, own, object, owned } = workload;
      const jobs = object === undefined ? [] : owned;
      const hasRun = row.pods > 0 || jobs.some((job) => labelOf(job) === own?.metadata.name);
      return { ...workload, namespace: facts, hasRun, stepRisks, isTerminating: terminating.has(facts.name) };
    });
  });
}

/**
 * Returns the plan of `protect workloads` or `unprotect workloads`. `rollout.decide` chooses what to do with each
 * workload, such as promoting its proposal or unbinding it.
 */
export function planWorkloads(
  connection: Connection,
  workloads: readonly Candidate[],
  rollout: Rollout,
): WorkloadPlan {
  const planned: Entry[] = [];
  const leftOut: Entry<ManualStep>[] = [];
  for (const workload of workloads) {
    const step = rollout.decide(workload);
    if (step?.kind === 'manual') leftOut.push({ workload, step });
    else if (step && workload.isTerminating && has({ step }, 'bind', 'unbind', 'wait'))
      leftOut.push({ workload, step: manual('the namespace is being deleted') });
    else if (step) planned.push({ workload, step: { ...step, remarks: remarksOn({ workload, step }) } });
  }
  const unchanged = workloads.length - planned.length - leftOut.length;
  const counts = `${planned.length} to change, ${leftOut.length} left out, ${unchanged} with nothing to do`;
  const summary = (terminal: Terminal): void => {
    const width = terminal.screen?.widths.stdout;
    if (planned.length > 0) terminal.write(`${formatTable(planned, PLAN_COLUMNS, { width })}\n`);
    if (leftOut.length > 0)
      terminal.write(`${formatTable(leftOut, createLeftOutColumns(terminal.printer), { width })}\n`);
    for (const effect of describeEffects(planned, rollout)) printLine(terminal, effect);
    printLine(terminal, `${counted(workloads.length, 'workload')}: ${counts}.`);
  };
  if (planned.length === 0) return { planned, leftOut, summary };
  const switched = planned.flatMap(({ workload: { own }, step }) =>
    own && has({ step }, 'protect') ? own : [],
  );
  const present = planned.length === 1 ? 'is' : 'are';
  const verb = rollout.parallel === undefined ? 'will be' : present;
  const report = {
    done: [`${counted(planned.length, 'workload')} ${verb} ${rollout.result}.`],
    would: ['Dry-run completed; no changes were persisted.'],
  };
  const notes = [
    ...toWarnings(describeRisks(planned)),
    ...planned.flatMap((entry) => warnOfStall(entry) ?? []),
    ...planned.flatMap(warnOfShellRules),
    ...describeRecordings([...new Set(switched)]),
    ...previewStarts(planned),
  ];
  const steps = [...toBatches(connection, planned, rollout), report];
  const changes = toChanges(connection, planned);
  return { planned, leftOut, summary, notes, changes, question: CONTINUE, steps };
}

/** A policy that is still to be promoted is left out, because it starts in monitor mode and so denies nothing. */
function toChanges({ reader }: Connection, planned: readonly Entry[]): Changes {
  const policies: PolicyChange[] = [];
  const bindings: BindingChange[] = [];
  for (const entry of planned) {
    const { namespace, ref } = entry.workload;
    const stored = namespace.storedPolicies.find(({ metadata }) => metadata.name === entry.step.policy);
    if (stored !== undefined && has(entry, 'restrict', 'protect', 'monitor')) {
      const { spec } = policyOrOutlineOf(toPolicyChange(entry)(stored));
      policies.push(toSpecChange(parsePolicy(stored), spec));
    }
    const { created } = entry.step;
    if (created !== undefined) policies.push({ before: undefined, after: policyOf(created) });
    if (has(entry, 'bind', 'unbind') && !keepsLabel(entry))
      bindings.push({ namespace: namespace.name, workload: ref, policy: wantedLabel(entry) });
  }
  const namespaces = [...new Set(planned.map(({ workload }) => workload.namespace))];
  return { reader, policies, bindings, namespaces };
}

/** Warns of a wider policy that denies shells too. The review does that only for a workload that is already bound. */
function warnOfShellRules(entry: Entry): Warning[] {
  return has(entry, 'create') ? warnOfWiderShellRule(entry.workload, 'monitor') : [];
}

/**
 * Warns about workloads whose next pod may fail to start. That is a risk if no pod has yet started in monitor mode
 * under the rules that will be enforced. A workload is checked only if the command switches it to protect mode, or
 * makes its rules stricter while it is in protect mode.
 */
function previewStarts(planned: readonly Entry[]): readonly Note[] {
  const checked: CheckedWorkload[] = [];
  for (const { workload, step } of planned) {
    const { row, own, pods } = workload;
    const isRestricted = step.actions.includes('restrict');
    const deniesMore = step.actions.includes('protect') || (isRestricted && own?.spec.mode === 'protect');
    if (own === undefined || !deniesMore) continue;
    const title = `${row.kind} ${row.namespace}/${row.name}`;
    const rulesSinceMs = isRestricted ? Infinity : rulesSinceOf(own);
    checked.push({ title, pods, rulesSinceMs });
  }
  // Leave workloads without pods out of the warning about restarts. `risksOf` already warns if a workload is
  // switched to protect mode before any pod has run under its policy.
  const running = checked.filter(({ pods }) => pods.length > 0);
  return previewRestarts(running);
}

function suggestNextStep({ workload, step: { next } }: Entry<ManualStep>): Prose {
  if (next === undefined) return '';
  const { command } = toSuggestion(next, workload.stepRisks.find(next, workload), workload.row);
  return command?.short() ?? '';
}

const NAME_COLUMNS: readonly Column<Entry<unknown>>[] = [
  { title: 'NAMESPACE', cell: ({ workload }) => workload.row.namespace },
  { title: 'WORKLOAD', cell: ({ workload }) => workloadOperand(workload.row) },
];

const PLAN_COLUMNS: readonly Column<Entry>[] = [
  ...NAME_COLUMNS,
  { title: 'PODS', cell: ({ workload }) => String(workload.row.pods) },
  { title: 'STEP', cell: ({ step }) => step.actions.join(', ') },
  { title: 'POLICY', cell: ({ step }) => step.policy },
  { title: 'LOOK AT', overflow: 'note', cell: ({ step }) => step.remarks.join(', ') || '-' },
];

function createLeftOutColumns(printer: Printer): Column<Entry<ManualStep>>[] {
  return [
    ...NAME_COLUMNS,
    { title: 'LEFT OUT BECAUSE', overflow: 'note', cell: ({ step }) => printer.format(step.reason) },
    { title: 'NEXT STEP', overflow: 'verbatim', cell: (entry) => printer.format(suggestNextStep(entry)) },
  ];
}

function remarksOn(entry: Entry): readonly string[] {
  const { workload, step } = entry;
  const object = has(entry, 'bind', 'unbind') && !keepsLabel(entry) ? workload.object : undefined;
  const remarks: string[] = [];
  if (object?.stopsAllPods === true) remarks.push(ALL_PODS_STOP);
  if (has(entry, 'protect') && !workload.hasRun) remarks.push('no pod has run under the policy yet');
  remarks.push(...step.remarks);
  if (object?.tool !== undefined) remarks.push(`managed by ${object.tool}`);
  return remarks;
}

function* describeEffects(planned: readonly Entry[], { parallel, restricts }: Rollout): Generator<string> {
  if (planned.some((entry) => has(entry, 'promote')))
    yield 'The new policies start in monitor mode. They have drift: Deny, so a file that a container has created or changed is a violation.';
  if (planned.some((entry) => has(entry, 'create'))) {
    yield 'A new policy starts in monitor mode. It allows the files of the images, and whatever the policies of the namespace and the cluster allow for the workload. It reports every other shell that the application starts. Entrypoints, probes, hooks and kubectl exec may still start a shell.';
    yield SHARED_BY_CONTAINERS;
  }
  const restricted: readonly StepAction[] = restricts === true ? ['promote', 'restrict'] : ['restrict'];
  if (planned.some((entry) => has(entry, ...restricted)))
    yield 'With --restrict, the application and kubectl exec may not start the programs that only the entrypoint, the probes and the hooks need.';
  const restarted = planned.filter(
    ({ workload: { object }, step }) =>
      has({ step }, 'bind', 'unbind') && object?.progress && !object.blocker && !object.selectsByPolicy,
  );
  const pods = restarted.reduce((sum, { workload }) => sum + workload.row.pods, 0);
  const pace = parallel === undefined ? 'all at once' : `${counted(parallel, 'workload')} at a time`;
  if (restarted.length > 0)
    yield `This replaces ${counted(pods, 'pod')}${restarted.length > 1 ? `, ${pace}` : ''}.`;
}

/**
 * Returns the warnings about the planned changes. A warning that applies to several workloads is returned once, and
 * names those workloads.
 */
function describeRisks(planned: readonly Entry[]): readonly string[] {
  const risks = planned.flatMap((entry) => risksOf(entry).map((text) => ({ text, title: titleOf(entry) })));
  return Array.from(
    Map.groupBy(risks, ({ text }) => text),
    ([text, group]) => `${group.map(({ title }) => title).join(', ')}: ${text}`,
  );
}

function risksOf(entry: Entry): readonly string[] {
  const { own, implicit, object } = entry.workload;
  const risks = [...entry.step.warnings];
  if (own === undefined) return risks;
  const relaxed = { ...own, spec: { ...own.spec, mode: 'monitor' } } as const;
  const losses: string[] = [];
  if (has(entry, 'monitor')) losses.push(...describePolicyLosses(own.spec, relaxed.spec, clusterNowMs()));
  if (keepsLabel(entry)) {
    risks.push(
      'the policy label is also in spec.selector, which Kubernetes does not let you change. This command leaves the policy in monitor mode, and then fails to remove the label',
    );
  } else if (has(entry, 'unbind')) {
    const containers = containerNames(object?.template);
    losses.push(...describeRebinding([relaxed, ...implicit], containers, [own.metadata.name, undefined]));
  }
  risks.push(...losses.map((loss) => `${LOWERS} ${loss}`));
  if (has(entry, 'protect') && !entry.workload.hasRun)
    risks.push('no pod has run under the policy yet, so it is not known what protect mode will deny');
  return risks;
}

/**
 * Returns whether the plan is to unbind a workload whose selector requires the policy label. Kubernetes will reject the
 * removal of that label. The workload stays in the plan anyway, because `unprotect` first switches its policy to
 * monitor mode, which the user may need in an emergency.
 */
function keepsLabel(entry: Entry): boolean {
  return has(entry, 'unbind') && entry.workload.object?.selectsByPolicy === true;
}

function warnOfStall(entry: Entry): Warning | undefined {
  const { row, object, pods } = entry.workload;
  if (object?.waitsForReadyPods !== true || !has(entry, 'bind', 'unbind', 'wait')) return undefined;
  return warnOfUnreadyPods(row.name, pods, wantedLabel(entry));
}

type StepsOf = (connection: Connection, entry: Entry) => readonly PlanStep[] | Promise<readonly PlanStep[]>;

function toBatches(connection: Connection, planned: readonly Entry[], rollout: Rollout): readonly Batch[] {
  const { parallel: rolling = DEFAULT_PARALLEL } = rollout;
  let finished = 0;
  const toTask = (entry: Entry, stepsOf: StepsOf): Task => ({
    title: titleOf(entry),
    steps: async () => await stepsOf({ ...connection, namespace: entry.workload.row.namespace }, entry),
    remedy: describeRemedy(entry),
  });
  /**
   * Creates the last task for each of these workloads. When such a task finishes, it prints a progress line such as
   * "[2/5] shop deployment/web: bind".
   */
  const toLastTasks = (entries: readonly Entry[], stepsOf: StepsOf): Task[] =>
    entries.map((entry) => ({
      ...toTask(entry, stepsOf),
      done: () => `[${++finished}/${planned.length}] ${titleOf(entry)}: ${entry.step.actions.join(', ')}`,
    }));
  const rollOut: StepsOf = async (own, entry) => await roll(own, entry, rollout);
  const having = (...actions: readonly StepAction[]) => planned.filter((entry) => has(entry, ...actions));
  const changing = having('restrict', 'protect', 'monitor');
  const relabelled = having('bind', 'unbind').filter((entry) => !keepsLabel(entry));
  const onlyChanging = changing.filter((entry) => !has(entry, 'bind', 'unbind', 'wait'));
  return [
    // Change all policies first, so that `unprotect` stops the denials everywhere before it waits for any rollout.
    {
      parallel: PARALLEL_MODE_CHANGES,
      tasks: changing.map((entry) => toTask(entry, changePolicy)),
      triesAll: planned.every(({ step }) => step.actions.every((action) => action === 'monitor')),
    },
    { parallel: PARALLEL_MODE_CHANGES, tasks: toLastTasks(onlyChanging, awaitNodes) },
    // An earlier run of the command may have left rollouts unfinished. Wait for those before starting new ones, so that
    // `--parallel` is not exceeded, and so that the command stops if one of them has failed.
    { parallel: rolling, tasks: toLastTasks(having('wait'), awaitRollout) },
    { parallel: rolling, tasks: toLastTasks(relabelled, rollOut) },
    // Unbinding a workload whose selector requires the policy label will fail, and a failure ends the command. So these
    // workloads come last.
    { parallel: rolling, tasks: toLastTasks(planned.filter(keepsLabel), rollOut) },
  ];
}

async function roll(connection: Connection, entry: Entry, rollout: Rollout): Promise<readonly PlanStep[]> {
  const { object } = entry.workload;
  const name = entry.workload.row.proposal ?? '';
  const { restricts = false, previewsBindings = false } = rollout;
  const promotion = { name, mode: 'monitor', restricts, deniesDrift: true } as const;
  const { steps = [] } = has(entry, 'promote') ? await planPromotion(connection, promotion) : {};
  const { resource, name: workload } = parseWorkload(workloadOperand(entry.workload.row));
  const { title, get } = objectAt(connection, resource, workload);
  const wanted = wantedLabel(entry);
  async function write(): Promise<void> {
    const current = await get();
    const label = templatePolicy(current, resource);
    if (label === wanted) return;
    if (label !== labelOf(object))
      throw new PluginError(`the binding of ${title} has changed since the plan was made`);
    await changeTemplate(connection.client, resource, current, wanted);
  }
  const result: PlanStep[] = steps.map((step) => ({ ...step, isRequired: true }));
  const { created, policy } = entry.step;
  if (created !== undefined)
    result.push({ write: async () => await objectAt(connection, POLICIES, policy).create(created) });
  // Wait until the nodes have loaded the policy before binding. By default, a node refuses to start a container whose
  // pod names a policy that the node cannot load.
  if (has(entry, 'bind')) result.push(...awaitNodes(connection, entry));
  // A dry run creates no policy, so it normally skips the patch that binds the workload to the new policy
  // (`isDependent`). If the workload is deployed from git, the dry run still sends the patch, because doing so prints
  // what the user must change in git.
  const isDependent = has(entry, 'create', 'promote') && object?.tool === undefined && !previewsBindings;
  return [...result, { write, isDependent }, ...awaitRollout(connection, entry)];
}

function changePolicy(connection: Connection, entry: Entry): readonly PlanStep[] {
  const policy = objectAt(connection, POLICIES, entry.step.policy);
  function change(object: KubeObject): KubeObject {
    const startsDenying = has(entry, 'protect') && toModeOf(entry)(object) !== undefined;
    if (
      startsDenying &&
      findActiveDenials(withReadStatus(policyOf(object)), entry.workload.namespace).length > 0
    )
      throw new PluginError(
        'the policy has reported a violation since the plan was made, so it stays in monitor mode',
      );
    return toPolicyChange(entry)(object);
  }
  if (has(entry, 'restrict')) return [{ write: async () => await writeRules(policy, change) }];
  const changeMode: Change = (object) => toModeOf(entry)(object) && change(object);
  return [{ write: async () => await policy.update(changeMode) }];
}

/**
 * Returns the edit that sets the mode of the workload's policy: protect mode for the action `protect`, and monitor mode
 * for `monitor` and `bind`. For other actions, the edit changes nothing.
 */
function toModeOf(entry: Entry): Change {
  if (has(entry, 'protect')) return toMode('protect');
  return has(entry, 'monitor', 'bind') ? toMode('monitor') : () => undefined;
}

/**
 * Adds the rules on callers and arguments of `--restrict` to a policy, unless the policy has them already.
 * @throws PluginError if those rules can no longer be derived
 */
function withConditions(object: KubeObject, workload: Candidate): KubeObject {
  const restriction = restrictPolicy(policyOf(object), podSpecOf(workload));
  if (restriction.kind === 'impossible') throw new PluginError(restriction.reason);
  if (restriction.kind === 'present') return object;
  const restricted = withSpec(object, { rulesByContainer: Object.fromEntries(restriction.rulesByContainer) });
  const executables = findMissingDefaultRules(policyOf(restricted), workload.implicit);
  return executables
    ? withSpec(restricted, { defaultRules: withExecutables(undefined, executables) })
    : restricted;
}

function toPolicyChange(entry: Entry): (object: KubeObject) => KubeObject {
  return (object) => {
    const restricted = has(entry, 'restrict') ? withConditions(object, entry.workload) : object;
    return toModeOf(entry)(restricted) ?? restricted;
  };
}

function awaitNodes(connection: Connection, entry: Entry): readonly PlanStep[] {
  const policy = objectAt(connection, POLICIES, entry.step.policy);
  const { kind, name } = entry.workload.row;
  const joining = { workload: { kind, name } };
  return [awaitPolicy(policy, { change: toPolicyChange(entry), joining, isQuiet: true })];
}

function awaitRollout(connection: Connection, entry: Entry): readonly PlanStep[] {
  const workload = parseWorkload(workloadOperand(entry.workload.row));
  return entry.workload.object?.blocker === undefined
    ? [awaitPods(connection, workload, wantedLabel(entry))]
    : [];
}

function describeRemedy(entry: Entry): Prose {
  if (keepsLabel(entry))
    return 'The policy of the workload is in monitor mode, but the workload is still bound to it. To unbind the workload, follow the steps above.';
  const remedy = 'resolve the error above, and then run the same command again to continue';
  if (!has(entry, 'bind', 'wait') || wantedLabel(entry) === undefined) return remedy;
  const { row: workload } = entry.workload;
  return prose`${remedy}. To unbind the workload instead: ${plugin`unprotect ${workloadOperand(workload)} -n ${workload.namespace}`}`;
}

/**
 * Returns the value that the policy label in the workload's pod template should have after the command. Returns
 * undefined if there should be no such label.
 */
function wantedLabel(entry: Entry): string | undefined {
  if (has(entry, 'bind')) return entry.step.policy;
  if (has(entry, 'unbind')) return undefined;
  return labelOf(entry.workload.object);
}

function labelOf(object: WorkloadDetails['object']): string | undefined {
  return object?.template.metadata.labels?.[POLICY_LABEL];
}

function has({ step }: Pick<Entry, 'step'>, ...actions: readonly StepAction[]): boolean {
  return actions.some((action) => step.actions.includes(action));
}

function titleOf({ workload: { row } }: Entry): string {
  return `${row.namespace} ${workloadOperand(row)}`;
}
