import type { HealthChecks } from '@runtime-enforcer/telemetry/health-endpoint';
import type { NodeAgent } from '../node/node-agent.ts';

/** The inputs of the probes. Components are set once they exist. */
export interface HealthSubjects {
  /** Set while another agent owns the node. */
  standby?: string | undefined;
  /** Set between `agent release` and `agent resume`. */
  released?: string | undefined;
  node?: Pick<NodeAgent, 'synchronized' | 'attached' | 'notCalled'> | undefined;
  policies?: { waitingFor(): string | undefined } | undefined;
}

const NOT_ATTACHED = 'the program is not attached: enforcement was removed from this node';

/** The probes evaluate the current state. `notCalled` does not affect liveness, because a restart does not fix it. */
export function createNodeHealth(): HealthChecks & { readonly subjects: HealthSubjects } {
  const subjects: HealthSubjects = {};
  return {
    subjects,
    live: () => (subjects.node?.attached === false ? [NOT_ATTACHED] : []),
    ready() {
      const { standby, released, node, policies } = subjects;
      if (standby !== undefined) return [standby];
      if (released !== undefined) return [released];
      const problems: string[] = [];
      if (node?.synchronized !== true) problems.push('waiting for NRI synchronization to complete');
      const waiting = policies === undefined ? 'the agent is starting' : policies.waitingFor();
      if (waiting !== undefined)
        problems.push(`waiting for WorkloadPolicy synchronization to complete: ${waiting}`);
      if (node?.attached === false) problems.push(NOT_ATTACHED);
      if (node?.notCalled !== undefined) problems.push(node.notCalled);
      return problems;
    },
  };
}
