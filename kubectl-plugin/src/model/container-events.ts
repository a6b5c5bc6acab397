// Reads the Events that agents and kubelets have written about containers.
import { AGENT_COMPONENT, FAILED_CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import {
  type ContainerEvent,
  toContainerEvents,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, EVENTS } from '@runtime-enforcer/kube/resource-path';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import type { Event, Pod } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import type { NamespaceContents } from './namespace.ts';

/** The most pods whose Events are requested one by one. The API server reads all Events of the namespace each time. */
const MAX_SINGLE_PODS = 8;

/**
 * Reads the latest Event that an agent wrote for each container, and the earlier Events about containers that started
 * unchecked. Returns undefined if Events cannot be listed.
 * @param pods the only pods whose Events are needed
 */
export async function findContainerEvents(
  client: ApiClient,
  namespace: string | undefined,
  pods?: readonly Pod[],
): Promise<readonly ContainerEvent[] | undefined> {
  const ofAgents = `source=${AGENT_COMPONENT}`;
  const names = new Set(pods?.map(({ metadata }) => metadata.name));
  if (pods === undefined || names.size > MAX_SINGLE_PODS)
    return await listContainerEvents(client, namespace, ofAgents);
  const lists = await Promise.all(
    Array.from(names, async (podName) => {
      // The name of a deleted pod comes from a violation, and must not be able to change the selector.
      const name = podName.replaceAll(/[\\,=]/g, '\\$&');
      return await listContainerEvents(client, namespace, `${ofAgents},involvedObject.name=${name}`);
    }),
  );
  return lists.every((each) => each !== undefined) ? lists.flat() : undefined;
}

/**
 * Adds the kubelet's Events about refusals by the gate to the agents' Events. Listing Events is slow in a large
 * cluster, so they are read only if a container is in the kubelet's back-off on a node without a ready agent.
 */
export async function withGateRefusals(
  client: ApiClient,
  namespace: string | undefined,
  containerEvents: readonly ContainerEvent[] | undefined,
  { pods = [], agents }: Pick<NamespaceContents, 'pods' | 'agents'>,
): Promise<readonly ContainerEvent[] | undefined> {
  const mayWait = (pod: Pod): boolean =>
    agents?.agentNodes?.has(nodeOf(pod)) !== true &&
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
