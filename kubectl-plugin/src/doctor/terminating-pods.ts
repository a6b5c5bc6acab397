// Finds the terminating pods that can delay a new agent. The container runtime accepts an agent's connection only while
// no container on the node is stopping, and starts no pod while that connection waits.
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { listAllPages } from '@runtime-enforcer/kube/paged-list';
import { collectionPath } from '@runtime-enforcer/kube/resource-path';
import { kubectl } from '../base/command.ts';
import { createdMsOf, isFinished, type Node, type Pod } from '../base/kube-types.ts';
import { isReady, isTerminating, nodeOf } from '../cluster/components.ts';
import { PODS } from '../cluster/objects.ts';
import { aboutNode, type ClusterFacts, type Finding } from './facts.ts';
import { isUnreachable } from './stalled-pods.ts';

/** Each node costs one request, and during a rollout every node of the cluster can have an agent that is not ready. */
const MAX_NODES = 10;
const SHOWN_PODS = 5;

/** Lists the pods that are terminating beside a new agent that is not ready. Agents are left out. */
export async function listTerminatingPods(
  client: ApiClient,
  agents: readonly Pod[],
  nodes: readonly Node[],
): Promise<readonly Pod[]> {
  const listOn = async (nodeName: string): Promise<readonly Pod[]> => {
    const query = { fieldSelector: `spec.nodeName=${nodeName}` };
    return (await listAllPages(client, { path: collectionPath(PODS), query })).objects;
  };
  const lists = await Promise.all(findWaitingNodes(agents, nodes).slice(0, MAX_NODES).map(listOn));
  const agentKeys = new Set(agents.map(objectKey));
  // A finalizer can keep a finished pod terminating, but such a pod has no container left to stop.
  return lists
    .flat()
    .filter((pod) => isTerminating(pod) && !isFinished(pod) && !agentKeys.has(objectKey(pod)));
}

/** Returns the names of the nodes whose newest agent is not ready. The node with the oldest such agent comes first. */
function findWaitingNodes(agents: readonly Pod[], nodes: readonly Node[]): string[] {
  // On an unreachable node, the agent stays unready and deleted pods stay terminating, whatever the runtime does.
  const unreachable = new Set(nodes.filter(isUnreachable).map(({ metadata }) => metadata.name));
  const oldestFirst = agents
    .filter((agent) => nodeOf(agent) !== '' && !isTerminating(agent) && !isFinished(agent))
    .toSorted((one, other) => createdMsOf(one) - createdMsOf(other));
  const newest = new Map(oldestFirst.map((agent) => [nodeOf(agent), agent]));
  return oldestFirst
    .filter((agent) => newest.get(nodeOf(agent)) === agent && !isReady(agent))
    .map(nodeOf)
    .filter((name) => !unreachable.has(name));
}

/** Names the pods that {@link listTerminatingPods} has found, with one note for each node. */
export function checkTerminatingPods({ terminatingPods = [] }: ClusterFacts): readonly Finding[] {
  return Array.from(Map.groupBy(terminatingPods, nodeOf), ([nodeName, pods]): Finding => {
    const names = pods.slice(0, SHOWN_PODS).map(objectKey).join(', ');
    const more = pods.length > SHOWN_PODS ? ` and ${pods.length - SHOWN_PODS} more` : '';
    const terminating = pods.length === 1 ? `pod ${names} is` : `pods ${names}${more} are`;
    return {
      check: 'agents',
      severity: 'note',
      subject: aboutNode(nodeName),
      message:
        `The node's new agent is not ready, and the ${terminating} terminating. ` +
        'During an upgrade, the new agent waits up to five minutes for such pods, while the previous agent serves the node. ' +
        'After that time, or without a previous agent, a terminating pod can keep new pods from starting on the node, ' +
        'because the container runtime starts no pod while an agent is waiting to connect. ' +
        "Wait until the containers have stopped, which can take a pod's whole terminationGracePeriodSeconds. To see the node's pods:",
      repair: kubectl`get pods -A --field-selector spec.nodeName=${nodeName}`,
    };
  });
}
