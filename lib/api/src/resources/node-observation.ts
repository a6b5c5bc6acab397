import type { Observation, HookCommand } from './workload-policy-proposal.ts';

/**
 * The cumulative observation of one executable in one container on one node; a newer one replaces the older. Agents report
 * it, and only the controller writes it to the proposal's status.
 */
export interface NodeObservation extends Observation {
  readonly namespace: string;
  /** Name of the proposal, in that namespace. */
  readonly proposal: string;
  /** A later proposal of the same name does not count it. Absent if the agent is older, or has not read the proposal. */
  readonly proposalUid?: string;
  /** Of the whole container. One of its observations carries them. */
  readonly hookCommands?: readonly HookCommand[];
}
