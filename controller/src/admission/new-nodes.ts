// Knows which nodes have just joined the cluster and still wait for their first agent. Every replica of the controller
// keeps this cache, so that the binding of a pod to any other node costs no request.

import {
  type AgentPlacement,
  findExclusion,
  NEW_NODE_WAIT_MS,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { readListedObject } from '@runtime-enforcer/kube/read-object';
import { NODES, PODS } from '@runtime-enforcer/kube/resource-path';
import type { View, Watches } from '../watches.ts';

/**
 * A node that is older than this is not new. After a restart of the controller, only this limit tells a node that has
 * become ready for the first time from one that has rebooted.
 */
const NEW_NODE_MS = 1_800_000;

/** What the cache keeps of a node. The times are in milliseconds since 1970. */
interface KnownNode {
  readonly uid: string | undefined;
  readonly createdAtMs: number;
  /** Undefined as long as the node has not been seen ready. */
  readonly firstReadyAtMs: number | undefined;
  readonly needsAgent: boolean;
}

interface ReadyAgent {
  readonly nodeName: string;
  /** When the pod was created or became ready, whichever is later, in milliseconds since 1970. */
  readonly sinceMs: number;
}

interface NewNodesOptions {
  readonly client: ApiClient;
  readonly watches: Watches;
  /** The namespace and the label selector of the agents' pods. */
  readonly namespace: string;
  readonly agentSelector: string;
  /** The node selector and affinity of the agents' DaemonSet. If undefined, an agent is expected on every node. */
  readonly placement: AgentPlacement | undefined;
}

export class NewNodes {
  readonly #options: NewNodesOptions;
  readonly #nodes: View<KnownNode>;
  readonly #readyAgents: View<ReadyAgent, 'node'>;
  /** The UIDs of the nodes that have had a ready agent. On such a node, the gate makes containers wait instead. */
  readonly #servedNodes = new Set<string | undefined>();

  constructor(options: NewNodesOptions) {
    this.#options = options;
    const { watches, namespace, agentSelector } = options;
    this.#nodes = watches.view({ resource: NODES, transform: (node) => this.#toKnownNode(node) });
    this.#readyAgents = watches.view<ReadyAgent, 'node'>({
      resource: PODS,
      namespace,
      labelSelector: agentSelector,
      transform: toReadyAgent,
      indexes: { node: ({ nodeName }) => [nodeName] },
    });
    this.#nodes.onChange(({ type, key, value }) => {
      if (type === 'deleted') this.#servedNodes.delete(value.uid);
      else this.#noteAgentOf(key);
    });
    this.#readyAgents.onChange(({ value }) => this.#noteAgentOf(value.nodeName));
  }

  /**
   * Returns whether protected pods must still stay off a node, because the node is new and has had no ready agent. That
   * is assumed for every new node until the agents' pods have been listed.
   * @throws ApiError or ConnectionError if the node is not cached and cannot be read
   */
  async awaitsAgent(nodeName: string, signal: AbortSignal): Promise<boolean> {
    const node = this.#nodes.get(nodeName) ?? (await this.#read(nodeName, signal));
    if (node?.needsAgent !== true || this.#servedNodes.has(node.uid)) return false;
    if (this.#hasReadyAgent(nodeName, node)) return false;
    const nowMs = Date.now();
    const readyMs = nowMs - (node.firstReadyAtMs ?? nowMs);
    return nowMs - node.createdAtMs < NEW_NODE_MS && readyMs < NEW_NODE_WAIT_MS;
  }

  /** The agent's pod of a deleted node with the same name can remain for a while, and still say that it is ready. */
  #hasReadyAgent(nodeName: string, { createdAtMs }: KnownNode): boolean {
    return this.#readyAgents.byIndex('node', nodeName).some(({ sinceMs }) => sinceMs >= createdAtMs);
  }

  #noteAgentOf(nodeName: string): void {
    const node = this.#nodes.get(nodeName);
    if (node !== undefined && this.#hasReadyAgent(nodeName, node)) this.#servedNodes.add(node.uid);
  }

  /** The scheduler can know a node before the watch has delivered that node. */
  async #read(name: string, signal: AbortSignal): Promise<KnownNode | undefined> {
    const node = await readListedObject(this.#options.client, { resource: NODES, name }, { signal });
    return node && this.#toKnownNode(node);
  }

  #toKnownNode(node: KubeObject): KnownNode {
    const { placement } = this.#options;
    const { name, uid, labels = {}, creationTimestamp } = node.metadata;
    const exclusion =
      placement && findExclusion({ name, labels: new Map(Object.entries(labels)) }, placement);
    // Keep the first time, so that a node whose readiness comes and goes does not start the wait again.
    const known = this.#nodes.get(name);
    const earlierMs = known?.uid === uid ? known?.firstReadyAtMs : undefined;
    return {
      uid,
      createdAtMs: Date.parse(String(creationTimestamp)),
      firstReadyAtMs: earlierMs ?? findReadyTime(node),
      needsAgent: exclusion === undefined,
    };
  }
}

/** Returns when a node or a pod became ready, in milliseconds since 1970, or undefined if it is not ready. */
function findReadyTime({ status }: KubeObject): number | undefined {
  const conditions: unknown = isJsonObject(status) ? status['conditions'] : undefined;
  if (!Array.isArray(conditions)) return undefined;
  const ready = conditions.filter(isJsonObject).find((each) => each['type'] === 'Ready');
  if (ready?.['status'] !== 'True') return undefined;
  // The kubelet writes this time. If its clock is ahead, or the time is missing, the wait must not get longer.
  const sinceMs = Date.parse(String(ready['lastTransitionTime']));
  return sinceMs < Date.now() ? sinceMs : Date.now();
}

function toReadyAgent(pod: KubeObject): ReadyAgent | undefined {
  const nodeName = isJsonObject(pod['spec']) ? pod['spec']['nodeName'] : undefined;
  const readyAtMs = findReadyTime(pod);
  if (typeof nodeName !== 'string' || readyAtMs === undefined) return undefined;
  // The creation time comes from the API server's clock, and so is reliable even if the node's clock is behind.
  return { nodeName, sinceMs: Math.max(readyAtMs, Date.parse(String(pod.metadata['creationTimestamp']))) };
}
