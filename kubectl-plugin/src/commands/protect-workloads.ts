import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { WorkloadReference } from '@runtime-enforcer/api/resources/workload';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { plugin, toNamespaceWords } from '../base/command.ts';
import { type Prose, prose } from '../base/prose.ts';
import { EXIT_FINDING, EXIT_OK, type ExitCode } from '../base/exit-code.ts';
import { CommandLineError, UsageError } from '../base/plugin-error.ts';
import {
  modeOf,
  readShellOptions,
  relaxedModeOf,
  type CommandOptions,
  type CommandContext,
} from '../cluster/command-context.ts';
import { findExemptNamespaces } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import { selectorOf } from '../cluster/resource-names.ts';
import { isPodType, splitTypeAndName, splitWorkload } from '../cluster/workloads.ts';
import { createWriteCommand, ROLLING } from '../plans/apply-plan.ts';
import { withoutFutileWaits } from '../plans/unprotect/break-glass.ts';
import { describeNext, NOTHING_DENIED } from '../plans/protect/protection-writes.ts';
import { findRemainingDenials, inMonitorMode } from '../plans/unprotect/remaining-denials.ts';
import { describeDenying } from '../plans/unprotect/unprotection.ts';
import {
  type Candidate,
  DEFAULT_PARALLEL,
  listCandidates,
  planWorkloads,
  RESULTS,
  type WorkloadPlan,
} from '../plans/protect/workload-plan.ts';
import {
  findStep,
  findStepBack,
  isSelected,
  manual,
  type WorkloadStep,
} from '../plans/steps/workload-steps.ts';
import { RECORDING_WARNING } from '../plans/rules/recording.ts';
import { findShellStep } from '../plans/protect/shell-policy-step.ts';
import { toProtectFlags } from '../plans/steps/step.ts';
import { warnOfDoubleShellRules } from '../views/advice/wider-shell-rule.ts';
import { workloadOperand } from '../rules/policy-exceptions.ts';
import type { WorkloadDetails } from '../model/workload-rows.ts';
import { readMonitorRequest } from '../plans/unprotect/monitor-request.ts';
import { resolveWorkload, workloadNotFound } from '../model/workload-names.ts';
import { planWorkloadPause } from '../plans/unprotect/pause-plans.ts';
import { type Accepted, readAccepted } from '../plans/refusal.ts';

interface ProtectRequest {
  readonly mode: PolicyMode;
  /** Whether the user typed `--mode monitor`, as opposed to getting monitor mode as the default. */
  readonly namesMonitor: boolean;
  readonly restricts: boolean;
  readonly ignoresGaps: boolean;
  readonly deniesShells: boolean;
  readonly records: boolean;
  readonly accepted: Accepted;
  /** The system namespaces whose workloads `-A` does not change. The list is empty without `-A`. */
  readonly spared: readonly string[];
}

/**
 * Implements `protect workloads`, which gives each workload a policy in monitor mode, and binds the workload to it. The
 * policy comes from the workload's proposal, unless `--deny-shells` is given. With `--mode protect`, the command
 * switches to protect mode only those workloads that already run under their own policy.
 */
export const protectWorkloads = createWriteCommand(ROLLING, async (context, operands, options) => {
  const mode = modeOf(options) ?? 'monitor';
  const restricts = options.flag('restrict');
  const { deniesShells, records } = readShellOptions(options, ['restrict', 'ignore-gaps']);
  const { connection, workloads, parallel, scope, where } = await select(context, operands, options);
  const request: ProtectRequest = {
    mode,
    namesMonitor: options.text('mode') === 'monitor',
    restricts,
    deniesShells,
    records,
    ignoresGaps: options.flag('ignore-gaps'),
    accepted: readAccepted(options),
    spared: where.includes('-A')
      ? ['kube-system', ...(await findExemptNamespaces(connection.reader)).byAny]
      : [],
  };
  const decide = (workload: Candidate) => findRequestedStep(workload, request);
  const restrictsDenying = restricts && mode === 'monitor' && workloads.some(isDenying);
  const result = restrictsDenying ? 'restricted' : RESULTS[mode];
  const plan = planWorkloads(connection, workloads, { decide, parallel, restricts, result });
  const exitCode = exitCodeOf(plan, operands);

  const notes = [...(plan.notes ?? [])];
  const creates = plan.planned.filter(({ step }) => step.actions.includes('create'));
  if (records && creates.length > 0) notes.push({ warning: RECORDING_WARNING });
  if (deniesShells) notes.push(...warnOfDoubleShellRules(workloads));
  if (plan.leftOut.some(({ step }) => step.hasGaps === true)) {
    const command = plugin`protect ${scope} ${toProtectFlags({ restricts })} --ignore-gaps`;
    notes.push(
      prose`Where learning is incomplete, the policy may lack programs that the workload needs. To monitor those workloads anyway: ${command}`,
    );
  }
  notes.push(...adviseOnViolations(plan));
  if (plan.steps === undefined) return { ...plan, notes, exitCode };
  const reached = plan.planned.every(({ workload }) => isDenying(workload)) ? 'protect' : mode;
  const deniesNothing = mode === 'monitor' && !restrictsDenying;
  const steps = [...plan.steps, { done: deniesNothing ? [NOTHING_DENIED] : [], would: [] }];
  const next = describeNext(reached, scope, where).toSpliced(1, 0, ...describeShellSteps(creates, request));
  return { ...plan, notes, exitCode, steps, next };
});

/** Says how to list the application's shell commands in the policies that `--deny-shells` has created. */
function describeShellSteps(created: WorkloadPlan['planned'], { records }: ProtectRequest): Prose[] {
  const [first, ...others] = created;
  if (first === undefined) return [];
  const policy = others.length === 0 ? first.step.policy : 'POLICY';
  const { namespace } = first.workload.row;
  const isOneNamespace = others.every(({ workload }) => workload.row.namespace === namespace);
  const where = ['-n', isOneNamespace ? namespace : 'NAMESPACE'];
  const record = prose`If the application starts shells, record their commands, which can contain secrets: ${plugin`policy set ${policy} ${OTHER_CONTAINERS} violationArguments=Record ${where}`}`;
  const allow = prose`To allow the recorded shell commands, after the workload has run all its tasks: ${plugin`policy allow ${policy} --from-violations ${where}`}`;
  return records ? [allow] : [record, allow];
}

/**
 * Says how a workload that was left out because of its violations gets to protect mode. The command is only quoted,
 * because the user must first decide which violations are to stay forbidden.
 */
function adviseOnViolations({ leftOut }: WorkloadPlan): Prose[] {
  const [first, ...others] = leftOut.filter(({ step }) => step.next?.kind === 'violations');
  if (first?.workload.own === undefined) return [];
  const { name, namespace } =
    others.length === 0 ? first.workload.own.metadata : { name: 'POLICY', namespace: 'NAMESPACE' };
  const command = plugin`policy ack ${name} ID --reason TEXT -n ${namespace}`;
  return [
    prose`A workload is switched to protect mode only after each of its violations is allowed or acknowledged. If a violation should stay forbidden, as an injected shell command should, acknowledge it with "${command.short()}". Then run this command again.`,
  ];
}

function findRequestedStep(workload: Candidate, request: ProtectRequest): WorkloadStep {
  const { row } = workload;
  // This command must not switch a policy back to monitor mode. If the user passes `--mode monitor` for a workload
  // whose own policy is in protect mode, change nothing and suggest `unprotect` instead.
  if (request.namesMonitor && isDenying(workload))
    return manual('the policy is already in protect mode, and protect never lowers protection', {
      kind: 'monitor',
    });
  const step = request.deniesShells
    ? findShellStep(workload, request)
    : findStep(workload, request.mode, { ...request, namespace: workload.namespace });
  if (step?.kind !== 'automatic' || !request.spared.includes(row.namespace)) return step;
  const { restricts, ignoresGaps, deniesShells, records } = request;
  const mode = isDenying(workload) ? undefined : request.mode;
  return manual('-A leaves out system namespaces, so you must name the workload', {
    kind: 'protect',
    mode,
    restricts,
    ignoresGaps,
    deniesShells,
    records,
  });
}

/** Returns exit code 3 if the user named workloads and one of them was left out, and otherwise 0. */
function exitCodeOf({ leftOut }: WorkloadPlan, operands: readonly string[]): ExitCode {
  return operands.length > 0 && leftOut.length > 0 ? EXIT_FINDING : EXIT_OK;
}

function isDenying({ own }: WorkloadDetails): boolean {
  return own?.spec.mode === 'protect';
}

/**
 * Implements `unprotect workloads`, which unbinds workloads and keeps their policies. With `--mode monitor` it only
 * switches the workloads to monitor mode, and with `--for` it does so for a limited time.
 */
export const unprotectWorkloads = createWriteCommand(ROLLING, async (context, operands, options) => {
  const mode = relaxedModeOf(options);
  const opening = readMonitorRequest(options);
  if (opening && operands.length === 0)
    throw new CommandLineError(
      '--for needs the names of workloads',
      prose`name the workloads, or switch a whole namespace to monitor mode: ${plugin`unprotect namespace NAMESPACE --for TIME --reason TEXT`}`,
    );
  const pod = operands.find((each) => isPodType(splitTypeAndName(each).type));
  if (!opening && pod !== undefined)
    throw new CommandLineError(
      'the policy of an existing pod cannot be changed',
      prose`to switch the pod to monitor mode for a limited time: ${plugin`unprotect ${pod} -n ${(await context.connect()).namespace} --for 1h --reason TEXT`}`,
    );
  if (opening) {
    // `--parallel` has no effect here, but an invalid value is an error in every form of the command.
    readParallel(options);
    const named = await resolveOperands(context, operands, options);
    return await planWorkloadPause(await context.connect(), named, opening, [...operands]);
  }
  const { connection, workloads, parallel, scope } = await select(context, operands, options);
  const result = mode ? 'in monitor mode' : 'unbound';
  const decide = (workload: WorkloadDetails) => findStepBack(workload, mode);
  const plan = planWorkloads(connection, workloads, { decide, parallel, result });
  const again = mode
    ? prose`To deny again: ${plugin`protect ${scope} --mode protect`}`
    : prose`The policies are kept. To bind the workloads to them again: ${plugin`protect ${scope}`}`;
  const next = plan.steps === undefined ? [] : [again];
  const exitCode = exitCodeOf(plan, operands);
  if (!mode) {
    // The refusal also holds back the switch to monitor mode, which the user may need urgently.
    const advice = {
      text: "A workload that is unbound gets the rules of its namespace's default policy. To stop the denials without unbinding, run the command below.",
      commands: [plugin`unprotect ${scope} --mode monitor`],
    };
    return {
      ...plan,
      changes: plan.changes && { ...plan.changes, advise: () => advice },
      exitCode,
      next: [...describeDenying(workloads.flatMap(({ implicit }) => implicit)), ...next],
    };
  }
  const switched = new Set(
    plan.planned.map(({ workload, step }) =>
      toPolicyKey({ namespace: workload.row.namespace, name: step.policy }),
    ),
  );
  const findShortfall = async () =>
    await findRemainingDenials(
      connection.reader,
      { kind: 'workloads', workloads: workloads.map(({ row }) => row) },
      (policy) => (switched.has(toPolicyKey(policy.metadata)) ? inMonitorMode(policy) : policy),
    );
  return { ...(await withoutFutileWaits(connection.reader, plan)), exitCode, next, findShortfall };
});

interface Selection {
  readonly connection: Connection;
  readonly workloads: readonly Candidate[];
  /** The number of workloads to roll out at the same time. It is undefined with `--no-wait`. */
  readonly parallel: number | undefined;
  /** The arguments that select the same workloads in a suggested command, such as `deploy/web -n shop`. */
  readonly scope: readonly string[];
  /** The namespace option for a suggested command: either `-A` or `-n NAMESPACE`. */
  readonly where: readonly string[];
}

async function select(
  context: CommandContext,
  operands: readonly string[],
  options: CommandOptions,
): Promise<Selection> {
  const { terminal, connect } = context;
  const parallel = readParallel(options);
  const selector = selectorOf(options);
  const isEverywhere = options.flag('all-namespaces');
  const wanted = await resolveOperands(context, operands, options);

  const connection = await connect();
  const { namespace } = connection;
  const all = await listCandidates(connection, isEverywhere ? undefined : namespace, terminal.note);
  const found = wanted.map((named) => {
    const workload = findRow(all, named);
    if (workload === undefined) throw workloadNotFound(named, namespace);
    return workload;
  });
  const workloads = found.length > 0 ? found : all.filter((each) => isSelected(each, selector));
  const where = toNamespaceWords(isEverywhere ? undefined : namespace);
  const words = operands.length > 0 ? [...operands] : ['workloads'];
  if (selector !== undefined) words.push('-l', options.text('selector') ?? '');
  return {
    connection,
    workloads,
    parallel,
    scope: [...words, ...where],
    where,
  };
}

/** Returns the distinct workloads that the operands name. They need not exist. */
async function resolveOperands(
  { connect }: CommandContext,
  operands: readonly string[],
  options: CommandOptions,
): Promise<WorkloadReference[]> {
  if (operands.length > 0 && (options.flag('all-namespaces') || selectorOf(options) !== undefined))
    throw new UsageError('names of workloads cannot be combined with --all-namespaces or --selector');
  const wanted = new Map<string, WorkloadReference>();
  for (const operand of operands) {
    // An operand such as `pod/debug` is valid only together with `--for`. Without `--for`, `splitWorkload` is called
    // just to throw the error for such an operand.
    if (options.text('for') === undefined) splitWorkload(operand);
    const named = await resolveWorkload(operand, connect);
    wanted.set(workloadOperand(named), named);
  }
  return [...wanted.values()];
}

/** Parses `--parallel`, and returns undefined with `--no-wait`. Throws a UsageError for an invalid value. */
function readParallel(options: CommandOptions): number | undefined {
  const text = options.text('parallel');
  if (text === undefined) return options.flag('no-wait') ? undefined : DEFAULT_PARALLEL;
  if (!/^[1-9]\d{0,2}$/.test(text))
    throw new UsageError(`invalid --parallel ${quote(text)}, expected a number from 1 to 999`);
  if (options.flag('no-wait')) throw new UsageError('--parallel cannot be combined with --no-wait');
  return Number(text);
}

function findRow(all: readonly Candidate[], { kind, name }: WorkloadReference): Candidate | undefined {
  return all.find(({ row }) => row.kind === kind && row.name === name);
}
