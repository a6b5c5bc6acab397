import { toError } from '@runtime-enforcer/api/base/errors';
import { isImplicit } from '@runtime-enforcer/api/policy/applied-policies';
import type { PolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import { AGENT_COMPONENT, FAILED_CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import { POLICY_LABEL, CLUSTER_POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import {
  type ContainerEvent,
  toContainerEvents,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { type KubeObject, objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, EVENTS } from '@runtime-enforcer/kube/resource-path';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Event, Pod } from '../base/kube-types.ts';
import {
  type AgentFacts,
  countPodsByPolicy,
  podProtections,
  type ProtectionFacts,
} from './pod-protection.ts';
import type { AgentMetrics } from '../cluster/agent-metrics.ts';
import { agentStandings, fetchStandbyMetrics } from '../cluster/agent-standings.ts';
import { type Components, findComponents, isReady, isTerminating, nodeOf } from '../cluster/components.ts';
import type { Connection } from '../cluster/connection.ts';
import {
  ignoreForbidden,
  listObjects,
  PODS,
  POLICIES,
  policyOrOutlineOf,
  specErrorOf,
  statusErrorOf,
} from '../cluster/objects.ts';

/** Counts the pods that use each policy. Returns undefined if the user may not list pods or policies. */
export async function fetchPodCounts(
  client: Connection['client'],
  namespace: string | undefined,
): Promise<ReadonlyMap<PolicyKey, number> | undefined> {
  const [objects, agents] = await Promise.all([
    listObjects(client, POLICIES, namespace).catch(ignoreForbidden),
    findAgents(client),
  ]);
  if (objects === undefined) return undefined;
  const policies = parsePolicies(objects);
  const pods = await listObjects(client, PODS, namespace, boundPodSelector(policies.values())).catch(
    ignoreForbidden,
  );
  return pods && countPodsByPolicy(podProtections({ pods, policies, ...agents }));
}

/**
 * Returns a label selector for the pods to which these policies may apply. Returns undefined, which selects all pods,
 * if one of the policies is known to apply to pods without the policy label. A `binding` that cannot be parsed is
 * ignored.
 */
export function boundPodSelector(policies: Iterable<WorkloadPolicy>): string | undefined {
  return [...policies].some(isImplicit) ? undefined : POLICY_LABEL;
}

/** Parses policies into a map by `namespace/name`. An unparsable policy stays in the map, marked as `unreadable`. */
export function parsePolicies(objects: readonly KubeObject[]): ReadonlyMap<string, WorkloadPolicy> {
  return new Map(objects.map((object) => [objectKey(object), policyOrOutlineOf(object)]));
}

/** Lists and parses policies. A policy that can be parsed only in part is included too, marked as `unreadable`. */
export async function listPolicies(client: ApiClient, namespace: string | undefined, selector?: string) {
  return (await listObjects(client, POLICIES, namespace, selector)).map(policyOrOutlineOf);
}

/** Lists the copies of a cluster policy, in one namespace or in all. Undefined if the user may not list them. */
export async function listCopies(client: ApiClient, name: string, namespace?: string) {
  return await listPolicies(client, namespace, `${CLUSTER_POLICY_LABEL}=${name}`).catch(ignoreForbidden);
}

/** Wraps a parser so that it returns its error instead of throwing it. */
export function orError<Value>(parse: (object: KubeObject) => Value): (object: KubeObject) => Value | Error {
  return (object) => {
    try {
      return parse(object);
    } catch (error) {
      return toError(error);
    }
  };
}

export function isParsed<Value>(value: Value | Error): value is Value {
  return !(value instanceof Error);
}

/** Collects the errors of those parsed objects whose spec or status could not be read. */
export function errorsOf(results: readonly (object | Error)[]): readonly Error[] {
  return results.flatMap((each) =>
    each instanceof Error ? each : (specErrorOf(each) ?? statusErrorOf(each) ?? []),
  );
}

/**
 * Reads the latest Event that an agent wrote for each container, and the earlier Events about containers that started
 * unchecked. Returns undefined if Events cannot be listed.
 */
export async function findContainerEvents(
  client: Connection['client'],
  namespace: string | undefined,
): Promise<readonly ContainerEvent[] | undefined> {
  return await listContainerEvents(client, namespace, `source=${AGENT_COMPONENT}`);
}

/**
 * Adds the kubelet's Events about refusals by the gate to the agents' Events. Listing Events is slow in a large
 * cluster, so they are read only if a container is in the kubelet's back-off on a node without a ready agent.
 */
export async function withGateRefusals(
  client: ApiClient,
  namespace: string | undefined,
  { pods, agentNodes, containerEvents }: Pick<ProtectionFacts, 'pods' | 'agentNodes' | 'containerEvents'>,
): Promise<readonly ContainerEvent[] | undefined> {
  const mayWait = (pod: Pod): boolean =>
    agentNodes?.has(nodeOf(pod)) !== true &&
    toPodContainers(pod).stalled.some((each) => 'lastStartMs' in each);
  if (containerEvents === undefined || !pods.some(mayWait)) return containerEvents;
  const refusals = await listContainerEvents(client, namespace, `reason=${FAILED_CONTAINER_EVENT}`);
  return [...containerEvents, ...(refusals ?? [])];
}

async function listContainerEvents(client: ApiClient, namespace: string | undefined, fieldSelector: string) {
  const path = collectionPath(EVENTS, namespace);
  const events = await listAllPages(client, { path, query: { fieldSelector } }).catch(ignoreUnreadable);
  return events && toContainerEvents(events.objects as Event[]);
}

/**
 * Finds out where agents run, and whether policy statuses are current. All fields are unset if the user may not list
 * the pods of all namespaces.
 */
export async function findAgents(client: Connection['client']): Promise<AgentFacts> {
  const components = await findComponents(client).catch(ignoreForbidden);
  return toAgentFacts(components, await fetchStandbyMetrics(client, components?.agent ?? []));
}

/**
 * Like {@link findAgents}, but an agent on standby may count as ready. It reads no metrics, which can take seconds
 * during a rollout of the agents.
 */
export async function findInstallation(client: Connection['client']): Promise<AgentFacts> {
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

/**
 * Lists all policies in a policy's namespace, or only that policy if listing is forbidden. Advice needs the others,
 * because the shell that started a program may be a violation of another policy.
 */
export async function listNeighbours(
  client: ApiClient,
  policy: WorkloadPolicy,
): Promise<readonly WorkloadPolicy[]> {
  return (await listPolicies(client, policy.metadata.namespace).catch(ignoreForbidden)) ?? [policy];
}

/** Returns the pods of a namespace by name, or undefined if the user may not list pods. */
export async function listPodsByName(client: ApiClient, namespace: string) {
  const pods = await listObjects(client, PODS, namespace).catch(ignoreForbidden);
  return pods && new Map(pods.map((pod) => [pod.metadata.name, pod]));
}
