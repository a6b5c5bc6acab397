// The rows of `workloads` and of the browser page, each with the command that brings its workload closer to protection.
import { shortName } from '@runtime-enforcer/api/learning/promotion';
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { LabelSelector } from '@runtime-enforcer/kube/label-selector';
import { statusErrorOf } from '../cluster/objects.ts';
import { withoutPluginName } from '../base/programs.ts';
import { formatClusterCommand } from '../output/shell-word.ts';
import type { ListedWorkload } from '../output/workload-row.ts';
import { describeCommit, findReplacement } from '../views/binding-step.ts';
import type { NamedReadiness } from '../views/listed-readiness.ts';
import {
  describeWorkloads,
  distinctViolations,
  type WorkloadDetails,
  type WorkloadFacts,
  workloadOfViolation,
} from '../views/workload-rows.ts';
import { toRoundWords } from './protect/waiting-steps.ts';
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

/** The workloads of a namespace with their violations and next steps, sorted by name. */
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

/** The column NEXT STEP of `workloads`. `violations` is null if they cannot be read. */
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
  // A workload under a policy that only monitors should switch that policy before it gets an allow-list.
  const shouldPromote = state === 'learning' || (state === 'protected' && row.allowList === 'learning');
  if (shouldPromote || own !== undefined || intended !== undefined) {
    const command = findProtectCommand(workload, 'monitor') ?? findProtectCommand(workload, 'protect');
    if (command !== undefined) return command;
  }
  if (state === 'withoutPolicy' || state === 'learning') return ['protect', 'namespace', namespace];
  return findSwitchCommand(workload);
}

/** The first command of a waiting workload's step. Where it only has to wait, the preview of the next round. */
function findStepCommand(verdict: NamedReadiness | undefined): string | undefined {
  if (verdict?.readiness.step === undefined) return undefined;
  const [command] = verdict.readiness.step.advice.flatMap(({ commands = [] }) => commands);
  return command === undefined ? formatClusterCommand(toPreviewWords(verdict)) : withoutPluginName(command);
}

function toPreviewWords({ policy }: NamedReadiness): string[] {
  return [...toRoundWords(policy), '--dry-run'];
}

/** The command that brings the workload's own allow-list closer to a mode. */
function findProtectCommand(workload: WorkloadDetails, mode: PolicyMode): readonly string[] | undefined {
  const { row } = workload;
  const step = findStep(workload, mode);
  if (step === undefined) return undefined;
  // With `autoBind`, the next pods get the label by themselves.
  if (workload.own === undefined && findMissedPods(workload) !== undefined) return [];
  if (step.kind === 'manual') return step.command.length > 0 ? step.command : undefined;
  const [first] = step.actions;
  if (first === 'bind') return findBinding(workload)?.command;
  if (first === 'promote' && step.remarks.length > 0) return reviewCommand(row);
  const flags = mode === 'protect' ? ['--mode', mode] : [];
  return findGitCommand(workload, step) ?? commandFor(row, 'protect', ...flags);
}

/** The command for the first policy of the workload that only monitors. Empty if there is none. */
function findSwitchCommand({ row, policies }: WorkloadDetails): readonly string[] {
  const where = ['-n', row.namespace];
  const name = row.policies.find(({ mode }) => mode !== 'protect')?.name;
  const monitoring = policies.find(({ metadata }) => metadata.name === name);
  if (monitoring === undefined) return [];
  // A container's own mode, an exception or a canary overrides the mode of the policy.
  if (monitoring.spec.mode === 'protect') return ['policy', 'show', monitoring.metadata.name, ...where];
  const manager = managerOf(monitoring);
  return manager === undefined
    ? ['policy', 'protect', monitoring.metadata.name, ...where]
    : ['protect', 'cluster', '--name', manager, '--mode', 'protect'];
}
