// Watches the nodes, and remembers those from which no report can be expected. A node is "excluded" if it cannot have
// an agent, for example because it runs Windows or does not match the agents' node selector. A node is "unreachable" if
// its kubelet has stopped reporting.

import {
  type AgentPlacement,
  type ExclusionReason,
  findExclusion,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NODES } from '@runtime-enforcer/kube/resource-path';
import type { View, Watches } from '../../watches.ts';

interface NodeExclusionsOptions {
  readonly watches: Watches;
  /**
   * The node selector and affinity of the agents' DaemonSet. If this is undefined, an agent is expected on every node,
   * and the nodes are not watched.
   */
  readonly placement: AgentPlacement | undefined;
  readonly hasAgentPod: (nodeName: string) => boolean;
  /** Called when a node becomes unable to have an agent, becomes able again, or is unable for another reason. */
  readonly onChange: (nodeName: string) => void;
  /** Called when a node has become unreachable, or reachable again. */
  readonly onReachabilityChange: () => void;
}

export class NodeExclusions {
  readonly #hasAgentPod: NodeExclusionsOptions['hasAgentPod'];
  readonly #store: View<ExclusionReason | 'unreachable'> | undefined;

  constructor({ watches, placement, hasAgentPod, onChange, onReachabilityChange }: NodeExclusionsOptions) {
    this.#hasAgentPod = hasAgentPod;
    if (placement === undefined) return;
    this.#store = watches.view({
      resource: NODES,
      transform(node) {
        const { name, labels = {} } = node.metadata;
        const exclusion = findExclusion({ name, labels: new Map(Object.entries(labels)) }, placement);
        return exclusion ?? (hasUnknownState(node) ? 'unreachable' : undefined);
      },
    });
    this.#store.onChange((change) => {
      const states = change.type === 'updated' ? [change.previous, change.value] : [change.value];
      if (states[0] === states[1]) return;
      if (states.includes('unreachable')) onReachabilityChange();
      if (states.some((state) => state !== 'unreachable')) onChange(change.key);
    });
  }

  /** Returns whether the first list of nodes has yet to arrive. Until then, every node seems to need an agent. */
  isLoading(): boolean {
    return this.#store?.isSynced() === false;
  }

  /**
   * Returns why a node cannot have an agent. Returns undefined if the node needs an agent, still has an agent's pod, or
   * does not exist.
   */
  reasonOf(nodeName: string): ExclusionReason | undefined {
    const reason = this.#store?.get(nodeName);
    return reason === 'unreachable' || this.#hasAgentPod(nodeName) ? undefined : reason;
  }

  all(): ReadonlyMap<string, ExclusionReason> {
    const reasons = new Map<string, ExclusionReason>();
    for (const [nodeName] of this.#store?.entries() ?? []) {
      const reason = this.reasonOf(nodeName);
      if (reason !== undefined) reasons.set(nodeName, reason);
    }
    return reasons;
  }

  /** Returns whether the node needs an agent, but its kubelet has stopped reporting to the API server. */
  isUnreachable(nodeName: string): boolean {
    return this.#store?.get(nodeName) === 'unreachable';
  }
}

function hasUnknownState({ status }: KubeObject): boolean {
  const conditions = isJsonObject(status) ? status['conditions'] : undefined;
  if (!Array.isArray(conditions)) return false;
  return conditions.some(
    (each) => isJsonObject(each) && each['type'] === 'Ready' && each['status'] === 'Unknown',
  );
}
