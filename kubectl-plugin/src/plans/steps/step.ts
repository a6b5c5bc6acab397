// A step is what the plugin suggests doing next for one workload, for example in the column NEXT STEP. It stays a typed
// value while choice.ts or waiting-choice.ts chooses it and risks.ts checks it. suggestion.ts then picks its command.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { type Command, plugin } from '../../base/command.ts';
import type { Message } from '../../base/line.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import { policyOperand } from '../../views/advice/violation-remedies.ts';
import type { ReadyAfter } from './gradual-protection.ts';
import type { WorkloadRow } from '../../model/workload-row.ts';
import { findBindingStep, toExportCommand } from './binding-step.ts';
import type { Restart } from '../../model/restart.ts';

/**
 * The value of `--ready-after` that the manual uses. Advice assumes it, because the user's last value is not stored.
 */
export const USUAL_READY_AFTER = { text: '7d', ms: 7 * 86_400_000 };

export type Step =
  | { readonly kind: 'doctor'; readonly cause?: 'unreachableNode' }
  | { readonly kind: 'status' | 'notes' | 'violations' }
  | { readonly kind: 'protectNamespace' | 'monitor' | 'unbind' }
  | { readonly kind: 'preview'; readonly of: Step }
  /** Without `proposal`, the workload's own proposal is reviewed. */
  | { readonly kind: 'review'; readonly proposal?: string }
  | { readonly kind: 'exportProposal'; readonly restricts: boolean }
  | { readonly kind: 'showPolicy' | 'record'; readonly policy: string }
  /** `tool` deploys the workload from git. If it is set, the command only exports the policy for a commit. */
  | { readonly kind: 'bind'; readonly policy: string; readonly tool: string | undefined }
  | ({ readonly kind: 'protect' } & ProtectOptions)
  | {
      readonly kind: 'switch';
      readonly policy: string;
      readonly mode: PolicyMode;
      readonly container?: string;
    }
  | { readonly kind: 'denyShells'; readonly policy: string; readonly container: string }
  | { readonly kind: 'protectCluster'; readonly clusterPolicy: string }
  | { readonly kind: 'readyAfter'; readonly policy: WorkloadPolicy; readonly readyAfter?: ReadyAfter }
  /** The new pods make the workload ready for the policy `readyFor`. Without it, they are needed for `autoBind`. */
  | ({ readonly kind: 'restart'; readonly readyFor?: WorkloadPolicy } & Restart)
  /** `advice` has the commands that allow what the workload runs, or that begin to record its shell commands. */
  | { readonly kind: 'allow'; readonly advice: readonly Message[] }
  /** Wait for a pod that is starting or scheduled, or for the next rollout of a workload that no command restarts. */
  | { readonly kind: 'awaitStart' | 'awaitRollout' }
  | {
      readonly kind: 'waitUntil';
      readonly atMs: number;
      readonly awaits: 'observation' | 'command' | 'endOfGrant';
    }
  /** Remove the `exceptions` that keep the workload in monitor mode, although the workload is not ready. */
  | {
      readonly kind: 'protectAnyway';
      readonly cause: ProtectCause;
      readonly policy: WorkloadPolicy;
      readonly exceptions: readonly PolicyException[];
    };

/**
 * The reasons why a workload may not become ready by itself, so that the user must decide whether to protect it.
 * - `acknowledged`: all violations that would be denied were acknowledged instead of allowed.
 * - `intruder`: a violation looks like an attack.
 * - `noGrant`: the plugin cannot suggest an exception that allows just what the workload runs.
 * - `notRepeated`: a shell ran while commands were not recorded, and has not run again since.
 * - `unrecordable`: a part of a shell command is redacted, so it is unknown whether the command is allowed.
 * - `noStart`: a new pod must start while it is monitored, and the plugin has no command that would start one.
 * - `youngRun`: each one-off pod may end before it has been monitored for long enough.
 * - `runUnderWay`: a CronJob has a running Job, so its status does not show when its last successful Job began.
 * - `notEnforced`: the workload's node does not check its execs.
 * - `unreachableNode`: the workload has or had a pod on a node that Kubernetes cannot reach, and the required
 *   monitoring time has passed.
 */
export type ProtectCause =
  | 'acknowledged'
  | 'intruder'
  | 'noGrant'
  | 'notRepeated'
  | 'unrecordable'
  | 'noStart'
  | 'youngRun'
  | 'runUnderWay'
  | 'notEnforced'
  | 'unreachableNode';

/** The workload that a step is for. */
export interface StepSubject extends Pick<WorkloadRow, 'kind' | 'name' | 'namespace'> {
  readonly proposal?: string | undefined;
}

/** The options of `protect WORKLOAD`. */
interface ProtectOptions {
  readonly mode?: PolicyMode | undefined;
  readonly restricts?: boolean;
  readonly ignoresGaps?: boolean;
  readonly deniesShells?: boolean;
  readonly records?: boolean;
}

/** Returns the commands of a step in the order in which they are run. A step that only waits has none. */
export function listCommands(step: Step, subject: StepSubject): readonly Command[] {
  const { namespace, proposal = '' } = subject;
  const operand = workloadOperand(subject);
  switch (step.kind) {
    case 'doctor':
      return [plugin`doctor`];
    case 'status':
      return [plugin`status --pods -n ${namespace}`];
    case 'notes':
      return [plugin`workloads -o wide -n ${namespace}`];
    case 'violations':
      return [plugin`violations --workload ${operand} -n ${namespace}`];
    case 'protectNamespace':
      return [plugin`protect namespace ${namespace}`];
    case 'monitor':
      return [plugin`unprotect ${operand} --mode monitor -n ${namespace}`];
    case 'unbind':
      return [plugin`unbind ${operand} -n ${namespace}`];
    case 'preview':
      return listCommands(step.of, subject).map((command) => command.with('--dry-run'));
    case 'review':
      return [plugin`proposal review ${step.proposal ?? proposal} -n ${namespace}`];
    case 'exportProposal':
      return [toExportCommand(proposal, namespace, toProtectFlags(step))];
    case 'showPolicy':
      return [plugin`policy show ${step.policy} -n ${namespace}`];
    case 'record':
      return [
        plugin`policy set ${step.policy} ${OTHER_CONTAINERS} violationArguments=Record -n ${namespace}`,
      ];
    case 'bind':
      return [findBindingStep({ operand, tool: step.tool }, { name: step.policy, namespace }).command];
    case 'protect':
      return [plugin`protect ${operand} ${toProtectFlags(step)} -n ${namespace}`];
    case 'switch': {
      const scope = step.container === undefined ? [] : ['--container', step.container];
      return [plugin`policy ${step.mode} ${step.policy} ${scope} -n ${namespace}`];
    }
    case 'denyShells':
      return [plugin`policy set ${step.policy} ${step.container} shells=Deny -n ${namespace}`];
    case 'protectCluster':
      return [plugin`protect cluster --name ${step.clusterPolicy} --mode protect`];
    case 'readyAfter': {
      const { policy, readyAfter = USUAL_READY_AFTER } = step;
      const manager = managerOf(policy);
      const scope = manager === undefined ? ['namespace', namespace] : ['cluster', '--name', manager];
      return [plugin`protect ${scope} --mode protect --ready-after ${readyAfter.text}`];
    }
    case 'restart':
      return [step.command];
    case 'allow':
      return step.advice.flatMap(({ commands = [] }) => commands);
    case 'protectAnyway':
      return listProtectCommands(step.policy, step.exceptions);
    case 'awaitStart':
    case 'awaitRollout':
    case 'waitUntil':
      return [];
  }
}

export function toProtectFlags({
  mode,
  restricts,
  ignoresGaps,
  deniesShells,
  records,
}: ProtectOptions): string[] {
  const flags = mode === undefined ? [] : ['--mode', mode];
  if (restricts === true) flags.push('--restrict');
  if (deniesShells === true) flags.push('--deny-shells');
  if (records === true) flags.push('--record');
  if (ignoresGaps === true) flags.push('--ignore-gaps');
  return flags;
}

/**
 * Returns the commands that remove these exceptions. Those for images come first, because `policy protect --workload`
 * fails while an exception for an image still keeps the workload in monitor mode.
 */
export function listProtectCommands(
  policy: WorkloadPolicy,
  exceptions: readonly PolicyException[],
): Command[] {
  return exceptions
    .toSorted((one, other) => Number(one.workload !== undefined) - Number(other.workload !== undefined))
    .map((each) => toProtectCommand(policy, each));
}

/** Returns the command `policy protect` for a workload, an image or a container of a policy. */
export function toProtectCommand(
  policy: WorkloadPolicy,
  { workload, image, container }: Pick<PolicyException, 'workload' | 'image' | 'container'>,
): Command {
  const scope: string[] = [];
  if (workload !== undefined) scope.push('--workload', workloadOperand(workload));
  if (image !== undefined) scope.push('--image', image);
  if (container !== undefined) scope.push('--container', container);
  return plugin`policy protect ${policyOperand(policy)} ${scope} -n ${policy.metadata.namespace}`;
}
