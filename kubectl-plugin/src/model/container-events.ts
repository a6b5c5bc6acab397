// Reads the Events that agents and kubelets have written about containers.
import {
  AGENT_COMPONENT,
  FAILED_CONTAINER_EVENT,
  VIOLATION_EVENT,
} from '@runtime-enforcer/api/resources/container-event';
import {
  type ContainerEvent,
  toContainerEvents,
  toPodContainers,
} from '@runtime-enforcer/api/status/workloads/pod-containers';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath, EVENTS } from '@runtime-enforcer/kube/resource-path';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { type Event, type Pod, recordOf } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import { containerNames } from '../cluster/workloads.ts';
import type { NamespaceContents } from './namespace.ts';

/** The most pods whose Events are requested at the same time. The API server reads all Events of the namespace for each. */
const MAX_SINGLE_PODS = 8;
/** The most Events about other pods that a question about some pods reads. They have about 600 KB. */
const MAX_OTHER_EVENTS = 500;
const OF_AGENTS = `source=${AGENT_COMPONENT}`;
const WITHOUT_VIOLATIONS = `${OF_AGENTS},reason!=${VIOLATION_EVENT.protect},reason!=${VIOLATION_EVENT.monitor}`;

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
  if (pods === undefined) return await listContainerEvents(client, namespace, OF_AGENTS);
  const names = [...new Set(pods.map(({ metadata }) => metadata.name))];
  if (names.length > MAX_SINGLE_PODS) {
    // A selector cannot name several pods. One request for all pods spares the API server, unless the answer is long.
    const query = {
      fieldSelector: WITHOUT_VIOLATIONS,
      limit: MAX_OTHER_EVENTS + pods.flatMap(containerNames).length,
    };
    const page = await client
      .request({ path: collectionPath(EVENTS, namespace), query })
      .catch(ignoreUnreadable);
    if (page === undefined) return undefined;
    const { items, metadata } = recordOf(page);
    if (!recordOf(metadata)['continue']) return toContainerEvents((items ?? []) as Event[]);
  }
  const events: ContainerEvent[] = [];
  for (let first = 0; first < names.length; first += MAX_SINGLE_PODS) {
    const lists = await Promise.all(
      names.slice(first, first + MAX_SINGLE_PODS).map(async (podName) => {
        // The name of a deleted pod comes from a violation, and must not be able to change the selector.
        const name = podName.replaceAll(/[\\,=]/g, '\\$&');
        return await listContainerEvents(client, namespace, `${OF_AGENTS},involvedObject.name=${name}`);
      }),
    );
    if (!lists.every((each) => each !== undefined)) return undefined;
    events.push(...lists.flat());
  }
  return events;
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
