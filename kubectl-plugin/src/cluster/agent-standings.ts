// Reads from the agents' pods and metrics which agents serve their nodes, and which are on standby or barred.

import { type AgentStanding, agentStanding, type SeenAgent } from './agent-standing.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createdMsOf, type Pod } from '../base/kube-types.ts';
import { type AgentMetrics, METRICS_TIMEOUT_MS, metricsOf } from './agent-metrics.ts';
import { isReady, nodeOf } from './components.ts';

const ROLE = /^runtime_enforcer_role\{role="(\w+)"\} 1$/m;
const BARRED_POD = /^runtime_enforcer_barred_agent_info\{barred_pod="([^"]+)"\} 1$/gm;

export function agentStandings(
  agents: readonly Pod[],
  metrics: AgentMetrics,
): ReadonlyMap<Pod, AgentStanding> {
  const standings = new Map<Pod, AgentStanding>();
  for (const pods of Map.groupBy(agents, nodeOf).values()) {
    const seen = new Map(pods.map((pod) => [pod, toSeenAgent(pod, metrics)]));
    for (const [pod, agent] of seen) standings.set(pod, agentStanding(agent, [...seen.values()]));
  }
  return standings;
}

/** Returns the names of the nodes that have a ready agent which is known not to be on standby. */
export function nodesWithServingAgent(agents: readonly Pod[], metrics: AgentMetrics): ReadonlySet<string> {
  const standings = agentStandings(agents, metrics);
  return new Set(agents.filter((pod) => standings.get(pod) === 'serving').map(nodeOf));
}

/**
 * Reads the metrics of the ready agents that may be on standby. Outside an upgrade there are none, and no request is
 * sent. All agents share one time limit, so that a rollout in a large cluster does not hold up a command.
 */
export async function fetchStandbyMetrics(client: ApiClient, agents: readonly Pod[]): Promise<AgentMetrics> {
  const standings = agentStandings(agents, new Map());
  const undetermined = agents.filter((pod) => standings.get(pod) === 'undetermined');
  if (undetermined.length === 0) return new Map();
  return await metricsOf(client, undetermined, AbortSignal.timeout(METRICS_TIMEOUT_MS));
}

function toSeenAgent(pod: Pod, metrics: AgentMetrics): SeenAgent {
  const key = objectKey(pod);
  const read = metrics.get(key);
  const text = read?.ok === true ? read.value : '';
  return {
    key,
    isReady: isReady(pod),
    // The pod's second container, the gate, keeps running when the agent has crashed.
    isRunning:
      pod.status?.containerStatuses?.some(
        ({ name, state }) => name !== 'gate' && state?.running !== undefined,
      ) ?? pod.status?.phase === 'Running',
    createdMs: createdMsOf(pod),
    role: ROLE.exec(text)?.[1],
    barredPods: Array.from(text.matchAll(BARRED_POD), ([, barred = '']) => barred),
  };
}
