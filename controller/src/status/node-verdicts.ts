import type { ExclusionReason } from '@runtime-enforcer/api/status/agent-placement';
import { digestWithRoles, type ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import type { StatusInput } from '@runtime-enforcer/api/status/merge-status';
import {
  type NamedVerdict,
  type NodeVerdict,
  nodeVerdict,
  type PolicyFacts,
} from '@runtime-enforcer/api/status/node-status';
import type { WorkloadPolicySpec } from '@runtime-enforcer/api/resources/workload-policy';
import { reasonOf, type WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { type NodeState, OWNERS_FEATURE, ROLES_FEATURE } from '@runtime-enforcer/rpc/reported';
import { isKnownOnlyByOwners } from '@runtime-enforcer/api/resources/workload';
import type { AgentStream } from './agent-stream.ts';
import { type KnownPolicy, statusOf } from './known-policy.ts';
import type { StatusContext } from './status-writer.ts';

const ROLES_UNCONFIRMED: NodeVerdict = {
  code: 'Transitioning',
  reason: 'AgentTooOld',
  message: 'the agent is too old to confirm a change of binding; upgrade or restart it',
};
const OWNERS_UNKNOWN: NodeVerdict = {
  code: 'Transitioning',
  reason: 'AgentTooOld',
  message: 'the agent cannot apply an exception for this kind of workload; upgrade it',
};

/** A policy whose nodes are judged. */
export interface JudgedPolicy {
  readonly key: string;
  readonly known: KnownPolicy;
  readonly roles: readonly ImplicitRole[];
  /** Nodes may not have received it yet. */
  readonly isNew: boolean;
}

/** The state of a policy on every node with an agent or with pods of the policy. */
export function judgeNodes(
  context: StatusContext,
  policy: JudgedPolicy,
  { podNodes, before }: { readonly before: WorkloadPolicyStatus; readonly podNodes: ReadonlySet<string> },
): Pick<StatusInput, 'verdicts' | 'readyNodes' | 'weaknesses' | 'excluded'> {
  const { reading } = policy.known;
  const fleet = context.fleet();
  const verdicts: NamedVerdict[] = [];
  const weaknesses = new Map<string, string>();
  const { byName, healthy, others } = fleet.nodes();
  if (!reading.ok) {
    const nodeNames = new Set([...byName.keys(), ...podNodes]);
    const verdict = { code: 'Failed', message: reading.problem } as const;
    return { verdicts: Array.from(nodeNames, (nodeName) => ({ nodeName, ...verdict })), weaknesses };
  }
  const judge = createJudge(context, policy, reading.spec, () => before);
  const stateOn = context.policyReports.of(policy.key);

  let readyNodes = 0;
  /** The state with which a current agent was ready. Nearly all nodes share one object. */
  let readyWith: PolicyFacts | undefined;
  for (const { nodeName, agent } of healthy) {
    const state = confirmsRoles(agent.node) ? stateOn(agent.policies) : undefined;
    const verdict = state !== undefined && state === readyWith ? undefined : judge(nodeName, agent);
    if (verdict !== undefined && verdict.code !== 'Ready') verdicts.push({ nodeName, ...verdict });
    else {
      readyNodes++;
      readyWith = state ?? readyWith;
    }
  }
  const passing: NamedVerdict[] = [];
  for (const { nodeName, agent } of others) {
    const verdict = { nodeName, ...judge(nodeName, agent) };
    const isUnconcerned =
      verdict.code === 'Transitioning' && agent?.isReady() !== true && !podNodes.has(nodeName);
    (isUnconcerned && fleet.isPassing(nodeName) ? passing : verdicts).push(verdict);
    const degraded = agent?.node?.degraded ?? '';
    if (degraded !== '' && verdict.code === 'Ready') weaknesses.set(nodeName, degraded);
  }
  const excluded = new Map<string, ExclusionReason>();
  for (const nodeName of podNodes) {
    if (byName.has(nodeName)) continue;
    const reason = context.exclusions.reasonOf(nodeName);
    if (reason === undefined) verdicts.push({ nodeName, ...judge(nodeName, undefined) });
    else excluded.set(nodeName, reason);
  }
  // Nodes that join or leave count only if there are no others, so that an autoscaler does not change the phase.
  return {
    verdicts: verdicts.length + readyNodes > 0 ? verdicts : passing,
    readyNodes,
    weaknesses,
    excluded,
  };
}

/** The state of a policy on one node. */
export function judgeNode(context: StatusContext, policy: JudgedPolicy, nodeName: string): NodeVerdict {
  const { reading, object } = policy.known;
  if (!reading.ok) return { code: 'Failed', message: reading.problem };
  const judge = createJudge(context, policy, reading.spec, () => statusOf(object));
  return judge(nodeName, context.fleet().nodes().byName.get(nodeName));
}

/** Whether a ready agent has yet to confirm the policy. A node without one may take minutes, and does not count. */
export function isBeingLoaded(context: StatusContext, policy: JudgedPolicy): boolean {
  const { reading, object } = policy.known;
  if (!reading.ok) return false;
  const judge = createJudge(context, policy, reading.spec, () => statusOf(object));
  for (const [nodeName, agent] of context.fleet().nodes().byName) {
    if (agent?.isReady() === true && judge(nodeName, agent).code === 'Transitioning') return true;
  }
  return false;
}

function createJudge(
  context: StatusContext,
  { key, known, roles, isNew }: JudgedPolicy,
  spec: WorkloadPolicySpec,
  stored: () => WorkloadPolicyStatus,
): (nodeName: string, agent: AgentStream | undefined) => NodeVerdict {
  const fleet = context.fleet();
  const stateOn = context.policyReports.of(key);
  const denies = [spec, spec.defaultRules, ...spec.rulesByContainer.values()].some(
    (each) => each?.mode === 'protect',
  );
  const rulesAlone = { mode: spec.mode, digest: known.digest, denies, isNew };
  const wanted = {
    ...rulesAlone,
    digest: digestWithRoles(known.digest, roles),
    previousDigest: known.previous && digestWithRoles(known.previous.digest, roles),
  };
  const needsOwners =
    spec.exceptions?.some(({ workload }) => workload && isKnownOnlyByOwners(workload)) === true;
  let rolesChangedMs: number | undefined;

  return (nodeName, agent) => {
    const node = agent?.isReporting() === true ? agent.node : undefined;
    // That a node checks or denies nothing holds even if its agent is not ready.
    const isOpen =
      node !== undefined &&
      (!node.attached || (node.override === 'monitor' ? denies : node.override === 'off'));
    if (agent === undefined || node === undefined || !(agent.isReady() || isOpen)) {
      const { nodesWithIssues, nodesTransitioning } = stored();
      const last =
        nodesWithIssues.get(nodeName) ?? nodesTransitioning.find((each) => each.nodeName === nodeName);
      // A new leader does not start the grace period again.
      const isOverdue = fleet.isOverdue(nodeName) || last?.code === 'Missing';
      const why = fleet.notReadyReason(nodeName, last?.message);
      return nodeVerdict(wanted, { kind: 'unconfirmed', why, isOverdue });
    }
    const policy = stateOn(agent.policies);
    const facts = { kind: 'reported', node, ...(policy && { policy }) } as const;
    if (confirmsRoles(node) || policy?.digest === '') {
      const verdict = nodeVerdict(wanted, facts);
      const lacksOwners = needsOwners && node.features?.includes(OWNERS_FEATURE) !== true;
      return lacksOwners && verdict.code === 'Ready' ? OWNERS_UNKNOWN : verdict;
    }
    const verdict = nodeVerdict(rulesAlone, facts);
    rolesChangedMs ??= findRolesChange(stored(), roles);
    // An agent reads all policies at its start.
    const isBehind = Date.parse(node.startedAt) < rolesChangedMs;
    return isBehind && verdict.code !== 'Failed' ? ROLES_UNCONFIRMED : verdict;
  };
}

function confirmsRoles(node: NodeState | undefined): boolean {
  return node?.features?.includes(ROLES_FEATURE) === true;
}

/**
 * When the roles of a policy changed, in milliseconds since 1970, if older agents have not caught up since; otherwise
 * minus infinity. The status holds both the previous roles and that time, so that the next leader knows them too.
 */
function findRolesChange(stored: WorkloadPolicyStatus, roles: readonly ImplicitRole[]): number {
  if (stored.phase === undefined) return -Infinity;
  const wasSelected = (type: string): boolean =>
    stored.conditions.some((each) => each.type === type && each.status === 'True');
  const isSame =
    wasSelected('NamespaceDefault') === roles.includes('namespaceDefault') &&
    wasSelected('AllPods') === roles.some((role) => role !== 'namespaceDefault');
  if (!isSame) return Infinity;
  const behind = stored.nodesTransitioning.filter((issue) => reasonOf(issue) === ROLES_UNCONFIRMED.reason);
  return Math.max(...behind.map(({ since }) => Date.parse(since ?? '') || Infinity));
}
