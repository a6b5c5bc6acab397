// Watches the agents' pods, and keeps an AgentStream open to each of them. It knows which agent reports for each node,
// and for how long a node has been without a ready agent.

import { isDeepStrictEqual } from 'node:util';
import { matchesLabels } from '@runtime-enforcer/kube/label-selector';
import { parseLabelSelector } from '@runtime-enforcer/kube/label-selector-text';
import { createWorkQueue } from '@runtime-enforcer/kube/work-queue';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { AgentStream, type AgentStreamOptions, type EntryIntake } from './agent-stream.ts';
import { type AgentPod, SCHEDULED_PODS, toAgentPod } from '../pods/pod-index.ts';
import type { PolicyReports } from './policy-reports.ts';
import type { Task, Watches } from '../../watches.ts';

/**
 * The number of new agents that are connected at the same time. More would delay each other's handshakes and reports.
 */
const MAX_CONNECTING = 64;
/**
 * The longest time for which a new agent that has not reported yet counts against `MAX_CONNECTING`. After that time,
 * the controller keeps trying to read the agent, but also connects the next waiting agent.
 */
const FIRST_REPORT_MS = 2_000;
/**
 * The number of agents that the controller calls at the same time to confirm that their reports are stored. Each call
 * can open a connection and makes the agent send another report, so thousands of calls at once would block the event
 * loop.
 */
const MAX_ACKNOWLEDGING = 64;
/**
 * How long a node may be without a ready agent before the status of a policy lists the node as `Missing`. A short time
 * without an agent is normal while a node joins or leaves the cluster, and while its agent restarts.
 */
export const AGENT_GRACE_MS = 300_000;

/** The agents are connected only after `start`. */
export interface AgentFleet extends Task {
  nodes(): FleetNodes;
  /** Returns a message that says why a node has no ready agent. `stored` is the node's current message in a status. */
  notReadyReason(nodeName: string, stored?: string): string;
  /**
   * Returns whether a node without a ready agent should be reported as `Missing`. That is the case after
   * `AGENT_GRACE_MS`, or at once for a problem that a restart cannot explain, such as a rejected certificate. The first
   * call for a node starts that wait, and `onChange` is called when the wait ends.
   */
  isOverdue(nodeName: string): boolean;
  /**
   * Removes the nodes that have no unfinished pods from the record of nodes without a ready agent. Such nodes have
   * probably left the cluster.
   * @param selectWithPods is given names of nodes, and returns the ones that still have pods
   */
  forgetDeparted(selectWithPods: (nodeNames: ReadonlySet<string>) => readonly string[]): void;
  /** Returns whether the node's agent pod is new or is being deleted, as on a node that joins or leaves the cluster. */
  isPassing(nodeName: string): boolean;
  /**
   * Returns whether some agent has yet to be connected, or to send its first report. An agent no longer counts once its
   * connection has failed, or `FIRST_REPORT_MS` has passed since the controller began to connect it.
   */
  isConnecting(): boolean;
  /**
   * Returns whether the controller has stopped accepting violations and learned programs from some agent, because too
   * many earlier ones are still waiting to be written to a status.
   */
  hasHeldBack(): boolean;
  /**
   * Tells each agent which of its violations and learned programs are now stored in a status, and allows it to send
   * further ones if the controller has room. The calls run in the background, and skip agents that are out of contact.
   */
  acknowledge(): void;
  counts(): Readonly<Record<'reporting' | 'silent', number>>;
}

/** The nodes that have an agent pod, and the agent that reports for each of them. */
export interface FleetNodes {
  readonly byName: ReadonlyMap<string, AgentStream | undefined>;
  readonly pods: ReadonlyMap<string, AgentPod>;
  /**
   * The nodes whose agent is ready and reports no problem with the node itself. A single policy can still have failed
   * to load on such a node.
   */
  readonly healthy: readonly { readonly nodeName: string; readonly agent: AgentStream }[];
  readonly others: readonly { readonly nodeName: string; readonly agent: AgentStream | undefined }[];
}

export interface AgentFleetOptions {
  readonly watches: Watches;
  readonly namespace: string;
  readonly selector: string;
  /** Creates the gRPC client for an agent. Without this function, the controller reads no agent. */
  readonly connect?: ((pod: AgentPod, address: string) => AgentClient) | undefined;
  readonly intake: EntryIntake;
  readonly reports: PolicyReports;
  readonly onChange: AgentStreamOptions['onChange'];
  readonly log: Logger;
}

export function createAgentFleet(options: AgentFleetOptions): AgentFleet {
  const { watches, namespace, connect, intake, reports, onChange, log } = options;
  const selector = parseLabelSelector(options.selector);
  const pods = watches.view({
    ...SCHEDULED_PODS,
    transform(pod) {
      const { metadata } = pod;
      const isAgent = metadata.namespace === namespace && matchesLabels(selector, metadata.labels);
      return isAgent ? toAgentPod(pod) : undefined;
    },
  });
  let isStarted = false;
  /** The stream of each agent, by the UID of the agent's pod. */
  const streams = new Map<string, AgentStream>();
  const ending = new Set<Promise<void>>();
  /** The streams that are not started yet, because too many other agents are being connected. */
  const queued = new Set<AgentStream>();
  /** The started streams that have no first report yet, each with the timer that ends the wait for it. */
  const connecting = new Map<AgentStream, NodeJS.Timeout>();
  let cachedNodes: FleetNodes | undefined;
  /** For each node without a ready agent, the `performance.now()` time at which its grace period began. */
  const unreadySinceMs = new Map<string, number>();
  const graceTimers = new Set<NodeJS.Timeout>();

  const acknowledgements = createWorkQueue({
    concurrency: MAX_ACKNOWLEDGING,
    async process(uid) {
      await streams.get(uid)?.acknowledge();
      return undefined;
    },
    onFailure: (_uid, err) => log.error({ err }, 'acknowledging entries failed; will retry'),
  });

  pods.onChange(({ type, value, ...change }) => {
    // Most updates of an agent's pod, such as those of its conditions, change none of the cached fields.
    if ('previous' in change && isDeepStrictEqual(change.previous, value)) return;
    const isReplaced = 'previous' in change && change.previous.address !== value.address;
    if (type === 'deleted' || isReplaced) end(value.uid);
    if (type !== 'deleted') begin(value);
    // A node is reported as `Missing` after it has had no ready agent for `AGENT_GRACE_MS`. That time starts again
    // when an agent's pod is added or deleted. Otherwise a new node that reuses the name of an old node would inherit
    // the old node's time.
    if (type !== 'updated') unreadySinceMs.delete(value.nodeName);
    changed('all');
  });

  function startNext(): void {
    for (const stream of queued) {
      if (connecting.size >= MAX_CONNECTING) return;
      queued.delete(stream);
      connecting.set(
        stream,
        setTimeout(() => endConnecting(stream), FIRST_REPORT_MS),
      );
      stream.start();
    }
  }

  function endConnecting(stream: AgentStream): void {
    clearTimeout(connecting.get(stream));
    if (connecting.delete(stream)) startNext();
  }

  function changed(what: 'policies' | 'all'): void {
    if (what === 'all') cachedNodes = undefined;
    onChange(what);
  }

  function begin(pod: AgentPod): void {
    const { address, uid } = pod;
    if (!isStarted || address === undefined || connect === undefined || streams.has(uid)) return;
    const stream: AgentStream = new AgentStream({
      pod,
      client: connect(pod, address),
      intake,
      agents: () => streams.size,
      onCreditDue: () => acknowledgements.add(uid),
      onChange(what) {
        if (stream.isReporting() || stream.hasFailed()) endConnecting(stream);
        if (stream.isReady()) unreadySinceMs.delete(pod.nodeName);
        changed(what);
      },
      reports,
      log,
    });
    streams.set(uid, stream);
    queued.add(stream);
    startNext();
  }

  function end(uid: string): void {
    const stream = streams.get(uid);
    if (stream === undefined) return;
    streams.delete(uid);
    queued.delete(stream);
    endConnecting(stream);
    const ended = stream.stop().finally(() => ending.delete(ended));
    ending.add(ended);
  }

  /**
   * Chooses, for each node, the agent whose reports are used. During an upgrade a node can have two agents. An agent
   * that reports is preferred, then an agent that is not being deleted, and then the newer agent.
   */
  function findNodes(): FleetNodes {
    const found = new Map<string, Candidate>();
    for (const pod of pods.values()) {
      const candidate = { pod, stream: streams.get(pod.uid) };
      const other = found.get(pod.nodeName);
      if (other === undefined || isPreferred(candidate, other)) found.set(pod.nodeName, candidate);
    }
    const byName = new Map(Array.from(found, ([nodeName, { stream }]) => [nodeName, stream]));
    const healthy: { nodeName: string; agent: AgentStream }[] = [];
    const others: { nodeName: string; agent: AgentStream | undefined }[] = [];
    // A status sorts its nodes by name. Sorting them once here makes those sorts faster.
    for (const nodeName of [...byName.keys()].sort()) {
      const agent = byName.get(nodeName);
      if (agent?.isHealthy() === true) healthy.push({ nodeName, agent });
      else others.push({ nodeName, agent });
    }
    const chosen = new Map(Array.from(found, ([nodeName, { pod }]) => [nodeName, pod]));
    return { byName, pods: chosen, healthy, others };
  }

  const nodes = (): FleetNodes => (cachedNodes ??= findNodes());

  function isOverdue(nodeName: string): boolean {
    if (connect === undefined || nodes().byName.get(nodeName)?.isBroken() === true) return true;
    const sinceMs = unreadySinceMs.get(nodeName);
    if (sinceMs !== undefined) return performance.now() - sinceMs >= AGENT_GRACE_MS;
    const nowMs = performance.now();
    unreadySinceMs.set(nodeName, nowMs);
    // Node.js timers can fire a millisecond early. The extra 10 ms ensure that the grace period is over by then.
    const timer = setTimeout(() => {
      graceTimers.delete(timer);
      if (unreadySinceMs.get(nodeName) === nowMs) onChange('all');
    }, AGENT_GRACE_MS + 10).unref();
    graceTimers.add(timer);
    return false;
  }

  function notReadyReason(nodeName: string, stored?: string): string {
    const pod = nodes().pods.get(nodeName);
    if (pod === undefined) return 'the node runs pods of the policy, but has no agent';
    if (connect === undefined)
      return 'the controller cannot connect to the agent, because it was started without certificates for agents';
    return nodes().byName.get(nodeName)?.notReadyReason(stored) ?? `the agent ${pod.name} has not started`;
  }

  return {
    start() {
      isStarted = true;
      for (const pod of pods.values()) begin(pod);
      changed('all');
      acknowledgements.start();
    },
    async stop() {
      for (const timer of graceTimers) clearTimeout(timer);
      for (const uid of Array.from(streams.keys())) end(uid);
      await Promise.all([...ending, acknowledgements.stop()]);
    },
    nodes,
    notReadyReason,
    isOverdue,
    forgetDeparted(selectWithPods) {
      const withoutAgent = new Set(unreadySinceMs.keys().filter((nodeName) => !nodes().pods.has(nodeName)));
      if (withoutAgent.size === 0) return;
      for (const nodeName of withoutAgent.difference(new Set(selectWithPods(withoutAgent))))
        unreadySinceMs.delete(nodeName);
    },
    isPassing(nodeName) {
      const pod = nodes().pods.get(nodeName);
      return pod !== undefined && (pod.isDeleting || Date.now() - pod.createdAt < AGENT_GRACE_MS);
    },
    isConnecting: () => queued.size > 0 || connecting.size > 0,
    hasHeldBack: () => streams.values().some((stream) => stream.isHeldBack()),
    acknowledge() {
      for (const uid of streams.keys()) acknowledgements.add(uid);
    },
    counts() {
      const counts = { reporting: 0, silent: 0 };
      for (const pod of pods.values()) {
        counts[streams.get(pod.uid)?.isReporting() === true ? 'reporting' : 'silent']++;
      }
      return counts;
    },
  };
}

interface Candidate {
  /**
   * The agent's pod as the watch last delivered it. `stream.pod` can be outdated, because it is never updated after the
   * stream was created.
   */
  readonly pod: AgentPod;
  readonly stream: AgentStream | undefined;
}

function isPreferred(one: Candidate, other: Candidate): boolean {
  if (one.stream === undefined || other.stream === undefined) return one.stream !== undefined;
  const isReporting = one.stream.isReporting();
  if (isReporting !== other.stream.isReporting()) return isReporting;
  if (one.pod.isDeleting !== other.pod.isDeleting) return other.pod.isDeleting;
  return one.pod.createdAt > other.pod.createdAt;
}
