import { setImmediate as nextTurn } from 'node:timers/promises';
import type { ImplicitRole } from '@runtime-enforcer/api/policy/policy-digest';
import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { CertifiedKey } from '@runtime-enforcer/certs/authority';
import type { PolicyState } from '@runtime-enforcer/agent/policies/policy-state';
import { type SimulatedAgent, createSimulatedAgent } from '../harness/controller/simulated-agents.ts';
import { createViolator, runStorm, type Storm, type ViolatingPod } from './violation-storm.ts';
import { BOUND_POLICIES } from '../../tools/bench/storm-load.ts';

/** Commands to a process of simulated agents, which replies to each with an {@link AgentsAnswer}. */
export type AgentsOrder =
  | {
      readonly kind: 'start';
      readonly authority: CertifiedKey;
      readonly from: number;
      readonly to: number;
      readonly port: number;
      readonly policies: readonly string[];
      readonly digest: string;
    }
  | { readonly kind: 'mode'; readonly mode: PolicyMode }
  /** Adds a policy in `monitor` mode with the rules of the others. */
  | { readonly kind: 'policy'; readonly key: string; readonly roles: readonly ImplicitRole[] }
  /** The default is the bound pod of the node. */
  | { readonly kind: 'violate'; readonly index: number; readonly path: string; readonly pod?: ViolatingPod }
  /** Each bound pod, in turn, violates its own policy, or this one as a pod of one DaemonSet. Counts the violations. */
  | ({ readonly kind: 'storm'; readonly policy: string | undefined } & Storm)
  /** Counts the connections that the agents have accepted. */
  | { readonly kind: 'connections' };

export type AgentsAnswer = { readonly id: number } & (
  | { readonly count: number }
  | { readonly error: string }
);

/** The pod on a node, and its policy. */
export function boundPodOf(index: number): { readonly policy: number; readonly name: string } {
  return { policy: index % BOUND_POLICIES, name: `bound-${index}` };
}

const agents = new Map<number, SimulatedAgent>();
const addOccurrence = createViolator();
let policies: readonly string[] = [];
/** Shared by all policies and nodes, so that the agents take little CPU time from the controller. */
let state: PolicyState = { state: 'ready', mode: 'monitor', paths: 0, digest: '' };

async function obey(order: AgentsOrder): Promise<number> {
  switch (order.kind) {
    case 'start': {
      const { authority, from, to, port, digest } = order;
      policies = order.policies;
      state = { state: 'ready', mode: 'monitor', paths: 1, digest };
      for (let index = from; index < to; index++) {
        const agent = await createSimulatedAgent({ authority, index, port });
        for (const key of policies) agent.policies.set(key, state);
        agents.set(index, agent);
        await agent.start();
      }
      return 0;
    }
    case 'mode':
      state = { ...state, mode: order.mode };
      for (const agent of agents.values()) {
        for (const key of policies) agent.policies.set(key, state);
        // The other agents of this process must answer the controller's pings meanwhile.
        await nextTurn();
      }
      return 0;
    case 'policy': {
      const added: PolicyState = { ...state, mode: 'monitor', roles: order.roles };
      for (const agent of agents.values()) agent.policies.set(order.key, added);
      return 0;
    }
    case 'violate': {
      const agent = agents.get(order.index);
      if (agent !== undefined) addOccurrence(agent, order.pod ?? violatingPodOf(order.index), order.path);
      return 0;
    }
    case 'storm':
      return await runStorm(order, [...agents], ([index, agent], path) =>
        addOccurrence(agent, violatingPodOf(index, order.policy), path),
      );
    case 'connections':
      return agents.values().reduce((sum, agent) => sum + agent.connections(), 0);
  }
}

function violatingPodOf(index: number, violated?: string): ViolatingPod {
  const { policy, name: podName } = boundPodOf(index);
  const [namespace = '', own = ''] = (policies[policy] ?? '').split('/');
  if (violated === undefined) return { namespace, policyName: own, podName };
  return { namespace, policyName: violated, podName, workloadKind: 'DaemonSet', workloadName: 'bound' };
}

if (process.send !== undefined) {
  const answer = (message: AgentsAnswer): unknown => process.send?.(message);
  process.on('message', ({ id, order }: { readonly id: number; readonly order: AgentsOrder }) => {
    obey(order).then(
      (count) => answer({ id, count }),
      (error: unknown) => answer({ id, error: String(error) }),
    );
  });
  process.on('disconnect', () => process.exit(0));
}
