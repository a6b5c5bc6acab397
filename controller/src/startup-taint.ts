// Removes the startup taint, which keeps workloads off a new node, once the node's agent enforces the policies. It also
// removes the taint from nodes that cannot have an agent. It never adds the taint, and retries with a backoff if
// something else adds it again.

import {
  type ExclusionReason,
  isPlatformExclusion,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/api/base/back-off';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { NODES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { AGENT_GRACE_MS } from './status/agents/agent-fleet.ts';
import type { AgentStream } from './status/agents/agent-stream.ts';
import type { StatusLoop } from './status/status-loop.ts';
import type { Watches } from './watches.ts';

/** How often a tainted node is checked. The check reads the agent's last report from memory, and sends no request. */
const POLL_MS = 500;
const CONCURRENCY = 8;
/** The backoff before the taint is removed again from a node to which something has added it back. */
const RETURN_BACK_OFF: BackOffSettings = { baseMs: 1_000, maxMs: 300_000, jitter: 0 };
/** If the taint comes back later than this after its removal, the backoff starts again from its shortest delay. */
const FORGET_MS = 900_000;
/**
 * The number of nodes for which the last removal of the taint is remembered. It is the size of the largest cluster that
 * Kubernetes supports.
 */
const MAX_REMOVALS = 5_000;
const RETURN_WARNING =
  "the startup taint was added again after its removal; will retry with backoff. Set it with the kubelet's registerWithTaints, not in a Machine or node pool whose controller restores taints";

/** What is remembered about the last time that the taint was removed from a node. */
interface Removal {
  /** The node's UID, which distinguishes it from a later node with the same name. */
  readonly uid: string | undefined;
  /** The resource version that the node had just before the taint was removed. */
  readonly resourceVersion: string | undefined;
  /** The `performance.now()` time of the removal. */
  readonly atMs: number;
  /** How often the taint has come back since the backoff started. */
  returns: number;
  /** The earliest `performance.now()` time for the next removal. It is set when the taint comes back. */
  nextMs?: number;
}

interface TaintedNode {
  readonly uid: string | undefined;
  readonly resourceVersion: string | undefined;
  readonly otherTaints: readonly unknown[];
  /** The node's creation time, in milliseconds since 1970. */
  readonly createdAt: number;
}

export interface StartupTaintRemover {
  /** Returns the names of the nodes that still have the taint. */
  taintedNodes(): readonly string[];
}

export interface StartupTaintOptions {
  readonly client: ApiClient;
  readonly watches: Watches;
  readonly key: string;
  readonly nodes: Pick<StatusLoop, 'agentOn' | 'exclusionOf'>;
  readonly log: Logger;
}

export function createStartupTaintRemover(options: StartupTaintOptions): StartupTaintRemover {
  const { client, watches, key, nodes, log } = options;

  function toTaintedNode({ metadata, spec }: KubeObject): TaintedNode | undefined {
    const taints: readonly unknown[] =
      isJsonObject(spec) && Array.isArray(spec['taints']) ? spec['taints'] : [];
    const otherTaints = taints.filter((taint) => !isJsonObject(taint) || taint['key'] !== key);
    const { uid, resourceVersion } = metadata;
    if (otherTaints.length === taints.length) return undefined;
    return {
      uid,
      resourceVersion,
      otherTaints,
      createdAt: Date.parse(String(metadata['creationTimestamp'])),
    };
  }

  const removals = new Map<string, Removal>();

  /** Returns the last removal of the taint from this node, if it was recent enough to count for the backoff. */
  function previousRemoval(name: string, node: TaintedNode): Removal | undefined {
    const removal = removals.get(name);
    if (removal === undefined || removal.uid !== node.uid) return undefined;
    return performance.now() - removal.atMs < FORGET_MS ? removal : undefined;
  }

  /**
   * Returns the milliseconds until a taint that has come back may be removed again. Logs one warning for each comeback.
   */
  function remainingBackOffMs(name: string, removal: Removal): number {
    if (removal.nextMs === undefined) {
      removal.returns++;
      const waitMs = backOffMs(RETURN_BACK_OFF, removal.returns, 0);
      removal.nextMs = performance.now() + waitMs;
      log.warn({ node: name, taint: key, returns: removal.returns, waitMs }, RETURN_WARNING);
    }
    return removal.nextMs - performance.now();
  }

  const store = watches.view({ resource: NODES, transform: toTaintedNode });
  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    maxFailures: Number.POSITIVE_INFINITY,
    async process(name, signal) {
      const node = store.get(name);
      if (node === undefined) return undefined;
      const previous = previousRemoval(name, node);
      if (previous !== undefined) {
        // The taint has not really come back. The cache still shows the node as it was before the removal.
        if (previous.resourceVersion === node.resourceVersion) return undefined;
        const waitMs = remainingBackOffMs(name, previous);
        if (waitMs > 0) return waitMs;
      }
      if (!isEnforcing(nodes.agentOn(name)) && !staysWithoutAgent(node, nodes.exclusionOf(name)))
        return POLL_MS;
      try {
        // The patch replaces the whole list of taints. With the resource version it fails instead of undoing a taint
        // that someone else has added or removed meanwhile.
        await client.request({
          method: 'PATCH',
          path: objectPath({ resource: NODES, name }),
          patchType: 'application/merge-patch+json',
          body: { metadata: { resourceVersion: node.resourceVersion }, spec: { taints: node.otherTaints } },
          signal,
        });
        const { uid, resourceVersion } = node;
        const removal = { uid, resourceVersion, atMs: performance.now(), returns: previous?.returns ?? 0 };
        deleteExpired(removals, ({ atMs }) => removal.atMs - atMs >= FORGET_MS);
        setNewest(removals, name, removal, MAX_REMOVALS);
        log.info({ node: name, taint: key }, 'removed the startup taint');
      } catch (error) {
        // If the node was changed or deleted meanwhile, the watch delivers that and triggers another attempt.
        ignoreOutdated(error);
      }
      return undefined;
    },
    onFailure: (node, err) => log.warn({ err, node }, 'removing the startup taint failed; will retry'),
  });
  store.onChange((change) => queue.add(change.key));
  watches.run(queue);
  return { taintedNodes: () => Array.from(store.entries(), ([name]) => name) };
}

/**
 * Returns whether a node is not expected to get an agent, so that its taint can be removed. A node that only lacks a
 * label of the agents' selector gets a grace period, because labels can be added after a node has joined.
 */
function staysWithoutAgent(node: TaintedNode, exclusion: ExclusionReason | undefined): boolean {
  if (exclusion === undefined) return false;
  return isPlatformExclusion(exclusion) || Date.now() - node.createdAt >= AGENT_GRACE_MS;
}

/**
 * Returns whether a node's agent is ready and has its eBPF program attached. The result is true even if the agent
 * reports that some checks are degraded, because waiting would not repair them. It is false if the connection to the
 * agent has just been lost.
 */
function isEnforcing(agent: AgentStream | undefined): boolean {
  return agent?.isReady() === true && !agent.hasFailed() && agent.node?.attached === true;
}
