// Decides the next step that gives a workload its own allow-list, or takes it away. The progress so far is read from
// the objects in the cluster, so an interrupted command continues where it stopped when it is run again.
import { promote, strengthenProposal } from '@runtime-enforcer/api/learning/promotion';
import { plugin } from '../../base/command.ts';
import { type Prose, prose } from '../../base/prose.ts';
import { restrictPolicy } from '../../review/policy-restriction.ts';
import { describeFile } from '../../forecast/denial-causes.ts';
import { isSessionShell } from '../../forecast/exec-roles.ts';
import { describePodLosses } from '@runtime-enforcer/api/policy/changes/losses';
import { allRules, OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { type Denial, forecastSwitch, stopsContainer } from '../../forecast/forecast.ts';
import { Namespace } from '../../model/namespace.ts';
import { isReported } from '@runtime-enforcer/api/status/nodes/confirmation';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { type LabelSelector, matchesLabels } from '@runtime-enforcer/kube/label-selector';
import { labelsOf, type Pod } from '../../base/kube-types.ts';
import { shortList } from '../../output/named.ts';
import { statusErrorOf } from '../../cluster/objects.ts';
import { describeMissedContainers } from '../../model/missed-containers.ts';
import { summarizeProposal } from '../../review/proposal-summary.ts';
import { assumedStateOf, type WorkloadDetails } from '../../model/workload-rows.ts';
import { containerNames } from '../../cluster/workloads.ts';
import { isReadable } from '@runtime-enforcer/api/resources/policy-outline';
import { clusterNowMs } from '../../base/cluster-clock.ts';
import { ADDED_DEFAULT_RULES, findMissingDefaultRules } from '../policies/default-rules.ts';
import type { Step } from './step.ts';
import { toSpecChange } from '../changes.ts';
import { wasDeniedBefore } from '../policies/enforced-mark.ts';
import type { Accepted } from '../refusal.ts';

/**
 * One action for a workload. `create` writes a policy that denies shells, `restrict` adds rules on callers and arguments
 * to its policy, and `wait` waits for a rollout that has already begun. `protect` and `monitor` set the policy's mode.
 */
export type StepAction =
  | 'create'
  | 'promote'
  | 'restrict'
  | 'bind'
  | 'wait'
  | 'protect'
  | 'monitor'
  | 'unbind';

export interface AutomaticStep {
  readonly kind: 'automatic';
  /** The actions, in the order in which they are taken. */
  readonly actions: readonly StepAction[];
  readonly policy: string;
  /** The policy that the action `create` writes. */
  readonly created?: KubeObject;
  /** Short phrases that the user should read before confirming. They fill the table's column LOOK AT. */
  readonly remarks: readonly string[];
  /** Warnings about what the command will do to this workload. They are printed below the table of the preview. */
  readonly warnings: readonly string[];
}

export interface ManualStep {
  readonly kind: 'manual';
  readonly reason: Prose;
  /** The command to suggest to the user for this workload, unless no command helps. */
  readonly next: Step | undefined;
  /**
   * Set if the workload was skipped because its learning is incomplete. With `--ignore-gaps`, it would be promoted,
   * unless the rules for `--restrict` cannot be derived.
   */
  readonly hasGaps?: true;
}

const FOREIGN_POLICY = 'the pod template names a policy that was not made for this workload';

/**
 * What to do next with a workload: something that the plugin does itself (`AutomaticStep`), or something that the user
 * must do (`ManualStep`). It is undefined if nothing is left to do.
 */
export type WorkloadStep = AutomaticStep | ManualStep | undefined;

interface StepOptions {
  /** Set by `--ignore-gaps`: promotes a proposal even if learning is incomplete. */
  readonly ignoresGaps?: boolean;
  /** Set by `--restrict`: adds rules on callers and arguments to the new or existing policy. */
  readonly restricts?: boolean;
  /** A workload whose entrypoint would be denied is left out, unless the user has accepted that in its namespace. */
  readonly accepted?: Accepted | undefined;
  /** Set by the commands for {@link findActiveDenials}. A suggested step has none, and so waits for every violation. */
  readonly namespace?: Namespace;
}

/** Returns whether the selector matches the labels of the workload object itself, and not those of its pods. */
export function isSelected({ object }: WorkloadDetails, selector: LabelSelector | undefined): boolean {
  return selector === undefined || (object !== undefined && matchesLabels(selector, object.labels));
}

/**
 * Decides what `protect --mode MODE` does next with a workload, such as promoting its proposal or binding it. A
 * workload is switched to protect mode only if it is already bound to its own policy in monitor mode. It does not need
 * to have run a pod under that policy.
 */
export function findStep(
  workload: WorkloadDetails,
  mode: PolicyMode,
  options: StepOptions = {},
): WorkloadStep {
  if (workload.row.state === 'exempt') return undefined;
  const policy = workload.own ?? workload.intended;
  if (policy !== undefined && !isReadable(policy)) {
    const isSwitch = mode === 'protect' && workload.own?.spec.mode === 'monitor';
    return manual(
      'the policy of the workload cannot be read',
      isSwitch ? { kind: 'switch', policy: policy.metadata.name, mode } : undefined,
    );
  }
  const step = findModeStep(workload, mode, options);
  if (options.restricts !== true || policy === undefined || step?.kind === 'manual') return step;
  return withRestriction(workload, policy, step);
}

function findModeStep(workload: WorkloadDetails, mode: PolicyMode, options: StepOptions): WorkloadStep {
  const step = findMonitorStep(workload, options);
  if (mode === 'monitor' || step?.kind === 'manual') return step;
  if (step === undefined) return findProtectStep(workload, options);
  const reason = step.actions.includes('wait')
    ? 'the rollout of the workload is not complete'
    : 'the workload must first run in monitor mode';
  const { restricts = false } = options;
  return manual(reason, findGitStep(workload, step, options) ?? { kind: 'protect', restricts });
}

/**
 * Returns the command to suggest instead of `protect` for a workload that is deployed from git and has yet to be bound.
 * The user must add the policy label of such a workload in git. Returns undefined for any other workload.
 */
export function findGitStep(
  workload: WorkloadDetails,
  { actions }: AutomaticStep,
  { restricts = false }: StepOptions = {},
): Step | undefined {
  if (workload.object?.tool === undefined || !actions.includes('bind')) return undefined;
  return actions.includes('promote') ? { kind: 'exportProposal', restricts } : findBinding(workload);
}

/**
 * Returns the step that binds a workload to the policy which was made for it (`intended`), such as the policy promoted
 * from its proposal. Returns undefined if there is no such policy.
 */
export function findBinding({ object, intended }: WorkloadDetails): Step | undefined {
  return intended && { kind: 'bind', policy: intended.metadata.name, tool: object?.tool };
}

/**
 * Returns the command that shows why a workload's policy is not enforced. That is usually `status --pods`, which cannot
 * show a workload without pods. So if the policy is missing and the workload has no pods, the command is `doctor`.
 */
export function findCauseStep({ row, missingPolicy }: WorkloadDetails): Step {
  return { kind: missingPolicy !== undefined && row.pods === 0 ? 'doctor' : 'status' };
}

/**
 * Returns the pods that lack the policy label although the workload's policy has `autoBind`, for example because they
 * are older than the policy. Returns undefined if the workload is not bound through `autoBind`.
 */
export function findMissedPods({ object, pods, intended }: WorkloadDetails): readonly Pod[] | undefined {
  const hasLabel = (pod: Pod): boolean => pod.metadata.labels?.[POLICY_LABEL] !== undefined;
  if (intended?.spec.binding.autoBind !== true || (object !== undefined && hasLabel(object.template)))
    return undefined;
  return pods.filter((pod) => !hasLabel(pod) && pod.metadata.deletionTimestamp === undefined);
}

/** Returns the spec of the workload's pod template, or of its first pod if there is no template. */
export function podSpecOf({ object, pods }: WorkloadDetails): Pod['spec'] {
  return (object?.template ?? pods[0])?.spec;
}

/**
 * Implements `--restrict` for an existing policy, by adding the action `restrict` to what is planned for the workload
 * (`step`). If the rules on callers and arguments cannot be derived, or if other workloads share the policy, nothing is
 * planned. The result then gives the reason, and a command for the user.
 */
function withRestriction(
  workload: WorkloadDetails,
  policy: WorkloadPolicy,
  step: AutomaticStep | undefined,
): WorkloadStep {
  const { name } = policy.metadata;
  const restriction = restrictPolicy(policy, podSpecOf(workload));
  if (restriction.kind === 'present') return step;
  // This command is suggested where `--restrict` cannot be applied. `shells: Deny` works even if learning has recorded
  // no callers, and it leaves the allow-list as it is.
  const denyShells: Step = { kind: 'denyShells', policy: name, container: restriction.container };
  if (restriction.kind === 'impossible') return manual(restriction.reason, denyShells);
  if (workload.ownUsers.length > 1) return manual(describeSharing(workload), denyShells);
  const actions: readonly StepAction[] = ['restrict', ...(step?.actions ?? [])];
  const warnings = [...restriction.warnings];
  if (findMissingDefaultRules(policy, workload.implicit) !== undefined) warnings.push(ADDED_DEFAULT_RULES);
  if (policy.spec.mode === 'protect' || actions.includes('protect'))
    warnings.push(
      'the new rules on callers and arguments deny at once. They are based on what was learned, so they may deny calls that the workload has begun to make since then',
    );
  return { kind: 'automatic', actions, policy: name, remarks: step?.remarks ?? [], warnings };
}

/**
 * Decides what `unprotect` does with a workload. It switches the workload's policy to monitor mode, and then unbinds
 * the workload. With `--mode monitor`, the workload stays bound.
 */
export function findStepBack(workload: WorkloadDetails, mode: 'monitor' | undefined): WorkloadStep {
  const { row, object, own } = workload;
  if (row.state === 'exempt') return undefined;
  if (own !== undefined)
    return mode === undefined ? findUnbindStep(workload, own) : findRelaxStep(workload, own);
  const isLabelled = object !== undefined && labelOf(object.template) !== undefined;
  return mode === undefined && isLabelled ? manual(FOREIGN_POLICY, { kind: 'unbind' }) : undefined;
}

function findUnbindStep(workload: WorkloadDetails, own: WorkloadPolicy): WorkloadStep {
  const { row, object, intended } = workload;
  const isDenying = own.spec.mode === 'protect';
  const monitor: Step | undefined = isDenying ? { kind: 'monitor' } : undefined;
  if (own.spec.binding.autoBind)
    return manual('the policy has spec.binding.autoBind, so new pods would get the label again', monitor);
  if (object === undefined || row.kind === 'Job')
    return manual(
      'the plugin cannot change the template from which these pods get the policy label',
      monitor,
    );
  // The workload is bound to a policy (`own`) other than the one that was made for it (`intended`). `protect` could not
  // restore that binding later, so do not remove it here, and suggest the command `unbind` instead.
  if (own !== intended) return manual(FOREIGN_POLICY, { kind: 'unbind' });
  if (workload.ownUsers.length > 1) return manual(describeSharing(workload), { kind: 'unbind' });

  const { template, blocker, progress } = object;
  const actions: StepAction[] = [];
  if (isDenying) actions.push('monitor');
  if (labelOf(template) !== undefined) actions.push('unbind');
  else if (progress && blocker === undefined) actions.push('wait');
  if (actions.length === 0) return undefined;
  return automatic(
    actions,
    own.metadata.name,
    blocker === undefined ? [] : [`running pods keep the label, because ${blocker}`],
  );
}

/**
 * Returns the executables in a policy's unacknowledged violations that protect mode would deny. Acknowledged violations
 * are left out, because the user has already reviewed them. Execs that only a temporary exception allows are included.
 * @param namespace if given, a shell of `kubectl exec` and a program that was denied before a switch to monitor mode
 *   are left out too, because the review of the change only warns of them
 */
export function findActiveDenials(policy: WorkloadPolicy, namespace?: Namespace): readonly string[] {
  const change = toSpecChange(policy, { ...policy.spec, mode: 'protect' });
  const isExcused = (denial: Denial): boolean =>
    namespace !== undefined &&
    ((denial.source === 'violation' && isSessionShell(namespace, denial.exec)) ||
      wasDeniedBefore(denial, change));
  const active = forecastViolations(policy).filter(
    (each) => each.isAcknowledged !== true && !isExcused(each),
  );
  return [...new Set(active.map(describeFile))];
}

/** Forecasts a switch to protect mode from the policy's own violations, and from the specs of `workload` if it is given. */
function forecastViolations(policy: WorkloadPolicy, workload?: WorkloadDetails): Denial[] {
  const objects = workload?.object && [workload.object];
  const contents = { name: policy.metadata.namespace, policies: [policy], objects, pods: workload?.pods };
  return forecastSwitch(new Namespace(contents), policy);
}

function findMonitorStep(workload: WorkloadDetails, options: StepOptions): WorkloadStep {
  const { object, own, intended, proposal } = workload;
  const label = object && labelOf(object.template);
  if (label !== undefined && own === undefined) {
    const isMissing = workload.missingPolicy !== undefined;
    const reason = isMissing
      ? 'the pod template names a policy that does not exist'
      : 'the pod template names a policy of the whole namespace';
    return manual(reason, isMissing ? findCauseStep(workload) : undefined);
  }
  // `own` is the policy to which the workload is bound. If the pod template has no policy label, only the running pods
  // name that policy. Usually the policy then has `autoBind`, which labels new pods automatically, or the workload was
  // unbound and those pods have not been replaced yet.
  const isBeingUnbound = object !== undefined && label === undefined && own === intended;
  if (own !== undefined && (!isBeingUnbound || own.spec.binding.autoBind))
    return findMissedContainers(workload, own) ?? findRolloutStep(workload, own);
  if (intended !== undefined) return findBindStep(workload, intended);
  if (proposal !== undefined) return findPromoteStep(workload, proposal, options);
  return manual('the workload has no proposal, because nothing has been learned for it');
}

/** Leaves a workload out if the policy covers none of its containers, because no mode would then check anything. */
function findMissedContainers({ object, pods }: WorkloadDetails, policy: WorkloadPolicy): WorkloadStep {
  const missed = describeMissedContainers(policy, object?.template, pods);
  return missed === undefined
    ? undefined
    : manual(missed, { kind: 'showPolicy', policy: policy.metadata.name });
}

function findPromoteStep(
  workload: WorkloadDetails,
  proposal: WorkloadPolicyProposal,
  { ignoresGaps = false, restricts = false }: StepOptions,
): WorkloadStep {
  const { object } = workload;
  const review: Step = { kind: 'review' };
  const { gaps, concerns } = summarizeProposal(proposal, object?.template.spec);
  const strengthened = strengthenProposal(proposal, object?.template.spec, { restricts, deniesDrift: true });
  const promoted = promote(strengthened.ok ? strengthened.proposal : proposal, 'monitor');
  if (!promoted.ok) return manual('the name of the proposal is not valid for a policy', review);
  const obstacle = findBindObstacle(workload, promoted.value);
  if (obstacle !== undefined) return manual(obstacle, review);
  if (gaps.length > 0 && !ignoresGaps)
    return { ...manual(`learning is incomplete: ${gaps.join(', ')}`, review), hasGaps: true };
  const missed = describeMissedContainers(promoted.value, object?.template, workload.pods);
  if (missed !== undefined) return manual(missed, review);
  if (!strengthened.ok) return manual('the rules for --restrict cannot be derived from the proposal', review);
  const remarks = [...gaps, ...concerns];
  if (strengthened.conditionWarnings.length > 0) remarks.push('the warnings about --restrict');
  remarks.push(...strengthened.remarks);
  const step = automatic(['promote', 'bind'], promoted.value.metadata.name, remarks);
  return { ...step, warnings: [...strengthened.driftNotes, ...strengthened.conditionWarnings] };
}

function findBindStep(workload: WorkloadDetails, policy: WorkloadPolicy): WorkloadStep {
  const { row, object } = workload;
  const { name } = policy.metadata;
  const obstacle = findBindObstacle(workload, policy);
  if (obstacle === undefined) return findMissedContainers(workload, policy) ?? automatic(['bind'], name);
  const isBindable = row.kind !== 'Job' && row.kind !== 'Pod' && (object !== undefined || row.pods > 0);
  return manual(obstacle, isBindable ? findBinding(workload) : undefined);
}

/** Returns the reason why the plugin cannot bind the workload to the policy, or undefined if it can. */
export function findBindObstacle(
  { row, object, implicit }: WorkloadDetails,
  policy: WorkloadPolicy,
): string | undefined {
  if (!implicit.every(isReadable)) return 'a policy of the namespace cannot be read';
  if (object === undefined)
    return 'this command binds only an existing Deployment, StatefulSet, DaemonSet or CronJob';
  const { keeper, blocker, progress, template } = object;
  if (blocker !== undefined) return blocker;
  if (keeper !== undefined) return `${keeper} owns the workload, and may remove the label again`;
  if (progress?.isReported === true && !progress.isDone)
    return 'some pods of the workload are outdated or not available';
  if (policy.spec.mode === 'protect' || containersIn(policy, 'protect').length > 0)
    return 'the policy is in protect mode, so it would deny as soon as the workload is bound';
  const labels = labelsOf(template);
  const [loss] = describePodLosses(
    { labels, policies: implicit },
    {
      labels: new Map([...labels, [POLICY_LABEL, policy.metadata.name]]),
      policies: [policy, ...implicit],
    },
    containerNames(template).map((container) => ({
      container,
      workload: { kind: row.kind, name: row.name },
    })),
    clusterNowMs(),
  );
  return loss && `binding the workload would lower its protection: ${loss}`;
}

function findRolloutStep(
  { object, pods }: WorkloadDetails,
  { metadata, spec }: WorkloadPolicy,
): WorkloadStep {
  const hasOldPods = pods.some(
    (pod) => pod.metadata.deletionTimestamp === undefined && labelOf(pod) !== metadata.name,
  );
  const progress = object?.progress;
  if (object === undefined || labelOf(object.template) === undefined || object.blocker !== undefined)
    return hasOldPods
      ? manual('some pods were created before the workload was bound, so you must replace them')
      : undefined;
  if (progress === undefined || (spec.mode === 'protect' && !hasOldPods)) return undefined;
  // Wait only if some pods are outdated or none is available. A single unavailable pod among running ones does not mean
  // that the rollout is unfinished.
  const isRolling = progress.updated < progress.total || (progress.total > 0 && progress.available === 0);
  return hasOldPods || (progress.isReported && isRolling) ? automatic(['wait'], metadata.name) : undefined;
}

function findProtectStep(workload: WorkloadDetails, { accepted, namespace }: StepOptions): WorkloadStep {
  const { row, own } = workload;
  if (own === undefined || own.spec.mode === 'protect') return undefined;
  const { metadata } = own;
  if (row.state === 'notEnforceable' || (assumedStateOf(workload) === 'unknown' && row.pods > 0))
    return manual(row.note, { kind: 'status' });
  if (!isReported(own)) {
    const reason = statusErrorOf(own)
      ? 'the status of the policy cannot be read'
      : 'the nodes have not confirmed the policy yet';
    return manual(reason, { kind: 'showPolicy', policy: metadata.name });
  }
  const denied = findActiveDenials(own, namespace);
  if (denied.length > 0)
    return manual(prose`protect mode would deny ${shortList(denied, plugin`violations`)}`, {
      kind: 'violations',
    });
  // An acknowledgement accepts that a program will be denied. But without its entrypoint, a container cannot start.
  const change = toSpecChange(own, { ...own.spec, mode: 'protect' });
  const entrypoint = forecastViolations(own, workload).find(
    (each) => stopsContainer(each) && !wasDeniedBefore(each, change),
  )?.exec;
  if (entrypoint !== undefined && accepted?.entrypoints?.includes(metadata.namespace) !== true) {
    const reason = `protect mode would deny the entrypoint ${entrypoint.executablePath}, so allow it, or run "policy protect --yes" if the container no longer uses it`;
    return manual(reason, { kind: 'showPolicy', policy: metadata.name });
  }
  const remarks = row.state === 'withoutPolicy' ? [row.note] : [];
  remarks.push(...describeOwnModes(own, 'monitor'));
  return findSharing(workload, own, 'protect') ?? automatic(['protect'], metadata.name, remarks);
}

function findRelaxStep(workload: WorkloadDetails, policy: WorkloadPolicy): WorkloadStep {
  const { name } = policy.metadata;
  const remarks = describeOwnModes(policy, 'protect');
  if (policy.spec.mode === 'protect')
    return findSharing(workload, policy, 'monitor') ?? automatic(['monitor'], name, remarks);
  const [container] = containersIn(policy, 'protect');
  if (container === undefined) return undefined;
  if (container === OTHER_CONTAINERS) return manual(remarks.join(), { kind: 'showPolicy', policy: name });
  return manual(remarks.join(), { kind: 'switch', policy: name, mode: 'monitor', container });
}

/** Returns the containers whose rules set `mode` themselves, which overrides the mode of the policy. */
function containersIn({ spec }: WorkloadPolicy, mode: PolicyMode): readonly string[] {
  return [...allRules(spec)].filter(([, rules]) => rules.mode === mode).map(([name]) => name);
}

function describeOwnModes(policy: WorkloadPolicy, mode: PolicyMode): readonly string[] {
  const names = containersIn(policy, mode);
  return names.length === 0 ? [] : [`container ${names.join(', ')} stays in ${mode} mode`];
}

function findSharing(
  workload: WorkloadDetails,
  { metadata }: WorkloadPolicy,
  mode: PolicyMode,
): WorkloadStep {
  if (workload.ownUsers.length <= 1) return undefined;
  return manual(describeSharing(workload), { kind: 'switch', policy: metadata.name, mode });
}

function describeSharing({ ownUsers }: WorkloadDetails): string {
  return `the policy is shared by ${ownUsers.join(', ')}`;
}

function labelOf({ metadata }: Pod): string | undefined {
  const label = metadata.labels?.[POLICY_LABEL];
  return label === '' ? undefined : label;
}

function automatic(
  actions: readonly StepAction[],
  policy: string,
  remarks: readonly string[] = [],
): AutomaticStep {
  return { kind: 'automatic', actions, policy, remarks, warnings: [] };
}

export function manual(reason: Prose, next?: Step): ManualStep {
  return { kind: 'manual', reason, next };
}
