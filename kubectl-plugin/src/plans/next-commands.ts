// Builds the list of workloads that the command `workloads` and the browser page show. For each workload, it suggests
// the next command on the way to protect mode. safe-steps.ts replaces a command that could break a workload.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import { statusErrorOf } from '../cluster/objects.ts';
import type { AbsentWorkload } from '../output/absent-workloads.ts';
import { formatClusterCommand } from '../output/shell-word.ts';
import type { ListedWorkload } from '../output/workload-row.ts';
import { describeCommit, findReplacement } from '../views/workloads/binding-step.ts';
import { listAbsentWorkloads, type NamedReadiness } from '../views/workloads/listed-readiness.ts';
import {
  describeWorkloads,
  distinctViolations,
  type WorkloadDetails,
  type WorkloadFacts,
  workloadOfViolation,
} from '../views/workloads/workload-rows.ts';
import {
  commandFor,
  findBinding,
  findCauseCommand,
  findGitCommand,
  findMissedPods,
  findStep,
  isSelected,
  reviewCommand,
  violationsCommand,
} from './protect/workload-steps.ts';
import { SafeSteps, toPreviewWords } from './safe-steps.ts';

/** Lists the workloads of a namespace by name, each with its number of violations and the command to run next. */
export function listWorkloadSteps(
  facts: WorkloadFacts,
  verdicts: readonly NamedReadiness[],
  selector?: LabelSelector,
): readonly ListedWorkload[] {
  const violationsOf = Map.groupBy(distinctViolations(facts.policies), ({ record }) =>
    workloadOfViolation(record),
  );
  const verdictsByKey = new Map(verdicts.map((each) => [each.key, each]));
  const workloads = describeWorkloads(facts);
  const safeSteps = new SafeSteps(facts, workloads, verdicts);
  return workloads
    .filter((each) => isSelected(each, selector))
    .map((workload) => {
      const { row, policies } = workload;
      const isUnreadable = policies.some((each) => statusErrorOf(each) !== undefined);
      const violations = isUnreadable ? null : (violationsOf.get(`${row.kind}/${row.name}`)?.length ?? 0);
      const verdict = verdictsByKey.get(`${row.kind}/${row.name}`);
      const command = findNextCommand(workload, violations, verdict);
      const inGit = command[0] === 'export' ? describeNextCommit(workload) : undefined;
      const toNote = (last?: string): string => [row.note, inGit, last].filter(Boolean).join('; ');
      if (verdict?.readiness.step !== undefined) {
        const { command: nextStep, step } = safeSteps.ofReadiness(verdict, verdict.readiness.step);
        return { ...row, note: toNote(), violations, nextStep, readiness: { ...verdict.readiness, step } };
      }
      const safe = safeSteps.ofCommand(command, workload, verdict);
      const listed = {
        ...row,
        note: toNote(safe.note),
        violations,
        nextStep: formatClusterCommand(safe.words),
      };
      return verdict === undefined ? listed : { ...listed, readiness: verdict.readiness };
    });
}

/**
 * Lists the workloads that `protect --ready-after` keeps in monitor mode but that `rows` lacks, such as a finished Job.
 * Each has the command to run next.
 */
export function listAbsentSteps(
  facts: WorkloadFacts,
  verdicts: readonly NamedReadiness[],
  rows: readonly ListedWorkload[],
): AbsentWorkload[] {
  const absent = listAbsentWorkloads(verdicts, rows);
  if (absent.length === 0) return [];
  const safeSteps = new SafeSteps(facts, describeWorkloads(facts), verdicts);
  return absent.map((verdict) => {
    const { title, readiness } = verdict;
    if (readiness.step === undefined) return { title, readiness, nextStep: '' };
    const { command, step } = safeSteps.ofReadiness(verdict, readiness.step);
    return { title, readiness: { ...readiness, step }, nextStep: command };
  });
}

function describeNextCommit({ row, object, intended }: WorkloadDetails): string | undefined {
  if (object?.tool === undefined) return undefined;
  return describeCommit(object.tool, intended?.metadata.name ?? shortName(row.proposal ?? ''));
}

/**
 * Returns the arguments of the command that brings a workload closer to protect mode, or an empty list. The caller
 * ignores the result if the workload has its own step from `protect --ready-after`.
 * @param violations the number of the workload's violations, or null if they cannot be read
 */
function findNextCommand(
  workload: WorkloadDetails,
  violations: number | null,
  verdict: NamedReadiness | undefined,
): readonly string[] {
  const { row, own, intended } = workload;
  const { namespace, state } = row;
  if (state === 'exempt') return [];
  if (state === 'notEnforceable' || state === 'unknown') return findCauseCommand(workload);
  const missed = findMissedPods(workload);
  if (missed !== undefined && missed.length > 0) return findReplacement(row, workload, missed)?.command ?? [];
  if (verdict?.readiness.isWaiting === true && violations === 0) return toPreviewWords(verdict.policy);
  if (violations !== 0) return violationsCommand(row);
  // Suggest promoting the workload's proposal in two cases: no policy checks the workload yet, or a policy already
  // protects it but has no allow-list for it. If a policy only monitors the workload, switching that policy to protect
  // mode comes first.
  const shouldPromote = state === 'learning' || (state === 'protected' && row.allowList === 'learning');
  if (shouldPromote || own !== undefined || intended !== undefined) {
    const command = findProtectCommand(workload, 'monitor') ?? findProtectCommand(workload, 'protect');
    if (command !== undefined) return command;
  }
  if (state === 'withoutPolicy' || state === 'learning') return ['protect', 'namespace', namespace];
  return findSwitchCommand(workload);
}

/**
 * Returns the command that the user should run next to give a workload its own policy in `mode`, such as `protect` or
 * `bind`. Returns undefined if the workload already has such a policy, or if no command helps. Returns an empty list if
 * `autoBind` will bind the workload's next pods.
 */
function findProtectCommand(workload: WorkloadDetails, mode: PolicyMode): readonly string[] | undefined {
  const { row } = workload;
  const step = findStep(workload, mode);
  if (step === undefined) return undefined;
  // The policy has `autoBind`, so new pods get the policy label automatically, and no command is needed.
  if (workload.own === undefined && findMissedPods(workload) !== undefined) return [];
  if (step.kind === 'manual') return step.command.length > 0 ? step.command : undefined;
  const [first] = step.actions;
  if (first === 'bind') return findBinding(workload)?.command;
  if (first === 'promote' && step.remarks.length > 0) return reviewCommand(row);
  const flags = mode === 'protect' ? ['--mode', mode] : [];
  return findGitCommand(workload, step) ?? commandFor(row, 'protect', ...flags);
}

/**
 * Returns the command that switches the workload's first monitoring policy to protect mode, or an empty list if there
 * is no such policy. If the mode of that policy as a whole is already `protect`, the command is `policy show`.
 */
function findSwitchCommand({ row, policies }: WorkloadDetails): readonly string[] {
  const where = ['-n', row.namespace];
  const name = row.policies.find(({ mode }) => mode !== 'protect')?.name;
  const monitoring = policies.find(({ metadata }) => metadata.name === name);
  if (monitoring === undefined) return [];
  // The policy is already in protect mode, so switching its mode would not help. Something else keeps this workload in
  // monitor mode: a container's own mode, an exception or the pod's mode label. Suggest `policy show` to find it.
  if (monitoring.spec.mode === 'protect') return ['policy', 'show', monitoring.metadata.name, ...where];
  const manager = managerOf(monitoring);
  return manager === undefined
    ? ['policy', 'protect', monitoring.metadata.name, ...where]
    : ['protect', 'cluster', '--name', manager, '--mode', 'protect'];
}
