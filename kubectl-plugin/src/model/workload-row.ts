import type { PodPolicy, PodShell, PodState } from '@runtime-enforcer/api/status/workloads/workload-state';

/** The state that `workloads` shows. `learning` means that the workload has a proposal but no policy. */
export type WorkloadState = PodState | 'learning';

/** The text that commands and the browser page show for each state, from the least protected state to the most. */
export const STATE_NAMES: Readonly<Record<WorkloadState, string>> = {
  notEnforceable: 'not enforceable',
  unknown: 'not confirmed',
  withoutPolicy: 'without a policy',
  learning: 'learning',
  monitored: 'monitored',
  protected: 'protected',
  exempt: 'exempt',
};

export const STATES = Object.keys(STATE_NAMES) as readonly WorkloadState[];

export interface WorkloadPolicyUse extends Pick<PodPolicy, 'role' | 'mode'> {
  readonly name: string;
}

export interface WorkloadRow {
  readonly namespace: string;
  readonly kind: string;
  readonly name: string;
  readonly state: WorkloadState;
  readonly note: string;
  /** The number of pods that have not finished. `workloads -o json` prints the field under this name. */
  readonly pods: number;
  /**
   * The policies that apply to the workload's pods. A policy that the label names but that does not exist is omitted.
   */
  readonly policies: readonly WorkloadPolicyUse[];
  readonly proposal: string | undefined;
  /**
   * The name of the policy that was made for this workload, if the workload's pod template has no policy label and that
   * policy applies to none of its pods.
   */
  readonly unboundPolicy: string | undefined;
  /**
   * How far the workload is on the way to its own allow-list, regardless of other policies. Once the workload is bound
   * to its own policy, this is that policy's mode.
   */
  readonly allowList: 'none' | 'learning' | 'unbound' | WorkloadPolicyUse['mode'];
  /** Whether the workload's application can start a shell. */
  readonly shell: PodShell;
  /** When the workload's temporary monitor mode ends (RFC 3339). It is absent if there is none. */
  readonly openUntil?: string;
}
