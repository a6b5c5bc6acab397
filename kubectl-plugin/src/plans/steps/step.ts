// A step is a command that the plugin suggests for one workload, in the column NEXT STEP. It stays a typed value while
// choice.ts chooses it and risks.ts checks it. suggestion.ts then turns the step and its risk into text.
import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadRow } from '../../model/workload-row.ts';
import { findBindingStep, type Replacement, toExportCommand } from '../../views/workloads/binding-step.ts';

/**
 * The value of `--ready-after` that the manual uses. Advice assumes it, because the user's last value is not stored.
 */
export const USUAL_READY_AFTER = { text: '7d', ms: 7 * 86_400_000 };

export type Step =
  | { readonly kind: 'doctor' | 'status' | 'notes' | 'violations' }
  | { readonly kind: 'protectNamespace' | 'monitor' | 'unbind' }
  | { readonly kind: 'preview'; readonly of: Step }
  /** Without `proposal`, the workload's own proposal is reviewed. */
  | { readonly kind: 'review'; readonly proposal?: string }
  | { readonly kind: 'exportProposal'; readonly restricts: boolean }
  | { readonly kind: 'showPolicy'; readonly policy: string }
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
  | { readonly kind: 'readyAfter'; readonly policy: WorkloadPolicy }
  /** The new pods make the workload ready for the policy `readyFor`. Without it, they are needed for `autoBind`. */
  | ({ readonly kind: 'restart'; readonly readyFor?: WorkloadPolicy } & Replacement);

/** The options of `protect WORKLOAD`. */
interface ProtectOptions {
  readonly mode?: PolicyMode | undefined;
  readonly restricts?: boolean;
  readonly ignoresGaps?: boolean;
}

/** Returns the words of a step's command. They begin with `kubectl`, unless they are arguments for the plugin. */
export function toWords(step: Step, row: WorkloadRow): readonly string[] {
  const { namespace, proposal = '' } = row;
  const operand = operandOf(row);
  const inNamespace = (...words: string[]): string[] => [...words, '-n', namespace];
  switch (step.kind) {
    case 'doctor':
      return ['doctor'];
    case 'status':
      return inNamespace('status', '--pods');
    case 'notes':
      return inNamespace('workloads', '-o', 'wide');
    case 'violations':
      return inNamespace('violations', '--workload', operand);
    case 'protectNamespace':
      return ['protect', 'namespace', namespace];
    case 'monitor':
      return inNamespace('unprotect', operand, '--mode', 'monitor');
    case 'unbind':
      return inNamespace('unbind', operand);
    case 'preview':
      return [...toWords(step.of, row), '--dry-run'];
    case 'review':
      return inNamespace('proposal', 'review', step.proposal ?? proposal);
    case 'exportProposal':
      return toExportCommand(proposal, namespace, toProtectFlags(step));
    case 'showPolicy':
      return inNamespace('policy', 'show', step.policy);
    case 'bind':
      return findBindingStep({ operand, tool: step.tool }, { name: step.policy, namespace }).command;
    case 'protect':
      return inNamespace('protect', operand, ...toProtectFlags(step));
    case 'switch':
      if (step.container === undefined) return inNamespace('policy', step.mode, step.policy);
      return inNamespace('policy', step.mode, step.policy, '--container', step.container);
    case 'denyShells':
      return inNamespace('policy', 'set', step.policy, step.container, 'shells=Deny');
    case 'protectCluster':
      return ['protect', 'cluster', '--name', step.clusterPolicy, '--mode', 'protect'];
    case 'readyAfter':
      return toReadyAfterWords(step.policy);
    case 'restart':
      return step.command;
  }
}

function toProtectFlags({ mode, restricts, ignoresGaps }: ProtectOptions): string[] {
  const flags = mode === undefined ? [] : ['--mode', mode];
  if (restricts === true) flags.push('--restrict');
  if (ignoresGaps === true) flags.push('--ignore-gaps');
  return flags;
}

export function toReadyAfterWords(policy: WorkloadPolicy, { text } = USUAL_READY_AFTER): string[] {
  const manager = managerOf(policy);
  const scope =
    manager === undefined ? ['namespace', policy.metadata.namespace] : ['cluster', '--name', manager];
  return ['protect', ...scope, '--mode', 'protect', '--ready-after', text];
}

/** Returns the name of a workload as commands take it, such as `deployment/web`. */
export function operandOf({ kind, name }: Pick<WorkloadRow, 'kind' | 'name'>): string {
  return `${kind.toLowerCase()}/${name}`;
}
