// Works out the state of one policy on each node: `Ready`, `Transitioning`, `Failed` or `Missing`. It compares what the
// node's agent has reported with the current version of the policy.
//
// The "roles" of a policy are the ways in which it applies to pods that do not name it, such as being the namespace's
// default. A node must confirm those as well as the rules.

import type { ExclusionReason } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { hasProtectMode } from '@runtime-enforcer/api/policy/binding';
import { digestWithRoles, type ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import type { StatusInput } from '../merging/merge-status.ts';
import {
  type NodeAndState,
  type StateOnNode,
  decideState,
  type PolicyFacts,
  UNREACHABLE,
  withUnreachableCause,
} from '@runtime-enforcer/api/status/nodes/node-status';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { NodeState } from '@runtime-enforcer/rpc/reported';
import type { AgentFleet } from './agent-fleet.ts';
import type { AgentStream } from './agent-stream.ts';
import { type KnownPolicy, statusOf } from '../known-policy.ts';
import type { IndexedPod } from '../pods/pod-index.ts';
import type { StatusContext } from '../writing/status-writer.ts';

type WantedPolicy = Parameters<typeof decideState>[0];

/** A policy whose state on the nodes is to be worked out. */
export interface PolicyToCheck {
  readonly key: string;
  readonly known: KnownPolicy;
  readonly roles: readonly ImplicitRole[];
  /** Whether the policy was created so recently that nodes may not have received it yet. */
  readonly isNew: boolean;
}

interface PolicyUse {
  readonly before: WorkloadPolicyStatus;
  readonly pods: readonly IndexedPod[];
  readonly podNodes: ReadonlySet<string>;
}

/**
 * Returns the state of a policy on the nodes that have an agent or run pods of the policy. A `Ready` node whose agent
 * reports no problem is only counted, in `readyNodes`. A node that cannot have an agent is in `excluded`, and a `Ready`
 * node with degraded checks is also in `weaknesses`. Nodes that are joining or leaving the cluster can be left out.
 */
export function stateOnNodes(
  context: StatusContext,
  policy: PolicyToCheck,
  { pods, podNodes, before }: PolicyUse,
): Pick<StatusInput, 'verdicts' | 'readyNodes' | 'weaknesses' | 'excluded'> {
  const { reading } = policy.known;
  const { fleet } = context;
  const verdicts: NodeAndState[] = [];
  const weaknesses = new Map<string, string>();
  const { byName, healthy, others } = fleet.nodes();
  if (!reading.ok) {
    const nodeNames = new Set([...byName.keys(), ...podNodes]);
    const verdict = { code: 'Failed', message: reading.problem } as const;
    return { verdicts: Array.from(nodeNames, (nodeName) => ({ nodeName, ...verdict })), weaknesses };
  }
  const judge = new NodeChecker(context, policy, reading.spec, () => before);
  const stateOn = context.policyReports.of(policy.key);

  let readyNodes = 0;
  // Nearly all nodes report the same state for a policy, and share one object for it. Once that object has been found
  // `Ready` on one node, the other nodes that share it are only counted, and not checked again.
  let readyState: PolicyFacts | undefined;
  for (const { nodeName, agent } of healthy) {
    const state = stateOn(agent.policies);
    if (state === undefined || state !== readyState) {
      const verdict = judge.verdictOn(nodeName, agent);
      if (verdict.code !== 'Ready') {
        verdicts.push({ nodeName, ...verdict });
        continue;
      }
      readyState = state ?? readyState;
    }
    readyNodes++;
  }

  const verdictOn = (nodeName: string, agent: AgentStream | undefined): NodeAndState => {
    if (agent?.isReporting() === true || !context.exclusions.isUnreachable(nodeName))
      return { nodeName, ...judge.verdictOn(nodeName, agent) };
    const isLost = pods.every((pod) => pod.nodeName !== nodeName || pod.isDeleting);
    return { nodeName, ...(isLost ? UNREACHABLE : withUnreachableCause(judge.verdictOn(nodeName, agent))) };
  };
  const passing: NodeAndState[] = [];
  for (const { nodeName, agent } of others) {
    const verdict = verdictOn(nodeName, agent);
    const isUnconcerned =
      verdict.code === 'Transitioning' && agent?.isReady() !== true && !podNodes.has(nodeName);
    if (isUnconcerned && fleet.isPassing(nodeName)) passing.push(verdict);
    else verdicts.push(verdict);
    const degraded = agent?.node?.degraded ?? '';
    if (degraded !== '' && verdict.code === 'Ready') weaknesses.set(nodeName, degraded);
  }
  const excluded = new Map<string, ExclusionReason>();
  for (const nodeName of podNodes) {
    if (byName.has(nodeName)) continue;
    const reason = context.exclusions.reasonOf(nodeName);
    if (reason === undefined) verdicts.push(verdictOn(nodeName, undefined));
    else excluded.set(nodeName, reason);
  }
  // `passing` has the nodes that are joining or leaving the cluster and run no pod of the policy. They are left out of
  // the status, because the policy's phase would otherwise change each time that an autoscaler adds or removes a node.
  // They are used only if there is no other node.
  return {
    verdicts: verdicts.length + readyNodes > 0 ? verdicts : passing,
    readyNodes,
    weaknesses,
    excluded,
  };
}

/** Returns the state of a policy on one node. */
export function stateOnNode(context: StatusContext, policy: PolicyToCheck, nodeName: string): StateOnNode {
  const { reading, object } = policy.known;
  if (!reading.ok) return { code: 'Failed', message: reading.problem };
  const judge = new NodeChecker(context, policy, reading.spec, () => statusOf(object));
  return judge.verdictOn(nodeName, context.fleet.nodes().byName.get(nodeName));
}

/**
 * Returns whether some ready agent has yet to load the current version of the policy. Nodes without a ready agent are
 * ignored, because they may take minutes.
 */
export function isBeingLoaded(context: StatusContext, policy: PolicyToCheck): boolean {
  const { reading, object } = policy.known;
  if (!reading.ok) return false;
  const judge = new NodeChecker(context, policy, reading.spec, () => statusOf(object));
  for (const [nodeName, agent] of context.fleet.nodes().byName) {
    if (agent?.isReady() === true && judge.verdictOn(nodeName, agent).code === 'Transitioning') return true;
  }
  return false;
}

/** Works out the state of one policy on node after node, and computes only once what is the same for all nodes. */
class NodeChecker {
  readonly #fleet: AgentFleet;
  readonly #stateOn: ReturnType<StatusContext['policyReports']['of']>;
  readonly #storedStatus: () => WorkloadPolicyStatus;
  /** The mode and the hash that an agent must report for the policy to be `Ready` on its node. */
  readonly #wanted: WantedPolicy;
  /** Whether the policy, the rules of one of its containers, or one of its exceptions sets protect mode. */
  readonly #denies: boolean;

  constructor(
    context: StatusContext,
    policy: PolicyToCheck,
    spec: WorkloadPolicySpec,
    storedStatus: () => WorkloadPolicyStatus,
  ) {
    const { key, known, roles, isNew } = policy;
    this.#fleet = context.fleet;
    this.#stateOn = context.policyReports.of(key);
    this.#storedStatus = storedStatus;
    this.#denies = hasProtectMode(spec);
    this.#wanted = {
      mode: spec.mode,
      denies: this.#denies,
      isNew,
      digest: digestWithRoles(known.digest, roles),
      previousDigest: known.previous && digestWithRoles(known.previous.digest, roles),
    };
  }

  verdictOn(nodeName: string, agent: AgentStream | undefined): StateOnNode {
    const node = agent?.isReporting() === true ? agent.node : undefined;
    if (agent === undefined || node === undefined) return this.#unconfirmed(nodeName);
    // A node whose agent is not ready is normally reported as not confirmed. But the agent may have reported that the
    // node does not enforce the policy, for example because the eBPF program is not attached. The status must show that
    // instead.
    if (!agent.isReady() && !this.#isNotEnforcing(node)) return this.#unconfirmed(nodeName);

    const policy = this.#stateOn(agent.policies);
    const facts =
      policy === undefined
        ? ({ kind: 'reported', node } as const)
        : ({ kind: 'reported', node, policy } as const);
    return decideState(this.#wanted, facts);
  }

  #isNotEnforcing({ attached, override }: NodeState): boolean {
    return !attached || override === 'off' || (override === 'monitor' && this.#denies);
  }

  #unconfirmed(nodeName: string): StateOnNode {
    const { nodesWithIssues, nodesTransitioning } = this.#storedStatus();
    const stored =
      nodesWithIssues.get(nodeName) ?? nodesTransitioning.find((each) => each.nodeName === nodeName);
    // A node that the status already lists as `Missing` stays `Missing` until its agent is ready. A new leader would
    // otherwise list the node as `Transitioning` again, for another `AGENT_GRACE_MS`.
    const isOverdue = this.#fleet.isOverdue(nodeName) || stored?.code === 'Missing';
    const why = this.#fleet.notReadyReason(nodeName, stored?.message);
    return decideState(this.#wanted, { kind: 'unconfirmed', why, isOverdue });
  }
}
