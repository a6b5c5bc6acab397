import type { PolicyFacts } from '@runtime-enforcer/api/status/node-status';
import type { AgentPod } from './pod-index.ts';

/** Most policies that are kept for one agent. */
export const MAX_POLICIES_OF_AGENT = 50_000;

/** The state of each policy on each node. */
export interface PolicyReports {
  /** Returns whether the state of a policy is new or changed. */
  set(agent: AgentPod, reported: ReadonlyMap<string, PolicyFacts>): boolean;
  delete(agent: AgentPod, policy: string): void;
  /** Deletes the reports of an agent, except those on the policies of `kept`. */
  forget(agent: AgentPod, kept?: ReadonlySet<string>): void;
  of(policy: string): ReportsOfPolicy;
}

/** The state of one policy on each node. */
export interface ReportsOfPolicy {
  get(agent: AgentPod): PolicyFacts | undefined;
}

interface Agent {
  /** Index into the rows; reused after the agent is deleted. */
  readonly index: number;
  policies: number;
}

/**
 * Reports by the agent's index, in rows that are created when they are needed. With a thousand agents and a thousand
 * policies this takes a quarter of the memory of a map.
 */
interface Reports {
  readonly rows: (Row | undefined)[];
  agents: number;
}

type Row = (PolicyFacts | undefined)[];

const ROW_LENGTH = 64;
const NO_REPORTS: ReportsOfPolicy = { get: () => undefined };

export function createPolicyReports(): PolicyReports {
  const byPolicy = new Map<string, Reports>();
  const agents = new Map<AgentPod, Agent>();
  const freeIndexes: number[] = [];

  function agentOf(pod: AgentPod): Agent {
    let agent = agents.get(pod);
    if (agent === undefined) {
      agent = { index: freeIndexes.pop() ?? agents.size, policies: 0 };
      agents.set(pod, agent);
    }
    return agent;
  }

  function setOne(agent: Agent, policy: string, facts: PolicyFacts): boolean {
    let reports = byPolicy.get(policy);
    const rowIndex = Math.floor(agent.index / ROW_LENGTH);
    let row = reports?.rows[rowIndex];
    const previous = row?.[agent.index % ROW_LENGTH];
    if (previous === facts) return false;
    if (previous === undefined) {
      if (agent.policies >= MAX_POLICIES_OF_AGENT) return false;
      agent.policies++;
      if (reports === undefined) {
        reports = { rows: [], agents: 0 };
        byPolicy.set(policy, reports);
      }
      reports.agents++;
      row ??= reports.rows[rowIndex] = new Array<PolicyFacts | undefined>(ROW_LENGTH).fill(undefined);
    }
    if (row !== undefined) row[agent.index % ROW_LENGTH] = facts;
    return true;
  }

  function remove(agent: Agent, policy: string): void {
    const reports = byPolicy.get(policy);
    const row = reports?.rows[Math.floor(agent.index / ROW_LENGTH)];
    if (reports === undefined || row?.[agent.index % ROW_LENGTH] === undefined) return;
    row[agent.index % ROW_LENGTH] = undefined;
    agent.policies--;
    if (--reports.agents === 0) byPolicy.delete(policy);
  }

  return {
    set(pod, reported) {
      const agent = agentOf(pod);
      let isNew = false;
      for (const [policy, facts] of reported) isNew = setOne(agent, policy, facts) || isNew;
      return isNew;
    },
    delete(pod, policy) {
      const agent = agents.get(pod);
      if (agent !== undefined) remove(agent, policy);
    },
    forget(pod, kept) {
      const agent = agents.get(pod);
      if (agent === undefined) return;
      for (const policy of byPolicy.keys()) if (kept?.has(policy) !== true) remove(agent, policy);
      if (kept !== undefined) return;
      agents.delete(pod);
      freeIndexes.push(agent.index);
    },
    of(policy) {
      const rows = byPolicy.get(policy)?.rows;
      if (rows === undefined) return NO_REPORTS;
      return {
        get(pod) {
          const index = agents.get(pod)?.index;
          return index === undefined ? undefined : rows[Math.floor(index / ROW_LENGTH)]?.[index % ROW_LENGTH];
        },
      };
    },
  };
}
