import type { StatusInput } from '@runtime-enforcer/api/status/merge-status';
import {
  type NamedVerdict,
  type NodeFacts,
  type NodeVerdict,
  nodeVerdict,
  type PolicyFacts,
} from '@runtime-enforcer/api/status/node-status';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import type { AgentStream } from './agent-stream.ts';
import type { KnownPolicy } from './known-policy.ts';
import type { StatusContext } from './status-writer.ts';

const HEALTHY = { attached: true, override: 'none' };
const NO_AGENT_MESSAGE = 'no agent runs on the node, but pods of the policy do';

/** The state of a policy on every node with an agent or with pods of the policy. */
export function judgeNodes(
  { fleet, policyReports }: StatusContext,
  key: string,
  { reading, digest }: KnownPolicy,
  {
    isNew,
    podNodes,
    before,
  }: {
    readonly isNew: boolean;
    readonly before: WorkloadPolicyStatus;
    readonly podNodes: ReadonlySet<string>;
  },
): Pick<StatusInput, 'verdicts' | 'readyNodes' | 'weaknesses'> {
  const verdicts: NamedVerdict[] = [];
  const weaknesses = new Map<string, string>();
  const { byName, healthy, others } = fleet().nodes();
  if (!reading.ok) {
    const nodeNames = new Set([...byName.keys(), ...podNodes]);
    const verdict = { code: 'Failed', message: reading.problem } as const;
    return { verdicts: Array.from(nodeNames, (nodeName) => ({ nodeName, ...verdict })), weaknesses };
  }
  const wanted = { mode: reading.spec.mode, digest, isNew };
  const stateOn = policyReports.of(key);
  const add = (nodeName: string, { code, message }: NodeVerdict): void =>
    void verdicts.push({ nodeName, code, message });

  let readyNodes = 0;
  /** The state with which a node was ready. Nearly all nodes share one object. */
  let readyWith: PolicyFacts | undefined;
  for (const { nodeName, policies } of healthy) {
    const policy = stateOn(policies);
    if (policy !== undefined && policy === readyWith) {
      readyNodes++;
      continue;
    }
    const verdict = nodeVerdict(wanted, { kind: 'reported', node: HEALTHY, ...(policy && { policy }) });
    if (verdict.code !== 'Ready') add(nodeName, verdict);
    else {
      readyNodes++;
      readyWith = policy;
    }
  }
  for (const { nodeName, agent } of others) {
    const facts = reportedFacts(agent, agent && stateOn(agent.policies));
    const stored = before.nodesWithIssues.get(nodeName)?.message;
    const verdict = nodeVerdict(
      wanted,
      facts ?? { kind: 'silent', why: fleet().notReportingReason(agent, stored) },
    );
    add(nodeName, verdict);
    const degraded = facts?.node.degraded ?? '';
    if (degraded !== '' && verdict.code === 'Ready') weaknesses.set(nodeName, degraded);
  }
  for (const nodeName of podNodes) {
    if (!byName.has(nodeName)) add(nodeName, { code: 'Missing', message: NO_AGENT_MESSAGE });
  }
  return { verdicts, readyNodes, weaknesses };
}

/** The state of a policy on one node. */
export function judgeNode(
  { fleet, policyReports }: StatusContext,
  key: string,
  known: KnownPolicy | undefined,
  nodeName: string,
): NodeVerdict {
  if (known?.policy === undefined) return { code: 'Missing', message: 'the policy is deleted or invalid' };
  const agent = fleet().nodes().byName.get(nodeName);
  const facts = reportedFacts(agent, agent && policyReports.of(key)(agent.policies));
  return nodeVerdict(
    { mode: known.policy.spec.mode, digest: known.digest, isNew: false },
    facts ?? { kind: 'silent', why: fleet().notReportingReason(agent) },
  );
}

/** Undefined unless the agent is reporting. */
function reportedFacts(agent: AgentStream | undefined, policy: PolicyFacts | undefined) {
  const node = agent?.isReporting() === true ? agent.node : undefined;
  return node && ({ kind: 'reported', node, ...(policy && { policy }) } satisfies NodeFacts);
}
