import type { Observation, HookCommand } from './workload-policy-proposal.ts';

/**
 * What one node has learned so far about one program in one container. A newer report replaces the older one. Agents
 * send these reports, and only the controller writes them into the proposal's status.
 */
export interface NodeObservation extends Observation {
  readonly namespace: string;
  /** The name of the proposal in `namespace`. */
  readonly proposal: string;
  /**
   * The proposal's UID. If the proposal is deleted and created again, it keeps this report from being counted in the
   * new one. It is absent if the agent has not read the proposal, or is of an older release.
   */
  readonly proposalUid?: string;
  /**
   * The programs that the container's probes and hooks run. An agent sends one report for each learned program, and
   * sets this field only once for each running container, in the report of the program that it is recording then.
   */
  readonly hookCommands?: readonly HookCommand[];
}
