// Chooses the step that brings a workload closer to protect mode.
import { managerOf, summarizePolicies } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { findNeededRestart, toWaitingFacts } from './waiting-choice.ts';
import { restartOf } from '../../model/restart.ts';
import type { NamedReadiness } from '../../forecast/listed-readiness.ts';
import { assumedStateOf, type WorkloadDetails } from '../../model/workload-rows.ts';
import { findBinding, findCauseStep, findGitStep, findMissedPods, findStep } from './workload-steps.ts';
import { type Step, USUAL_READY_AFTER } from './step.ts';

interface ChoiceFacts {
  /** The number of the workload's violations, or null if they cannot be read. */
  readonly violations: number | null;
  readonly verdict: NamedReadiness | undefined;
  /** All policies of the workload's namespace. */
  readonly policies: readonly WorkloadPolicy[];
}

/** Returns the next step for a workload, whatever its risk is, or undefined if no command helps. */
export function chooseNextStep(workload: WorkloadDetails, facts: ChoiceFacts): Step | undefined {
  const { row, own, intended } = workload;
  const state = assumedStateOf(workload);
  const { violations, verdict } = facts;
  if (state === 'exempt') return undefined;
  if (state === 'notEnforceable' || state === 'unknown') return findCauseStep(workload);
  const missed = findMissedPods(workload);
  if (missed !== undefined && missed.length > 0) {
    const restart = restartOf({ ...workload, namespace: row.namespace }, missed);
    return restart && { kind: 'restart', ...restart };
  }
  if (violations !== 0) return { kind: 'violations' };
  if (verdict?.readiness.isWaiting === true)
    return { kind: 'preview', of: { kind: 'readyAfter', policy: verdict.policy } };
  // Suggest promoting the workload's proposal only if no policy checks the workload yet. Under a policy of the namespace
  // or of the cluster, an allow-list is optional, and suggesting one would leave every workload with a step forever.
  if (state === 'learning' || own !== undefined || intended !== undefined) {
    // The policy has `autoBind`, so new pods get the policy label automatically, and no command is needed.
    if (own === undefined && missed !== undefined) return undefined;
    const step = chooseForOwnPolicy(workload, 'monitor') ?? chooseForOwnPolicy(workload, 'protect');
    if (step !== undefined) return step;
  }
  if (state === 'withoutPolicy' || state === 'learning') return { kind: 'protectNamespace' };
  return chooseSwitch(workload, facts);
}

/**
 * Returns the step for a workload that its namespace's policy for all pods monitors. That is `--ready-after` once the
 * command would protect the workload. Until then, it is a restart if the workload needs one, and otherwise a preview.
 */
function chooseGradualStep(policy: WorkloadPolicy, listed: NamedReadiness | undefined): Step {
  const gradual: Step = { kind: 'readyAfter', policy };
  const preview: Step = { kind: 'preview', of: gradual };
  const verdict = listed?.underNamespacePolicy ?? listed;
  if (verdict?.policy !== policy) return preview;
  const { judged, readiness } = verdict;
  if (readiness.verdict === 'ready' && judged.observedMs >= USUAL_READY_AFTER.ms) return gradual;
  return findNeededRestart(judged, toWaitingFacts(judged, policy, USUAL_READY_AFTER)) ?? preview;
}

/** Returns the step that gives a workload its own policy in `mode`, unless it has one or no command helps. */
function chooseForOwnPolicy(workload: WorkloadDetails, mode: PolicyMode): Step | undefined {
  const step = findStep(workload, mode);
  if (step?.kind !== 'automatic') return step?.next;
  const [first] = step.actions;
  if (first === 'bind') return findBinding(workload);
  if (first === 'promote' && step.remarks.length > 0) return { kind: 'review' };
  return findGitStep(workload, step) ?? { kind: 'protect', mode: mode === 'protect' ? mode : undefined };
}

/** Returns the step that switches the workload's first monitoring policy to protect mode, if there is such a policy. */
function chooseSwitch({ row, policies }: WorkloadDetails, facts: ChoiceFacts): Step | undefined {
  const name = row.policies.find(({ mode }) => mode !== 'protect')?.name;
  const monitoring = policies.find(({ metadata }) => metadata.name === name);
  if (monitoring === undefined) return undefined;
  const policy = monitoring.metadata.name;
  // The policy is already in protect mode, so switching its mode would not help. Something else keeps this workload in
  // monitor mode: a container's own mode, an exception or the pod's mode label. Suggest `policy show` to find it.
  if (monitoring.spec.mode === 'protect') return { kind: 'showPolicy', policy };
  const clusterPolicy = managerOf(monitoring);
  if (clusterPolicy === undefined) {
    if (monitoring.spec.binding.allPods === true) return chooseGradualStep(monitoring, facts.verdict);
    return { kind: 'switch', policy, mode: 'protect' };
  }
  // `--ready-after` is the safer way to switch a cluster policy, but it refuses a policy with a trial.
  const { clusterWide, clusterTrial } = summarizePolicies(facts.policies);
  if (clusterWide === undefined || clusterTrial !== undefined)
    return { kind: 'protectCluster', clusterPolicy };
  return { kind: 'readyAfter', policy: clusterWide };
}
