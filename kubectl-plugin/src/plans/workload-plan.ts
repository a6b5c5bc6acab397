import { restrictPolicy } from '@runtime-enforcer/api/learning/policy-restriction';
import { describePolicyLosses } from '@runtime-enforcer/api/policy/losses';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NAMESPACES } from '@runtime-enforcer/kube/resource-path';
import { PluginError } from '../base/plugin-error.ts';
import type { Connection } from '../cluster/connection.ts';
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
} from '../cluster/objects.ts';
import { containerNames, parseWorkload, templatePolicy } from '../cluster/workloads.ts';
import { counted, shortList } from '../output/named.ts';
import { shellWord } from '../output/shell-word.ts';
import { type Column, formatTable } from '../output/table.ts';
import { fetchWorkloadFacts } from '../views/protection-facts.ts';
import { describeWorkloads, type WorkloadDetails } from '../views/workload-rows.ts';
import { changeTemplate, describeRebinding, LOWERS } from './binding.ts';
import { type Batch, CONTINUE, type Plan, PLUGIN, type Step as PlanStep, toWarnings } from './plan.ts';
import { planPromotion } from './promotion.ts';
import { previewDenials } from './protection-preview.ts';
import { writeRules } from './rule-additions.ts';
import { awaitPods, awaitPolicy } from './waits.ts';
import {
  type AutomaticStep,
  findActiveDenials,
  manual,
  type ManualStep,
  operandOf,
  podSpecOf,
  type Step,
  type StepAction,
} from './workload-steps.ts';

export const DEFAULT_PARALLEL = 5;
export const RESULTS = { monitor: 'monitored', protect: 'in protect mode' } as const;
/** A change of mode replaces no pod, so only the load on the API server limits it. */
const PARALLEL_MODE_CHANGES = 10;
const NEVER_RAN = 'no pod seen under its policy';

/** A workload, with what its namespace adds to the decision. */
export interface Candidate extends WorkloadDetails {
  readonly isTerminating: boolean;
  /** It has pods, or a Job that ran under its policy. */
  readonly hasRun: boolean;
}

interface Row<Kind = AutomaticStep> {
  readonly workload: Candidate;
  readonly step: Kind;
}

export interface Rollout {
  readonly decide: (workload: WorkloadDetails) => Step;
  /** The state after the steps, as in "3 workloads are monitored". */
  readonly result: string;
  /** How many workloads replace their pods at the same time. Undefined: all, and nothing is awaited. */
  readonly parallel: number | undefined;
  readonly restricts?: boolean;
  /** A dry run also sends the bindings to policies that do not exist yet, of which admission warns. */
  readonly previewsBindings?: boolean;
}

export interface WorkloadPlan extends Plan {
  readonly planned: readonly Row[];
  readonly leftOut: readonly Row<ManualStep>[];
}

/** Reads one namespace, or all if it is undefined. `note` receives what cannot be read. */
export async function listCandidates(
  { client }: Connection,
  namespace: string | undefined,
  note: (line: string) => void,
): Promise<readonly Candidate[]> {
  const readNamespaces = async () =>
    namespace === undefined
      ? await listObjects(client, NAMESPACES, undefined)
      : [await findObject(client, { ...NAMESPACES, singular: 'namespace' }, { name: namespace })];
  const [{ namespaces, forbidden }, objects = []] = await Promise.all([
    fetchWorkloadFacts(client, namespace, note),
    readNamespaces().catch(ignoreForbidden),
  ]);
  // A policy may be shared with a workload of any kind.
  if (forbidden.length > 0)
    throw new PluginError(
      `you may not list ${forbidden.join(', ')}, so no plan can be made`,
      'ask an administrator for access, or use promote, bind and policy protect',
    );
  const terminating = new Set(objects.map((each) => each?.metadata.deletionTimestamp && each.metadata.name));
  return namespaces.flatMap((facts) => {
    const owned = Map.groupBy(facts.workloads, ({ owner }) => owner);
    return describeWorkloads(facts).map((workload) => {
      const { row, own, object } = workload;
      const jobs = (object && owned.get(object.key)) ?? [];
      const hasRun = row.pods > 0 || jobs.some((job) => labelOf(job) === own?.metadata.name);
      return { ...workload, hasRun, isTerminating: terminating.has(facts.name) };
    });
  });
}

/** Moves each workload one step towards its own allow-list in protect mode, or back. */
export function planWorkloads(
  connection: Connection,
  workloads: readonly Candidate[],
  rollout: Rollout,
): WorkloadPlan {
  const planned: Row[] = [];
  const leftOut: Row<ManualStep>[] = [];
  for (const workload of workloads) {
    const step = rollout.decide(workload);
    if (step?.kind === 'manual') leftOut.push({ workload, step });
    else if (step && workload.isTerminating && has({ step }, 'bind', 'unbind', 'wait'))
      leftOut.push({ workload, step: manual('its namespace is being deleted', []) });
    else if (step) planned.push({ workload, step: { ...step, remarks: remarksOn({ workload, step }) } });
  }
  const unchanged = workloads.length - planned.length - leftOut.length;
  const counts = `${planned.length} to change, ${leftOut.length} left out, ${unchanged} with nothing to do`;
  const summary = [
    ...(planned.length > 0 ? [formatTable(planned, PLAN_COLUMNS)] : []),
    ...(leftOut.length > 0 ? [formatTable(leftOut, LEFT_OUT_COLUMNS)] : []),
    ...describeEffects(planned, rollout),
    `${counted(workloads.length, 'workload')}: ${counts}.\n`,
  ].join('\n');
  if (planned.length === 0) return { planned, leftOut, summary };
  const denials = previewDenials(
    planned.flatMap(({ workload: { own }, step }) =>
      own && has({ step }, 'protect') ? [[own, { ...own.spec, mode: 'protect' }] as const] : [],
    ),
  );
  const verb = rollout.parallel === undefined ? 'will be' : planned.length === 1 ? 'is' : 'are';
  const report = {
    done: [`${counted(planned.length, 'workload')} ${verb} ${rollout.result}.`],
    would: ['Dry-run completed; no changes were persisted.'],
  };
  const notes = [...toWarnings(describeRisks(planned)), ...denials];
  const steps = [...toBatches(connection, planned, rollout), report];
  return { planned, leftOut, summary, notes, question: CONTINUE, steps };
}

const NAME_COLUMNS: readonly Column<Row<unknown>>[] = [
  { title: 'NAMESPACE', cell: ({ workload }) => workload.row.namespace },
  { title: 'WORKLOAD', cell: ({ workload }) => operandOf(workload.row) },
];

const PLAN_COLUMNS: readonly Column<Row>[] = [
  ...NAME_COLUMNS,
  { title: 'PODS', cell: ({ workload }) => String(workload.row.pods) },
  { title: 'STEP', cell: ({ step }) => step.actions.join(', ') },
  { title: 'POLICY', cell: ({ step }) => step.policy },
  { title: 'LOOK AT', cell: ({ step }) => step.remarks.join(', ') || '-' },
];

const LEFT_OUT_COLUMNS: readonly Column<Row<ManualStep>>[] = [
  ...NAME_COLUMNS,
  { title: 'LEFT OUT BECAUSE', cell: ({ step }) => step.reason },
  { title: 'NEXT STEP', cell: ({ step }) => step.command.map(shellWord).join(' ') },
];

function remarksOn(row: Row): readonly string[] {
  const { workload, step } = row;
  const object = has(row, 'bind', 'unbind') ? workload.object : undefined;
  return [
    ...(object?.stopsAllPods === true ? ['all pods stop during the rollout'] : []),
    ...(has(row, 'protect') && !workload.hasRun ? [NEVER_RAN] : []),
    ...step.remarks,
    ...(object?.tool === undefined ? [] : [`managed by ${object.tool}`]),
  ];
}

function* describeEffects(planned: readonly Row[], { parallel, restricts }: Rollout): Generator<string> {
  if (planned.some((row) => has(row, 'promote')))
    yield `New policies are in "monitor" mode and have drift: Deny${restricts === true ? ' and conditions' : ''}.`;
  if (planned.some((row) => has(row, 'restrict')))
    yield 'Conditions keep the programs of start-up, probes and hooks from the application and from kubectl exec.';
  const restarted = planned.filter(
    ({ workload: { object }, step }) =>
      has({ step }, 'bind', 'unbind') && object?.progress && !object.blocker,
  );
  const pods = restarted.reduce((sum, { workload }) => sum + workload.row.pods, 0);
  const pace = parallel === undefined ? 'all at once' : `${counted(parallel, 'workload')} at a time`;
  if (restarted.length > 0)
    yield `This replaces ${counted(pods, 'pod')}${restarted.length > 1 ? `, ${pace}` : ''}.`;
}

/** One line for each risk, with the workloads that share it. */
function describeRisks(planned: readonly Row[]): readonly string[] {
  const risks = planned.flatMap((row) => {
    const { own, implicit, object } = row.workload;
    const warnings = row.step.warnings.map((text) => ({ text, title: titleOf(row) }));
    if (own === undefined) return warnings;
    const relaxed = { ...own, spec: { ...own.spec, mode: 'monitor' } } as const;
    const containers = has(row, 'unbind') ? containerNames(object?.template) : [];
    const texts = [
      ...(has(row, 'monitor') ? describePolicyLosses(own.spec, relaxed.spec, Date.now()) : []),
      ...describeRebinding([relaxed, ...implicit], containers, [own.metadata.name, undefined]),
    ].map((loss) => `${LOWERS} ${loss}`);
    if (row.step.remarks.includes(NEVER_RAN))
      texts.push('no pod was seen under its policy, so it is not known what protect mode denies');
    return [...warnings, ...texts.map((text) => ({ text, title: titleOf(row) }))];
  });
  return Array.from(
    Map.groupBy(risks, ({ text }) => text),
    ([text, group]) => `${shortList(group.map(({ title }) => title))}: ${text}`,
  );
}

function toBatches(shared: Connection, planned: readonly Row[], rollout: Rollout): readonly Batch[] {
  const { parallel: rolling = DEFAULT_PARALLEL } = rollout;
  let finished = 0;
  const batch = (
    rows: readonly Row[],
    steps: (connection: Connection, row: Row) => readonly PlanStep[] | Promise<readonly PlanStep[]>,
    parallel: number,
  ): Batch => ({
    parallel,
    tasks: rows.map((row) => ({
      title: titleOf(row),
      steps: async () => await steps({ ...shared, namespace: row.workload.row.namespace }, row),
      remedy: describeRemedy(row),
      // A change of the policy is only reported with the step that follows it.
      ...(steps !== changePolicy && {
        done: () => `[${++finished}/${planned.length}] ${titleOf(row)}: ${row.step.actions.join(', ')}`,
      }),
    })),
  });
  const having = (...actions: readonly StepAction[]) => planned.filter((row) => has(row, ...actions));
  const changing = having('restrict', 'protect', 'monitor');
  const onlyChanging = changing.filter((row) => !has(row, 'bind', 'unbind', 'wait'));
  return [
    // Denials stop everywhere before the first rollout is awaited.
    batch(changing, changePolicy, PARALLEL_MODE_CHANGES),
    batch(onlyChanging, awaitNodes, PARALLEL_MODE_CHANGES),
    // The rollouts of a previous run come first: they count against the limit, and one of them may have failed.
    batch(having('wait'), awaitRollout, rolling),
    batch(having('bind', 'unbind'), async (...given) => await roll(...given, rollout), rolling),
  ];
}

async function roll(connection: Connection, row: Row, rollout: Rollout): Promise<readonly PlanStep[]> {
  const { object } = row.workload;
  const name = row.workload.row.proposal ?? '';
  const { restricts = false, previewsBindings = false } = rollout;
  const promotion = { name, mode: 'monitor', restricts, deniesDrift: true } as const;
  const { steps = [] } = has(row, 'promote') ? await planPromotion(connection, promotion) : {};
  const { resource, name: workload } = parseWorkload(operandOf(row.workload.row));
  const { title, get } = objectAt(connection, resource, workload);
  const wanted = wantedLabel(row);
  async function write(): Promise<void> {
    const current = await get();
    const label = templatePolicy(current, resource);
    if (label === wanted) return;
    if (label !== labelOf(object))
      throw new PluginError(`the binding of ${title} has changed since the plan was made`);
    await changeTemplate(connection.client, resource, current, wanted);
  }
  return [
    ...steps.map((step) => ({ ...step, isRequired: true })),
    // A node refuses the containers of a policy that it cannot load. The nodes of the workload load it ahead.
    ...(has(row, 'bind') ? awaitNodes(connection, row) : []),
    // A dry run prints a change that belongs in git, although admission then warns of the missing policy.
    { write, isDependent: has(row, 'promote') && object?.tool === undefined && !previewsBindings },
    ...awaitRollout(connection, row),
  ];
}

function changePolicy(connection: Connection, row: Row): readonly PlanStep[] {
  const policy = objectAt(connection, POLICIES, row.step.policy);
  function change(object: KubeObject): KubeObject {
    const startsDenying = has(row, 'protect') && toModeOf(row)(object) !== undefined;
    if (startsDenying && findActiveDenials(withReadStatus(policyOf(object))).length > 0)
      throw new PluginError('its policy has reported a violation since the plan was made');
    return toPolicyChange(row)(object);
  }
  if (has(row, 'restrict'))
    return [{ write: async () => await writeRules(policy, change, { restartsEvidence: true }) }];
  const changeMode: Change = (object) => toModeOf(row)(object) && change(object);
  return [{ write: async () => await policy.update(changeMode) }];
}

/** Only conditions leave the mode as it is. */
function toModeOf(row: Row): Change {
  if (has(row, 'protect')) return toMode('protect');
  return has(row, 'monitor', 'bind') ? toMode('monitor') : () => undefined;
}

/** A policy that has its conditions stays as it is. Throws a PluginError if they cannot be derived any more. */
function withConditions(object: KubeObject, workload: Candidate): KubeObject {
  const restriction = restrictPolicy(policyOf(object), podSpecOf(workload));
  if (restriction.kind === 'impossible') throw new PluginError(restriction.reason);
  if (restriction.kind === 'present') return object;
  return withSpec(object, { rulesByContainer: Object.fromEntries(restriction.rulesByContainer) });
}

function toPolicyChange(row: Row): (object: KubeObject) => KubeObject {
  return (object) => {
    const restricted = has(row, 'restrict') ? withConditions(object, row.workload) : object;
    return toModeOf(row)(restricted) ?? restricted;
  };
}

function awaitNodes(connection: Connection, row: Row): readonly PlanStep[] {
  const policy = objectAt(connection, POLICIES, row.step.policy);
  return [awaitPolicy(policy, { change: toPolicyChange(row), isQuiet: true })];
}

function awaitRollout(connection: Connection, row: Row): readonly PlanStep[] {
  const workload = parseWorkload(operandOf(row.workload.row));
  return row.workload.object?.blocker === undefined
    ? [awaitPods(connection, workload, wantedLabel(row))]
    : [];
}

function describeRemedy(row: Row): string {
  const remedy = 'resolve the error, and run the same command again to continue';
  if (!has(row, 'bind', 'wait') || wantedLabel(row) === undefined) return remedy;
  const { row: workload } = row.workload;
  return `${remedy}; to unbind it: ${PLUGIN} unprotect ${operandOf(workload)} -n ${workload.namespace}`;
}

/** The policy that the pod template names after the step. */
function wantedLabel(row: Row): string | undefined {
  return has(row, 'bind') ? row.step.policy : has(row, 'unbind') ? undefined : labelOf(row.workload.object);
}

function labelOf(object: WorkloadDetails['object']): string | undefined {
  return object?.template.metadata.labels?.[POLICY_LABEL];
}

function has({ step }: Pick<Row, 'step'>, ...actions: readonly StepAction[]): boolean {
  return actions.some((action) => step.actions.includes(action));
}

function titleOf({ workload: { row } }: Row): string {
  return `${row.namespace} ${operandOf(row)}`;
}
