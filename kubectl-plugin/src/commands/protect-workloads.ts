import { quote } from '@runtime-enforcer/api/schema/field-error';
import {
  isSameWorkload,
  toExceptedWorkload,
  type WorkloadReference,
} from '@runtime-enforcer/api/resources/workload';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { modeOf, relaxedModeOf, type CommandOptions, type RunCommand } from '../cluster/command-context.ts';
import { findExemptNamespaces } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import { selectorOf } from '../cluster/resource-names.ts';
import { isPodType, splitTypeAndName, splitWorkload } from '../cluster/workloads.ts';
import { shellWord } from '../output/shell-word.ts';
import { createWriteCommand, ROLLING } from '../plans/apply-plan.ts';
import { withoutFutileWaits } from '../plans/break-glass.ts';
import { PLUGIN } from '../plans/plan.ts';
import { describeNext, NOTHING_DENIED } from '../plans/protection-writes.ts';
import {
  type CheckedWorkload,
  previewFirstStarts,
  previewRestarts,
  rulesSinceOf,
} from '../plans/unseen-starts.ts';
import { describeDenying } from '../plans/unprotection.ts';
import {
  type Candidate,
  DEFAULT_PARALLEL,
  listCandidates,
  planWorkloads,
  RESULTS,
  type WorkloadPlan,
} from '../plans/workload-plan.ts';
import {
  commandFor,
  findStep,
  findStepBack,
  hasGaps,
  isSelected,
  manual,
  operandOf,
  type Step,
} from '../plans/workload-steps.ts';
import type { WorkloadDetails } from '../views/workload-rows.ts';
import { planOpening, readOpening } from '../plans/opening.ts';
import { findNamedPods, resolveWorkload, workloadNotFound } from '../views/workload-names.ts';
import { listWorkloads } from '../views/workload-pods.ts';
import type { Note } from '../base/terminal.ts';

/** `protect workloads`: gives workloads their learned allow-lists in monitor mode, or switches those to protect mode. */
export const protectWorkloads = createWriteCommand(ROLLING, async (context, operands, options) => {
  const mode = modeOf(options) ?? 'monitor';
  const restricts = options.flag('restrict');
  const { connection, workloads, parallel, scope, where } = await select(context, operands, options);
  const spared = where === '-A' ? ['kube-system', ...(await findExemptNamespaces(connection.client))] : [];
  const ignoresGaps = options.flag('ignore-gaps');
  const flags = [...(restricts ? ['--restrict'] : []), ...(ignoresGaps ? ['--ignore-gaps'] : [])];
  function decide(workload: WorkloadDetails): Step {
    const { row } = workload;
    // `protect` never takes protection away.
    if (options.text('mode') === 'monitor' && isDenying(workload))
      return manual('its policy is in protect mode', commandFor(row, 'unprotect', '--mode', 'monitor'));
    const step = findStep(workload, mode, { ignoresGaps, restricts });
    if (step?.kind !== 'automatic' || !spared.includes(row.namespace)) return step;
    const modeFlag = isDenying(workload) ? [] : ['--mode', mode];
    return manual('-A leaves out system namespaces', commandFor(row, 'protect', ...modeFlag, ...flags));
  }
  const restrictsDenying = restricts && mode === 'monitor' && workloads.some(isDenying);
  const result = restrictsDenying ? 'restricted' : RESULTS[mode];
  const plan = planWorkloads(connection, workloads, { decide, parallel, restricts, result });
  const exitCode = operands.length > 0 && plan.leftOut.length > 0 ? EXIT_FINDING : EXIT_OK;
  const notes = [...(plan.notes ?? []), ...(await previewStarts(connection, plan))];
  if (plan.leftOut.some(({ step }) => hasGaps(step))) {
    const command = [PLUGIN, 'protect', scope, ...flags, '--ignore-gaps'].join(' ');
    notes.push(`To monitor the workloads with gaps anyway: ${command}`);
  }
  if (plan.steps === undefined) return { ...plan, notes, exitCode };
  const reached = plan.planned.every(({ workload }) => isDenying(workload)) ? 'protect' : mode;
  const deniesNothing = mode === 'monitor' && !restrictsDenying;
  const steps = [...plan.steps, { done: deniesNothing ? [NOTHING_DENIED] : [], would: [] }];
  return { ...plan, notes, exitCode, steps, next: describeNext(reached, scope, where) };
});

function isDenying({ own }: WorkloadDetails): boolean {
  return own?.spec.mode === 'protect';
}

/** Warns of the starts that were not seen, in the workloads that begin to deny or deny more. */
async function previewStarts({ client }: Connection, { planned }: WorkloadPlan): Promise<readonly Note[]> {
  const checked: CheckedWorkload[] = [];
  for (const { workload, step } of planned) {
    const { row, own, pods, object } = workload;
    const isRestricted = step.actions.includes('restrict');
    if (own === undefined || !(step.actions.includes('protect') || (isRestricted && isDenying(workload))))
      continue;
    const title = `${row.kind} ${row.namespace}/${row.name}`;
    const rulesSinceMs = isRestricted ? Infinity : rulesSinceOf(own.metadata);
    checked.push({ title, namespace: row.namespace, pods, template: object?.template, rulesSinceMs });
  }
  // The plan has its own warning for a workload without pods.
  const running = checked.filter(({ pods }) => pods.length > 0);
  return [...previewRestarts(running), ...(await previewFirstStarts(client, checked))];
}

/** `unprotect workloads`: returns workloads to monitor mode, and unbinds them. Their policies stay. */
export const unprotectWorkloads = createWriteCommand(ROLLING, async (context, operands, options) => {
  const mode = relaxedModeOf(options);
  const opening = readOpening(context, options);
  if (opening && operands.length === 0)
    throw new UsageError(
      '--for needs the names of workloads',
      `${PLUGIN} unprotect namespace NAMESPACE --for TIME --reason TEXT`,
    );
  const pod = operands.find((each) => isPodType(splitTypeAndName(each).type));
  if (!opening && pod !== undefined)
    throw new UsageError(
      'the policy of an existing pod cannot be changed',
      `to stop its denials for a time: ${PLUGIN} unprotect ${shellWord(pod)} -n ${(await context.connect()).namespace} --for 1h --reason TEXT`,
    );
  const { connection, workloads, found, parallel, scope } = await select(context, operands, options);
  if (opening) {
    const places = found.map(({ named, workload: { row, policies, own } }) => ({
      namespace: row.namespace,
      workload: toExceptedWorkload(named),
      policies: [...new Set([...policies, ...(own ? [own] : [])])],
    }));
    return await withoutFutileWaits(connection.client, planOpening(connection, places, opening, scope));
  }
  const result = mode ? 'in monitor mode' : 'unbound';
  const decide = (workload: WorkloadDetails) => findStepBack(workload, mode);
  const plan = planWorkloads(connection, workloads, { decide, parallel, result });
  const again = mode
    ? `To deny again: ${PLUGIN} protect ${scope} --mode protect`
    : `The policies are kept. To bind them again: ${PLUGIN} protect ${scope}`;
  return {
    ...(mode ? await withoutFutileWaits(connection.client, plan) : plan),
    exitCode: operands.length > 0 && plan.leftOut.length > 0 ? EXIT_FINDING : EXIT_OK,
    next: [...describeDenying(workloads.flatMap(({ implicit }) => implicit)), ...(plan.steps ? [again] : [])],
  };
});

/** `scope` are the arguments that select the same workloads, and `where` those for their namespaces. */
async function select(...[{ terminal, connect }, operands, options]: Parameters<RunCommand>) {
  const limit = options.text('parallel');
  if (limit !== undefined && !/^[1-9]\d{0,2}$/.test(limit))
    throw new UsageError(`invalid --parallel ${quote(limit)}, expected a number from 1 to 999`);
  if (limit !== undefined && options.flag('no-wait'))
    throw new UsageError('--parallel cannot be combined with --no-wait');
  const selector = selectorOf(options);
  const isEverywhere = options.flag('all-namespaces');
  if (operands.length > 0 && (isEverywhere || selector !== undefined))
    throw new UsageError('names cannot be combined with --all-namespaces or --selector');
  const isOpening = options.text('for') !== undefined;
  const wanted = new Map<string, WorkloadReference>();
  for (const operand of operands) {
    if (!isOpening) splitWorkload(operand);
    const named = await resolveWorkload(operand, connect);
    wanted.set(operandOf(named), named);
  }
  const connection = await connect();
  const { namespace } = connection;
  const all = await listCandidates(connection, isEverywhere ? undefined : namespace, terminal.note);
  const found = [];
  for (const named of wanted.values()) {
    const workload =
      findRow(all, named) ?? (isOpening ? await findOpened(connection, all, named, options) : undefined);
    if (workload === undefined) throw workloadNotFound(named, namespace);
    found.push({ named, workload });
  }
  const where = isEverywhere ? '-A' : `-n ${namespace}`;
  const words =
    operands.length > 0
      ? operands
      : ['workloads', ...(selector ? ['-l', options.text('selector') ?? ''] : [])];
  return {
    connection,
    found,
    workloads:
      found.length > 0
        ? found.map(({ workload }) => workload)
        : all.filter((each) => isSelected(each, selector)),
    parallel: options.flag('no-wait') ? undefined : Number(limit ?? DEFAULT_PARALLEL),
    scope: `${words.map(shellWord).join(' ')} ${where}`,
    where,
  };
}

function findRow(all: readonly Candidate[], { kind, name }: WorkloadReference): Candidate | undefined {
  return all.find(({ row }) => row.kind === kind && row.name === name);
}

/**
 * The workload of the pods that a name stands for, such as one pod of an operator.
 * @throws PluginError with the command for the whole workload, if an exception with this name would cover no pod
 */
async function findOpened(
  { client, namespace }: Connection,
  all: readonly Candidate[],
  named: WorkloadReference,
  options: CommandOptions,
): Promise<Candidate | undefined> {
  const [first] = findNamedPods((await listWorkloads(client, namespace)).of(namespace), named);
  if (first === undefined) return undefined;
  const { podWorkload } = first;
  if (isSameWorkload(named, podWorkload)) return findRow(all, podWorkload);
  const words = ['unprotect', operandOf(podWorkload), '-n', namespace];
  for (const name of ['for', 'reason']) {
    const value = options.text(name);
    if (value !== undefined) words.push(`--${name}`, value);
  }
  throw new PluginError(
    `${operandOf(named)} is part of ${operandOf(podWorkload)}, which is opened as a whole`,
    `${PLUGIN} ${words.map(shellWord).join(' ')}`,
  );
}
