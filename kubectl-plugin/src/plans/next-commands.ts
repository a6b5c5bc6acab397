// Builds the list of workloads that the command `workloads` and the browser page show. For each workload, it suggests
// the next command on the way to protect mode.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import { statusErrorOf } from '../cluster/objects.ts';
import { withoutPluginName } from '../base/programs.ts';
import { formatClusterCommand } from '../output/shell-word.ts';
import type { ListedWorkload } from '../output/workload-row.ts';
import { describeCommit, findReplacement } from '../views/workloads/binding-step.ts';
import type { NamedReadiness } from '../views/workloads/listed-readiness.ts';
import {
  describeWorkloads,
  distinctViolations,
  type WorkloadDetails,
  type WorkloadFacts,
  workloadOfViolation,
} from '../views/workloads/workload-rows.ts';
import { toReadyAfterWords } from './protect/readiness-steps.ts';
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
  return describeWorkloads(facts)
    .filter((each) => isSelected(each, selector))
    .map((workload) => {
      const { row, policies } = workload;
      const isUnreadable = policies.some((each) => statusErrorOf(each) !== undefined);
      const violations = isUnreadable ? null : (violationsOf.get(`${row.kind}/${row.name}`)?.length ?? 0);
      const verdict = verdictsByKey.get(`${row.kind}/${row.name}`);
      const command = findNextCommand(workload, violations, verdict);
      const inGit = command[0] === 'export' ? describeNextCommit(workload) : undefined;
      const note = [row.note, inGit ?? ''].filter((each) => each !== '').join('; ');
      const listed = {
        ...row,
        note,
        violations,
        nextStep: findStepCommand(verdict) ?? formatClusterCommand(command),
      };
      return verdict === undefined ? listed : { ...listed, readiness: verdict.readiness };
    });
}

function describeNextCommit({ row, object, intended }: WorkloadDetails): string | undefined {
  if (object?.tool === undefined) return undefined;
  return describeCommit(object.tool, intended?.metadata.name ?? shortName(row.proposal ?? ''));
}

/**
 * Returns the arguments of the command that `workloads` suggests in its column NEXT STEP, or an empty list. The caller
 * uses the result of {@link findStepCommand} instead, if there is one.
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
  if (missed !== undefined && missed.length > 0) return findReplacement(row, workload.object, missed) ?? [];
  if (verdict?.readiness.isWaiting === true && violations === 0) return toPreviewWords(verdict);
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
 * Returns the command to suggest for a workload that `protect --ready-after` has left in monitor mode. Sometimes no
 * command can make the workload ready, for example because only time must pass. The suggestion is then a dry run of
 * `protect --ready-after`.
 */
function findStepCommand(verdict: NamedReadiness | undefined): string | undefined {
  if (verdict?.readiness.step === undefined) return undefined;
  const [command] = verdict.readiness.step.advice.flatMap(({ commands = [] }) => commands);
  return command === undefined ? formatClusterCommand(toPreviewWords(verdict)) : withoutPluginName(command);
}

function toPreviewWords({ policy }: NamedReadiness): string[] {
  return [...toReadyAfterWords(policy), '--dry-run'];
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
