// The types and helpers that `protect cluster` and `protect namespace` share.
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import { hasNoSettings, isEnabled, type Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../../base/command.ts';
import { prose, type Prose } from '../../base/prose.ts';
import type { Note } from '../../base/terminal.ts';
import { type ObjectHandle, withSpec, clusterPolicyOrOutlineOf } from '../../cluster/objects.ts';
import type { ClusterRequest } from '../../rules/cluster-trial.ts';
import { bulkAllowCommand } from '../../views/advice/violation-remedies.ts';
import { reporting, type Wait, type Write } from '../plan.ts';
import type { PreviewTarget } from '../policies/protection-preview.ts';
import type { ReadyAfter, GradualRun } from '../steps/gradual-protection.ts';
import type { Namespace } from '../../model/namespace.ts';
import { describeUnknownDenials } from '../../views/advice/denial-warning.ts';
import type { ClusterChange, PolicyChange } from '../changes.ts';

const PAST_TENSES = { create: 'created', update: 'updated', convert: 'converted' } as const;

export const NOTHING_DENIED = 'Monitor mode denies nothing yet: it only reports violations.';

export interface Protection extends ClusterRequest {
  /**
   * Set by `--record`: turns on the recording of violations' arguments. That setting denies nothing, so unlike
   * `additions` it starts no trial, and the time for which the workloads have been monitored keeps counting.
   */
  readonly records?: boolean;
  /** Set by `--allow-learned`: adds exceptions for the applications that were seen to start a shell, without asking. */
  readonly allowsLearned?: boolean;
  /**
   * Set by `--convert`: turns the default policies of namespaces into policies for all pods, without asking. A
   * namespace is skipped if it already has a policy for all pods, or if its default policy lacks `imageFiles: All`.
   */
  readonly converts: boolean;
  /** Set by `--ready-after`: the time for which a workload must have been monitored before it counts as ready. */
  readonly readyAfter?: ReadyAfter | undefined;
  /** Set by `--enforce-privileged`: the namespaces in which the command may endanger a privileged DaemonSet. */
  readonly enforcesPrivileged?: readonly string[];
  /** If set, the command prints the policies with this function instead of its usual report, and does not wait. */
  readonly show?: ((objects: readonly KubeObject[]) => void) | undefined;
}

/**
 * Says where to find the violations that show what a stricter policy will deny: in the `policy` itself, or in its
 * `trial`. `none` means that there are no such violations, because the new rules have never run in monitor mode.
 */
export type Evidence = 'policy' | 'trial' | 'none';

/** Describes how `protect` creates or changes one policy, with everything that the preview needs to know about it. */
export interface PolicyWrite {
  readonly verb: keyof typeof PAST_TENSES;
  readonly handle: ObjectHandle;
  /** The policy as it is stored. For a new policy, this is the initial object to which `change` is applied. */
  readonly current: KubeObject;
  readonly change: (current: KubeObject) => KubeObject;
  readonly mode: PolicyMode;
  /** Each affected namespace, with the policy that it will have after the write. */
  readonly targets: readonly PreviewTarget[];
  /**
   * Says where to find the violations that show what this write will begin to deny. It is set only if the policy is in
   * protect mode afterwards, and the write changes its mode, adds rules, or applies the policy to further pods.
   */
  readonly evidence: Evidence | undefined;
  /** Whether the policy has enforced the same rules before. */
  readonly resumes?: boolean;
  /** Whether the write switches a policy from protect mode to monitor mode, and keeps its rules. */
  readonly pauses?: boolean;
  /** The time since which the policy has had its present rules, in ms since 1970. It is Infinity for a new policy. */
  readonly rulesSinceMs: number;
  /** Whether the write adds rules that have not been monitored, or deletes the violations of the trial that did so. */
  readonly restartsEvidence: boolean;
  /** Sentences for the final report that say what the written rules allow or deny. */
  readonly effects: readonly string[];
  /** Further lines for the preview. */
  readonly notes: readonly Prose[];
  /** Warnings that need the user's confirmation, for example that the policy stops applying to a namespace. */
  readonly losses: readonly string[];
  readonly wait: Wait;
}

/** The user's answers to the questions of `protect`, such as which suggested exceptions to write. */
export interface Answers {
  readonly exceptions: readonly PolicyException[];
  /** The namespaces whose default policy is to be converted into a policy for all pods. */
  readonly converted: readonly Namespace[];
  readonly round?: GradualRun | undefined;
}

/**
 * Describes what `protect` intends to change, before the user has answered its questions. `toWrites` turns the answers
 * into the policies to write.
 */
export interface ProtectionDraft {
  /** The words after `protect` that select the policies, such as `cluster` or `namespace shop`. */
  readonly scope: readonly string[];
  /** The options with which the command changes the rules or the selector, as words of a command line. */
  readonly changes: readonly string[];
  /** The lines of the preview that do not depend on the user's answers. */
  readonly notes?: readonly Note[];
  readonly namespaces: readonly Namespace[];
  /**
   * The policies that will deny shells to applications. It is undefined unless the user has given `--restrict`, or the
   * command adopts a trial that has `shells: Deny`.
   */
  readonly shellTargets: readonly PreviewTarget[] | undefined;
  /** The changes of the copies that pass to another cluster policy, because the selector no longer includes them. */
  readonly handedOver?: readonly PolicyChange[];
  readonly toWrites: (answers: Answers) => readonly PolicyWrite[];
  readonly describeNextSteps: (writes: readonly PolicyWrite[]) => readonly Prose[];
}

/**
 * Returns a write that only switches a policy to protect mode, without a preview of the denials. It is for a policy
 * that the plugin cannot parse, so that a user who switched it to monitor mode in an emergency can switch it back.
 */
export function toBlindProtection(
  handle: ObjectHandle,
  current: KubeObject,
  cause: string,
  awaitChange: (change: PolicyWrite['change']) => Wait,
): PolicyWrite {
  const change = (object: KubeObject) => withSpec(object, { mode: 'protect' });
  return {
    verb: 'update',
    handle,
    current,
    change,
    mode: 'protect',
    targets: [],
    evidence: undefined,
    rulesSinceMs: Infinity,
    restartsEvidence: false,
    effects: [],
    notes: [],
    losses: [describeUnknownDenials(cause)],
    wait: awaitChange(change),
  };
}

/** Returns the cluster policy before and after a write, or undefined for the write of a namespace's policy. */
export function clusterChangeOf({ verb, current, change }: PolicyWrite): ClusterChange | undefined {
  if (current.metadata.namespace !== undefined) return undefined;
  const before = verb === 'create' ? undefined : clusterPolicyOrOutlineOf(current);
  return { before, after: clusterPolicyOrOutlineOf(change(current)) };
}

/** Returns whether the request is for protect mode and adds no setting. The caller must check the other options. */
export function isOnlyProtectMode({ mode, additions = {}, records = false }: Protection): boolean {
  return mode === 'protect' && hasNoSettings(additions) && !records;
}

export function reportPolicy(verb: PolicyWrite['verb'], title: string, mode: PolicyMode): Write {
  return reporting(`Successfully ${PAST_TENSES[verb]}`, verb, `${title} in "${mode}" mode`);
}

/**
 * Returns the commands to suggest after `protect` has put a policy into `mode`.
 * @param scope the words after `protect` that select the policy, such as `cluster` or `namespace shop`
 * @param where the option that selects the policy's violations, such as `-A` or `-n shop`
 * @param writes the writes of `protect cluster` or `protect namespace`
 */
export function describeNext(
  mode: PolicyMode,
  scope: readonly string[],
  where: readonly string[],
  writes: readonly PolicyWrite[] = [],
): readonly Prose[] {
  const watch = prose`To watch for violations: ${plugin`violations -w ${where}`}`;
  if (mode === 'protect')
    return [watch, prose`To stop denying: ${plugin`unprotect ${scope} --mode monitor`}`];
  const protect = plugin`protect ${scope} --mode protect`;
  // Rules that were enforced before can be enforced again at once. Other rules are enforced workload by workload.
  const start = writes.every(({ resumes, pauses }) => resumes === true || pauses === true)
    ? prose`To start denying what the policy does not allow: ${protect}`
    : prose`To start denying in the workloads that are ready after a week: ${protect.with('--ready-after', '7d')}`;
  return [watch, ...writes.flatMap(describeAllowing), start];
}

/** Suggests the command that allows the recorded shell commands, if the written policy records any. */
function describeAllowing({ targets: [target] }: PolicyWrite): Prose[] {
  const rules = target?.policy.spec.defaultRules?.executables;
  if (target === undefined || !isEnabled(rules, 'shells') || !isEnabled(rules, 'violationArguments'))
    return [];
  return [
    prose`To review the recorded shell commands and allow them: ${bulkAllowCommand(target.policy, 'all')}`,
  ];
}

/** Returns a sentence that explains `shells: Deny` to the user, if that rule is among the `additions`. */
export function describeShellRule(additions: Settings | undefined): string | undefined {
  return (
    additions?.shells &&
    'The policy allows shells, and wrappers such as env and xargs, only when an entrypoint, a probe, a hook or kubectl exec starts them.'
  );
}
