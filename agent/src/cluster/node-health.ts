import type { HealthChecks } from '@runtime-enforcer/telemetry/health-endpoint';
import type { NodeAgent } from '../node/node-agent.ts';

/** The state from which the liveness and readiness probes are answered. Each field is set once its component exists. */
export interface HealthSubjects {
  /** The reason why this agent is not ready, while another agent owns the node. */
  standby?: string | undefined;
  /** The reason why this agent is not ready, between the commands `agent release` and `agent resume`. */
  released?: string | undefined;
  node?: Pick<NodeAgent, 'synchronized' | 'attached' | 'notCalled'> | undefined;
  policies?: { waitingFor(): string | undefined } | undefined;
}

const NOT_ATTACHED = 'the program is not attached: enforcement was removed from this node';

/**
 * Creates the checks of the liveness and readiness probes. If the kernel does not call the attached eBPF program, the
 * agent is only not ready, because a restart would not repair that.
 */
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
