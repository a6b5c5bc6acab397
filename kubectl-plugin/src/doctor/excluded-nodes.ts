import {
  type AgentPlacement,
  describeExclusion,
  type ExclusionReason,
  findExclusion,
  parseAgentPlacement,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { prose } from '../base/prose.ts';
import { plugin } from '../base/command.ts';
import { groupsOf } from '../base/groups.ts';
import { labelsOf } from '../base/kube-types.ts';
import { nodeOf } from '../cluster/components.ts';
import { counted, shortList } from '../output/named.ts';
import { aboutNode, type ClusterFacts, controllerFlag, type Finding, itemsOf } from './facts.ts';

/** Moves the nodes that cannot have an agent out of `nodes`, so that no check expects an agent there. */
export function separateExcludedNodes(facts: ClusterFacts): ClusterFacts {
  const placement = readPlacement(facts);
  if (placement === undefined || !facts.nodes.ok) return facts;
  const withAgent = new Set(itemsOf(facts.agents).map(nodeOf));
  const excludedNodes = new Map<string, ExclusionReason>();
  for (const node of facts.nodes.value) {
    const { name } = node.metadata;
    const reason = findExclusion({ name, labels: labelsOf(node) }, placement);
    if (reason !== undefined && !withAgent.has(name)) excludedNodes.set(name, reason);
  }
  const others = facts.nodes.value.filter(({ metadata }) => !excludedNodes.has(metadata.name));
  return { ...facts, nodes: { ok: true, value: others }, allNodes: facts.nodes.value, excludedNodes };
}

/**
 * Returns the node selector and the affinity that the chart's values give the agent. They are read from the
 * controller's arguments, so the result is undefined if no controller's pod shows them.
 */
export function readPlacement(facts: ClusterFacts): AgentPlacement | undefined {
  // The controller's argument `--agent-placement` says which nodes need no agent. Trust that argument only if the
  // webhook configurations could be read, because they identify the real controller. Otherwise a tenant's pod could
  // pose as the controller, and hide nodes from `doctor`.
  if (itemsOf(facts.webhooks).length === 0) return undefined;
  const flag = controllerFlag(facts, 'agent-placement');
  try {
    return flag === undefined ? undefined : parseAgentPlacement(flag);
  } catch {
    // Ignore an invalid `--agent-placement`. The controller cannot start with such a value, so another check already
    // reports that the controller is not ready.
    return undefined;
  }
}

/** Reports the nodes on which no agent is expected, with one note for each reason. */
export function checkExcludedNodes({ excludedNodes = new Map(), pods }: ClusterFacts): readonly Finding[] {
  return groupsOf([...excludedNodes], ([, reason]) => reason).map((group): Finding => {
    const names = new Set(group.map(([name]) => name));
    const [[firstName, reason]] = group;
    const subject =
      names.size === 1
        ? aboutNode(firstName)
        : prose`${names.size} nodes (${shortList([...names], plugin`status --pods -A`)})`;
    const base = { check: 'excluded-nodes', severity: 'note', subject } as const;
    const affected = itemsOf(pods).filter(
      ({ nodeName, enforcement }) => names.has(nodeName) && enforcement.state !== 'finished',
    );
    const exclusion = `No agent is expected here, because ${describeExclusion(reason)}.`;
    if (affected.length === 0) return { ...base, message: exclusion };
    return {
      ...base,
      message: `${exclusion} Policies are therefore not enforceable for ${counted(affected.length, 'pod')}. To list the workloads:`,
      repair: plugin`workloads -A --state not-enforceable -o wide`,
    };
  });
}
