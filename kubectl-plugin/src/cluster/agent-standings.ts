// Reads from the agents' pods and metrics which agents serve their nodes, and which are on standby or barred.

import {
  type AgentStanding,
  agentStanding,
  type SeenAgent,
} from '@runtime-enforcer/api/status/nodes/agent-standing';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createdMsOf, type Pod } from '../base/kube-types.ts';
import { isReady, nodeOf } from './components.ts';

/** The metrics of agents as text, by the `namespace/name` of their pods. An agent may be missing. */
type AgentMetrics = ReadonlyMap<
  string,
  { readonly ok: true; readonly value: string } | { readonly ok: false }
>;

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

function toSeenAgent(pod: Pod, metrics: AgentMetrics): SeenAgent {
  const key = objectKey(pod);
  const read = metrics.get(key);
  const text = read?.ok === true ? read.value : '';
  return {
    key,
    isReady: isReady(pod),
    isRunning:
      pod.status?.containerStatuses?.some(({ state }) => state?.running !== undefined) ??
      pod.status?.phase === 'Running',
    createdMs: createdMsOf(pod),
    role: ROLE.exec(text)?.[1],
    barredPods: Array.from(text.matchAll(BARRED_POD), ([, barred = '']) => barred),
  };
}
