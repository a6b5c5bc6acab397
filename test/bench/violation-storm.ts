import { setTimeout as sleep } from 'node:timers/promises';
import type { ReportedViolation } from '@runtime-enforcer/rpc/reported';
import type { SimulatedAgent } from '../harness/controller/simulated-agents.ts';

const TICK_MS = 100;
const PATHS = 20;

export interface Storm {
  readonly perSecond: number;
  readonly seconds: number;
}

/** Lets each agent in turn violate its policy, with the next path in each round. Returns the number of violations. */
export async function runStorm<Agent>(
  { perSecond, seconds }: Storm,
  agents: readonly Agent[],
  violate: (agent: Agent, path: string) => void,
): Promise<number> {
  const perTick = Math.ceil((perSecond * TICK_MS) / 1_000);
  let next = 0;
  const startMs = performance.now();
  for (let passedMs = 0; passedMs < seconds * 1_000; passedMs += TICK_MS) {
    for (let count = 0; count < perTick; count++, next++) {
      const agent = agents[next % agents.length];
      if (agent !== undefined) violate(agent, `/bin/${Math.floor(next / agents.length) % PATHS}`);
    }
    await sleep(Math.max(0, startMs + passedMs + TICK_MS - performance.now()));
  }
  return next;
}

export type ViolatingPod = Pick<
  ReportedViolation,
  'namespace' | 'policyName' | 'podName' | 'workloadKind' | 'workloadName'
>;

/** Creates a function that adds one occurrence to the violation log of an agent. */
export function createViolator() {
  const counts = new Map<string, number>();
  return ({ nodeName, violations }: SimulatedAgent, pod: ViolatingPod, executablePath: string): void => {
    const key = `${nodeName} ${pod.namespace}/${pod.policyName} ${pod.podName} ${executablePath}`;
    const occurrences = (counts.get(key) ?? 0) + 1;
    counts.set(key, occurrences);
    const now = new Date().toISOString();
    violations.put(key, {
      ...pod,
      containerName: 'app',
      executablePath,
      nodeName,
      action: 'protect',
      reason: 'Unlisted',
      occurrences,
      firstObservedTimestamp: now,
      lastObservedTimestamp: now,
    });
  };
}
