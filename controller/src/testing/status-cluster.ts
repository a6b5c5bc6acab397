import { parseAgentPlacement } from '@runtime-enforcer/api/status/nodes/agent-placement';
import { POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import type { WorkloadPolicyStatus } from '@runtime-enforcer/api/resources/workload-policy-status';
import { type MemoryApi, createMemoryApi } from '@runtime-enforcer/kube/testing/memory-api';
import type { ExportedEvent } from '@runtime-enforcer/telemetry/log-export';
import { onTestFinished, vi } from 'vitest';
import { statusOf } from '../status/known-policy.ts';
import { StatusLoop } from '../status/status-loop.ts';
import { type FakeAgent, createFakeAgent } from './fake-agent.ts';
import { createEventCollector, SILENT_LOG } from './silent.ts';
import { Watches } from '../watches.ts';

export const INTERVAL_MS = 10;
export const POLICIES = '/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/shop/workloadpolicies';
export const NOW = new Date().toISOString();
export const MADE = new Date(Date.parse(NOW) - 60_000).toISOString();

/** A cluster in this process: nodes with agents, and pods of the policy `web` on each. */
export function createCluster(nodeNames: readonly string[], agentPlacement?: string) {
  const api = createMemoryApi();
  const agents = new Map<string, FakeAgent>();
  const events = createEventCollector();
  const emitted: ExportedEvent[] = [];
  const terms = new Set<Watches>();
  /** Outcomes of policy reconciles. */
  const outcomes: string[] = [];
  const putAgent = (nodeName: string, metadata: object = {}): FakeAgent => {
    const agent = agents.get(nodeName) ?? createFakeAgent(nodeName);
    agents.set(nodeName, agent);
    api.put(`/api/v1/namespaces/runtime-enforcer/pods/agent-${nodeName}`, {
      metadata: { labels: { app: 'agent' }, ...metadata },
      spec: { nodeName },
      status: { phase: 'Running', podIP: '127.0.0.1' },
    });
    return agent;
  };
  for (const nodeName of nodeNames) {
    putAgent(nodeName);
    api.put(`/api/v1/namespaces/shop/pods/web-${nodeName}`, pod(nodeName));
  }
  return {
    api,
    events,
    emitted,
    outcomes,
    putAgent,
    agent: (nodeName: string): FakeAgent => {
      const agent = agents.get(nodeName);
      if (agent === undefined) throw new Error(`there is no node ${nodeName}`);
      return agent;
    },
    start(intervalMs = INTERVAL_MS, log = SILENT_LOG): StatusLoop {
      // The fake server sends no bookmarks. A watch that ends waits in real time, which the fake clock outruns.
      const timings = { backOff: { baseMs: 1, maxMs: 2, jitter: 0 }, silenceMs: 3_600_000 };
      const watches = new Watches({ client: api.client, log, timings });
      const loop = new StatusLoop({
        watches,
        client: api.client,
        events: events.recorder,
        log,
        namespace: 'runtime-enforcer',
        agentSelector: 'app=agent',
        agentPlacement: agentPlacement === undefined ? undefined : parseAgentPlacement(agentPlacement),
        agentPort: 1,
        intervalMs,
        emit: (event) => void emitted.push(event),
        metrics: {
          write: (kind, outcome) => kind === 'policy' && outcomes.push(outcome),
          round: () => undefined,
          merged: () => undefined,
          rejected: () => undefined,
        },
        connect: ({ nodeName }) => {
          const agent = agents.get(nodeName);
          if (agent === undefined) throw new Error(`there is no node ${nodeName}`);
          return agent.connect();
        },
      });
      terms.add(watches);
      watches.start();
      return loop;
    },
    async stop() {
      await Promise.all(terms.values().map(async (watches) => await watches.stop()));
      terms.clear();
    },
    status: (name = 'web'): WorkloadPolicyStatus =>
      statusOf(api.get(`${POLICIES}/${name}`) ?? { metadata: { name } }),
  };
}

export function pod(nodeName: string, policy = 'web', creationTimestamp = MADE) {
  return {
    metadata: { labels: { [POLICY_LABEL]: policy }, creationTimestamp },
    spec: { nodeName, containers: [{ name: 'app' }] },
    status: { phase: 'Running' },
  };
}

export function violation(nodeName: string, changed: Partial<Parameters<FakeAgent['violate']>[0]> = {}) {
  return {
    namespace: 'shop',
    policyName: 'web',
    podName: `web-${nodeName}`,
    containerName: 'app',
    executablePath: '/bin/sh',
    nodeName,
    action: 'protect' as const,
    firstObservedTimestamp: NOW,
    lastObservedTimestamp: NOW,
    ...changed,
  };
}

export function putPolicy(
  api: MemoryApi,
  name = 'web',
  {
    annotations = {},
    allowed = '/app',
    generation = 1,
  }: { annotations?: Record<string, string>; allowed?: string; generation?: number } = {},
) {
  const path = `${POLICIES}/${name}`;
  const status = api.get(path)?.['status'];
  api.put(path, {
    apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
    kind: 'WorkloadPolicy',
    metadata: { generation, annotations, creationTimestamp: MADE },
    spec: { mode: 'protect', rulesByContainer: { app: { executables: { allowed: [allowed] } } } },
    ...(status !== undefined && { status }),
  });
}

export function useFakeClock(): void {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  onTestFinished(() => void vi.useRealTimers());
}

export async function advance(ms: number, stepMs = 10): Promise<void> {
  for (let passed = 0; passed < ms; passed += stepMs) await vi.advanceTimersByTimeAsync(stepMs);
}
