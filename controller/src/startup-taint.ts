// Removes the startup taint from each node whose agent enforces, or that cannot have an agent. Never adds the taint,
// and backs off if something else does.

import {
  type ExclusionReason,
  isPlatformExclusion,
} from '@runtime-enforcer/api/status/nodes/agent-placement';
import { deleteExpired, setNewest } from '@runtime-enforcer/api/base/bounded-map';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreOutdated } from '@runtime-enforcer/kube/api-error';
import { backOffMs, type BackOffSettings } from '@runtime-enforcer/kube/back-off';
import { isJsonObject, type KubeObject } from '@runtime-enforcer/kube/kube-object';
import { createObjectStore } from '@runtime-enforcer/kube/object-store';
import { createReflector } from '@runtime-enforcer/kube/reflector';
import { NODES, objectPath } from '@runtime-enforcer/kube/resource-path';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { LeaderTask } from './leadership/leadership.ts';
import { AGENT_GRACE_MS } from './status/agents/agent-fleet.ts';
import type { AgentStream } from './status/agents/agent-stream.ts';
import type { StatusLoop } from './status/status-loop.ts';

/** Interval at which the last report of a tainted node's agent is read. That needs no request. */
const POLL_MS = 500;
const CONCURRENCY = 8;
/** The wait before a taint that has returned is removed again. */
const RETURN_BACK_OFF: BackOffSettings = { baseMs: 1_000, maxMs: 300_000, jitter: 0 };
/** A taint that returns after this time starts a new series of waits. */
const FORGET_MS = 900_000;
/** The largest cluster that Kubernetes supports. */
const MAX_REMOVALS = 5_000;
const RETURN_WARNING =
  "the startup taint was added again after its removal; will retry with backoff. Set it with the kubelet's registerWithTaints, not in a Machine or node pool whose controller restores taints";

/** The last removal of the taint from a node. */
interface Removal {
  /** Another node can get the same name. */
  readonly uid: string | undefined;
  /** The version of the node that had the taint. */
  readonly resourceVersion: string | undefined;
  /** Monotonic, as is `nextMs`. */
  readonly atMs: number;
  /** How often the taint has returned in this series. */
  returns: number;
  /** The earliest time of the next removal. It is set when the taint returns. */
  nextMs?: number;
}

interface TaintedNode {
  readonly uid: string | undefined;
  readonly resourceVersion: string | undefined;
  readonly otherTaints: readonly unknown[];
  /** Milliseconds since 1970. */
  readonly createdAt: number;
}

export interface StartupTaintRemover extends LeaderTask {
  /** The names of the nodes that have the taint. */
  taintedNodes(): readonly string[];
}

export interface StartupTaintOptions {
  readonly client: ApiClient;
  readonly key: string;
  readonly nodes: Pick<StatusLoop, 'agentOn' | 'exclusionOf'>;
  readonly log: Logger;
}

export function createStartupTaintRemover(options: StartupTaintOptions): StartupTaintRemover {
  const { client, key, nodes, log } = options;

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

  /** The removal after which the taint has returned to this node, if any. */
  function previousRemoval(name: string, node: TaintedNode): Removal | undefined {
    const removal = removals.get(name);
    if (removal === undefined || removal.uid !== node.uid) return undefined;
    return performance.now() - removal.atMs < FORGET_MS ? removal : undefined;
  }

  /** Milliseconds until a taint that has returned may be removed. Warns once for each return. */
  function remainingBackOffMs(name: string, removal: Removal): number {
    if (removal.nextMs === undefined) {
      removal.returns++;
      const waitMs = backOffMs(RETURN_BACK_OFF, removal.returns, 0);
      removal.nextMs = performance.now() + waitMs;
      log.warn({ node: name, taint: key, returns: removal.returns, waitMs }, RETURN_WARNING);
    }
    return removal.nextMs - performance.now();
  }

  const store = createObjectStore<TaintedNode>({ transform: toTaintedNode });
  const queue = createWorkQueue({
    concurrency: CONCURRENCY,
    maxFailures: Number.POSITIVE_INFINITY,
    async process(name, signal) {
      const node = store.get(name);
      if (node === undefined) return undefined;
      const previous = previousRemoval(name, node);
      if (previous !== undefined) {
        // The watch has not delivered the removal yet.
        if (previous.resourceVersion === node.resourceVersion) return undefined;
        const waitMs = remainingBackOffMs(name, previous);
        if (waitMs > 0) return waitMs;
      }
      if (!isEnforcing(nodes.agentOn(name)) && !staysWithoutAgent(node, nodes.exclusionOf(name)))
        return POLL_MS;
      try {
        // The patch replaces the list, so the resource version protects taints that others add or remove meanwhile.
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
        // The watch delivers the change.
        ignoreOutdated(error);
      }
      return undefined;
    },
    onFailure: (node, err) => log.warn({ err, node }, 'removing the startup taint failed; will retry'),
  });
  const watch = createReflector({
    client,
    resource: NODES,
    store,
    onChange: (change) => queue.add(change.key),
    onError: (err, waitMs) => log.warn({ err, waitMs }, 'watching nodes failed; will retry'),
  });
  return {
    name: 'startup taint',
    start() {
      queue.start();
      watch.start();
    },
    async stop() {
      await Promise.all([queue.stop(), watch.stop()]);
    },
    taintedNodes: () => Array.from(store.entries(), ([name]) => name),
  };
}

/** The label by which the agent selects a node can arrive after the node has joined. */
function staysWithoutAgent(node: TaintedNode, exclusion: ExclusionReason | undefined): boolean {
  if (exclusion === undefined) return false;
  return isPlatformExclusion(exclusion) || Date.now() - node.createdAt >= AGENT_GRACE_MS;
}

/** A degraded node counts as enforcing, because that state is permanent. An agent whose connection was just lost does not. */
function isEnforcing(agent: AgentStream | undefined): boolean {
  return agent?.isReady() === true && !agent.hasFailed() && agent.node?.attached === true;
}
