import { WORKLOAD_POLICIES, WORKLOAD_POLICY_PROPOSALS } from '@runtime-enforcer/api/resources/api-paths';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { afterAll, afterEach, beforeAll } from 'vitest';
import type { ControlPlane } from '../../harness/control-plane/control-plane.ts';
import { type FaultProxy, startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';
import { eventually } from '../../harness/runner/eventually.ts';
import type { ControllerProcess } from '../../harness/controller/controller-process.ts';
import { NAMESPACE, type OneAgent, startOneAgent } from './one-agent.ts';
import { objectOf } from '../../harness/controller/proposals.ts';
import { createBoundPod, type SimulatedAgent } from '../../harness/controller/simulated-agents.ts';

/** Covers two requests at the maximum backoff of one minute. */
const RECOVERS_MS = 150_000;

/** One controller and one agent. The controller reaches the API server through a proxy that injects faults. */
export interface FaultFixture {
  readonly plane: ControlPlane;
  readonly proxy: FaultProxy;
  readonly agent: SimulatedAgent;
  /** Returns an unused name. */
  fresh(): string;
  createPolicy(name: string, namespace?: string): Promise<void>;
  /** @returns a new policy, which a pod on the agent's node names */
  boundPolicy(): Promise<string>;
  /** @param occurrences the cumulative count */
  violate(policy: string, occurrences: number, observed?: Date): void;
  statusNow(policy: string): Promise<WorkloadPolicyStatus | undefined>;
  isCounted(policy: string, count: number): Promise<true>;
  isPromoted(name: string, namespace?: string): Promise<true>;
}

/** Registers hooks that start and stop the fixture. @returns a getter that later hooks and tests can call */
export function createFaultFixture(): () => FaultFixture {
  let one: OneAgent;
  let controller: ControllerProcess;
  let started: FaultFixture;
  beforeAll(async () => {
    one = await startOneAgent();
    const proxy = await startFaultProxy(one.plane);
    controller = await one.startController(proxy.url);
    started = { proxy, ...questions(one) };
  });
  afterEach(() => {
    started.proxy.setFault(undefined);
    controller.assertRunning();
  });
  afterAll(async () => {
    await started.proxy.stop();
    await one.stop();
  });
  return () => started;
}

function questions(one: OneAgent): Omit<FaultFixture, 'proxy'> {
  const { plane, agent, createPolicy, statusNow } = one;
  const { client } = plane.admin;
  let made = 0;
  const fresh = (): string => `deploy-${++made}`;
  return {
    plane,
    agent,
    fresh,
    createPolicy,
    async boundPolicy() {
      const policy = fresh();
      await createPolicy(policy);
      const { nodeName } = agent;
      await createBoundPod(client, { namespace: NAMESPACE, name: `${policy}-1`, nodeName, policy });
      return policy;
    },
    violate(policy, occurrences, observed) {
      one.violate({ policy, pod: `${policy}-1`, executablePath: '/bin/sh', occurrences, observed });
    },
    statusNow,
    isCounted: async (policy, count) =>
      await eventually(
        `${policy} has counted ${count}`,
        async () => ((await statusNow(policy))?.violationCount === count ? true : undefined),
        RECOVERS_MS,
      ),
    isPromoted: async (name, namespace = NAMESPACE) =>
      await eventually(
        `${name} is promoted`,
        async () => {
          const policy = await objectOf(client, WORKLOAD_POLICIES, namespace, name);
          const rest = await objectOf(client, WORKLOAD_POLICY_PROPOSALS, namespace, name);
          return policy !== undefined && rest === undefined ? true : undefined;
        },
        RECOVERS_MS,
      ),
  };
}
