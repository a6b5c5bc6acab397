import type { Observation, HookCommand } from './workload-policy-proposal.ts';

/**
 * The cumulative observation of one executable in one container on one node; a newer one replaces the older. Agents report
 * it, and only the controller writes it to the proposal's status.
 */
export interface NodeObservation extends Observation {
  readonly namespace: string;
  /** Name of the proposal, in that namespace. */
  readonly proposal: string;
  /** Of the whole container. One of its observations carries them. */
  readonly hookCommands?: readonly HookCommand[];
}
