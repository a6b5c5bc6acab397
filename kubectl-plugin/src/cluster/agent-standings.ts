// Decides whether an agent serves its node. The readiness of its pod does not show that, because an agent that has
// handed its node to a new agent stays ready, so that Kubernetes keeps it until the new agent works.

import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { createdMsOf, type Pod } from '../base/kube-types.ts';
import { type AgentMetrics, METRICS_TIMEOUT_MS, metricsOf } from './agent-metrics.ts';
import { type Components, findComponents, isReady, isTerminating, nodeOf } from './components.ts';
import { ignoreForbidden } from './objects.ts';

const ROLE = /^runtime_enforcer_role\{role="(\w+)"\} 1$/m;
const BARRED_POD = /^runtime_enforcer_barred_agent_info\{barred_pod="([^"]+)"\} 1$/gm;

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

export function agentStandings(
  agents: readonly Pod[],
  metrics: AgentMetrics,
): ReadonlyMap<Pod, AgentStanding> {
  const standings = new Map<Pod, AgentStanding>();
  for (const ofNode of Map.groupBy(agents, nodeOf).values())
    for (const agent of ofNode) standings.set(agent, agentStanding(agent, ofNode, metrics));
  return standings;
}

function agentStanding(agent: Pod, ofNode: readonly Pod[], metrics: AgentMetrics): AgentStanding {
  const metricsText = (pod: Pod): string => {
    const read = metrics.get(objectKey(pod));
    return read?.ok === true ? read.value : '';
  };
  const roleOf = (pod: Pod) => ROLE.exec(metricsText(pod))?.[1];
  const barsAgent = (other: Pod): boolean =>
    metricsText(other)
      .matchAll(BARRED_POD)
      .some(([, barred]) => barred === objectKey(agent));
  const others = ofNode.filter((other) => other !== agent);
  if (!isReady(agent)) return others.some(barsAgent) ? 'barred' : 'unready';
  const role = roleOf(agent);
  if (role !== undefined) return role === 'standby' ? 'standby' : 'serving';
  const mayOwnNode = (other: Pod): boolean =>
    isRunning(other) && roleOf(other) !== 'standby' && createdMsOf(other) > createdMsOf(agent);
  return others.some(mayOwnNode) ? 'undetermined' : 'serving';
}

/** Whether the agent's container is running. The pod's second container, the gate, keeps running after a crash. */
function isRunning({ status }: Pod): boolean {
  const containers = status?.containerStatuses;
  return (
    containers?.some(({ name, state }) => name !== 'gate' && state?.running !== undefined) ??
    status?.phase === 'Running'
  );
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

export interface AgentFacts {
  /** The names of the nodes with a ready agent, or undefined if the agents could not be listed. */
  readonly agentNodes: ReadonlySet<string> | undefined;
  /** The names of the nodes that have an agent, whether it is ready or not. */
  readonly installedNodes?: ReadonlySet<string> | undefined;
  /**
   * Set if the statuses of all policies may be out of date, for example because no controller is ready. It says why.
   */
  readonly outage?: string | undefined;
  /** The namespaces in which the agents run. They identify Runtime Enforcer's own pods, which are exempt. */
  readonly productNamespaces?: ReadonlySet<string> | undefined;
}

/**
 * Finds out where agents run, and whether policy statuses are current. All fields are unset if the user may not list
 * the pods of all namespaces.
 */
export async function findAgents(client: ApiClient): Promise<AgentFacts> {
  const components = await findComponents(client).catch(ignoreForbidden);
  return toAgentFacts(components, await fetchStandbyMetrics(client, components?.agent ?? []));
}

/**
 * Like {@link findAgents}, but an agent on standby may count as ready. It reads no metrics, which can take seconds
 * during a rollout of the agents.
 */
export async function findInstallation(client: ApiClient): Promise<AgentFacts> {
  return toAgentFacts(await findComponents(client).catch(ignoreForbidden));
}

/**
 * Returns what the product's pods show about the agents. An agent does not count if `metrics` show that it is on
 * standby. If its role is not known, it counts, and the statuses of the policies decide: the controller lists a node as
 * not confirmed unless the agent that owns the node works.
 */
export function toAgentFacts(
  components: Components | undefined,
  metrics: AgentMetrics = new Map(),
): AgentFacts {
  const { agent: agents, outage, installedNodes, productNamespaces } = components ?? {};
  const standings = agentStandings(agents ?? [], metrics);
  const counts = (pod: Pod): boolean =>
    isReady(pod) && !isTerminating(pod) && standings.get(pod) !== 'standby';
  return {
    agentNodes: agents && new Set(agents.filter(counts).map(nodeOf)),
    productNamespaces,
    outage,
    installedNodes,
  };
}
