import type { HealthChecks } from '@runtime-enforcer/telemetry/health-endpoint';
import type { NodeAgent } from '../node/node-agent.ts';

/** The state from which the liveness and readiness probes are answered. Each field is set once its component exists. */
export interface HealthSubjects {
  /** Set while another agent enforces the policies of this node. The readiness probe then fails with this message. */
  standby?: string | undefined;
  /**
   * Set after `agent release` has turned enforcement off on this node, until `agent resume`. The readiness probe then
   * fails with this message.
   */
  released?: string | undefined;
  node?: Pick<NodeAgent, 'synchronized' | 'attached' | 'notCalled'> | undefined;
  policies?: { waitingFor(): string | undefined } | undefined;
}

const NOT_ATTACHED = 'the program is not attached: enforcement was removed from this node';

/**
 * Creates the checks behind the liveness and readiness probes. If the eBPF program is attached but the kernel does not
 * call it, only the readiness probe fails. A failed liveness probe would restart the agent, which would not help.
 *
 * The liveness probe fails if the program was detached, so that the restarted agent attaches it again. On a slow node,
 * raise the probe's timeout and not its `failureThreshold`, which would delay that repair.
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
