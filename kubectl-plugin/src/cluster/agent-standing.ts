// Decides whether an agent serves its node. The readiness of its pod does not show that, because an agent that has
// handed its node to a new agent stays ready, so that Kubernetes keeps it until the new agent works.

/** What an agent's pod and metrics show. */
export interface SeenAgent {
  /** The agent's pod, as `namespace/name`. */
  readonly key: string;
  readonly isReady: boolean;
  /** Whether the agent's container is running. */
  readonly isRunning: boolean;
  readonly createdMs: number;
  /** The role in the metric `runtime_enforcer_role`, or undefined if the agent's metrics were not read. */
  readonly role: string | undefined;
  /** The pods in the agent's metric `runtime_enforcer_barred_agent_info`, each as `namespace/name`. */
  readonly barredPods: readonly string[];
}

/**
 * What an agent does for its node:
 * - `serving`: the agent is ready and owns the node.
 * - `standby`: the agent is ready, but has handed the node to another agent.
 * - `undetermined`: the agent is ready and may be on standby, because a newer agent runs on the node. Its role is not
 *   known.
 * - `barred`: the agent failed after it took the node, and the previous agent does not give it the node again.
 * - `unready`: the agent is not ready for any other reason.
 */
export type AgentStanding = 'serving' | 'standby' | 'undetermined' | 'barred' | 'unready';

/** Returns what an agent does for its node. `agentsOfNode` may include the agent itself. */
export function agentStanding(agent: SeenAgent, agentsOfNode: readonly SeenAgent[]): AgentStanding {
  const others = agentsOfNode.filter(({ key }) => key !== agent.key);
  if (!agent.isReady)
    return others.some(({ barredPods }) => barredPods.includes(agent.key)) ? 'barred' : 'unready';
  if (agent.role !== undefined) return agent.role === 'standby' ? 'standby' : 'serving';
  const mayOwnNode = (other: SeenAgent): boolean =>
    other.isRunning && other.role !== 'standby' && other.createdMs > agent.createdMs;
  return others.some(mayOwnNode) ? 'undetermined' : 'serving';
}
