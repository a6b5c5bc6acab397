import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import type { NodeObservation } from '@runtime-enforcer/api/resources/node-observation';
import type { AgentClient } from '@runtime-enforcer/rpc/agent-client';
import { AgentCallError } from '@runtime-enforcer/rpc/agent-call-error';
import {
  type Cursor,
  type NodeReport,
  type NodeState,
  type ReportedEntry,
  type ReportedPolicy,
  type ReportedViolation,
} from '@runtime-enforcer/rpc/reported';

/** An in-process agent that keeps its entries until they are acknowledged. */
export interface FakeAgent {
  readonly connect: () => AgentClient;
  /** Adds occurrences to a violation. */
  violate(violation: Omit<ReportedViolation, 'occurrences'>, times: number): void;
  observe(observation: NodeObservation): void;
  setPolicy(key: string, policy: Partial<ReportedPolicy> | undefined): void;
  setNode(state: Partial<NodeState>): void;
  /** Starts a new violation log. Unread entries are lost. */
  restart(): void;
  /** While unreachable, open connections break and new ones fail. */
  setReachable(isReachable: boolean): void;
  readonly acknowledged: Cursor;
  /** The cursor of the last entry. */
  readonly end: Cursor;
}

export function createFakeAgent(nodeName: string): FakeAgent {
  let life = 0;
  let entries: ReportedEntry<ReportedViolation>[] = [];
  const observations: ReportedEntry<NodeObservation>[] = [];
  let counts = new Map<string, number>();
  let acknowledged: Cursor = { incarnation: '', sequence: 0 };
  let isReachable = true;
  let node: NodeState = {
    nodeName,
    agentVersion: '0',
    startedAt: '2026-01-31T12:00:00.000Z',
    attachment: 'lsm',
    kernel: '6.12',
    attached: true,
    degraded: '',
    override: 'none',
    runtimeConnected: true,
    policiesLoaded: true,
  };
  const policies = new Map<string, ReportedPolicy>();
  const wakeUps = new Set<() => void>();
  const incarnation = (): string => `${nodeName}-${life}`;
  const wake = (): void => {
    for (const each of wakeUps) each();
  };
  const endOf = (): Cursor => ({ incarnation: incarnation(), sequence: entries.length });

  async function* watch(signal: AbortSignal) {
    let at: Cursor = { incarnation: '', sequence: 0 };
    let observed = 0;
    let shownPolicies = '';
    while (!signal.aborted) {
      if (!isReachable) {
        const error = new AgentCallError('unreachable', `agent ${nodeName}: away`);
        shownPolicies = '';
        yield { kind: 'lost', error, failures: 1, retryMs: 1 } as const;
      } else {
        const isOther = at.incarnation !== incarnation();
        const from = isOther ? 0 : at.sequence;
        const page = entries.slice(from, from + 3);
        const observedNow = observations.slice(observed);
        const shown = JSON.stringify([node, ...policies]);
        const report: NodeReport = {
          ...(shown !== shownPolicies && {
            node,
            policies: {
              cursor: { incarnation: 'p', sequence: 1 },
              resync: true,
              policies: new Map(policies),
              removed: [],
              more: false,
            },
          }),
          ...((page.length > 0 || isOther) && {
            violations: {
              cursor: { incarnation: incarnation(), sequence: from + page.length },
              resync: isOther,
              entries: page,
              more: false,
              rejected: 0,
              rejections: [],
            },
          }),
          ...(observedNow.length > 0 && {
            observations: {
              cursor: { incarnation: 'o', sequence: observations.length },
              resync: observed === 0,
              entries: observedNow,
              more: false,
              rejected: 0,
              rejections: [],
            },
          }),
        };
        observed = observations.length;
        shownPolicies = shown;
        at = { incarnation: incarnation(), sequence: from + page.length };
        if (Object.keys(report).length > 0) yield { kind: 'report', report } as const;
        if (at.sequence < entries.length) continue;
      }
      await new Promise<void>((resolve) => {
        const timer = setTimeout(done, 1_000);
        wakeUps.add(done);
        signal.addEventListener('abort', done);
        function done(): void {
          clearTimeout(timer);
          wakeUps.delete(done);
          signal.removeEventListener('abort', done);
          resolve();
        }
      });
    }
  }

  return {
    connect: () => ({
      watch: ({ signal }) => watch(signal),
      acknowledge({ violations }) {
        if (violations?.incarnation === incarnation()) acknowledged = violations;
        return Promise.resolve({ violationsAccepted: true, observationsAccepted: true });
      },
      listPoliciesStatus: () => Promise.reject(new Error('not asked for')),
      listPods: () => {
        throw new Error('not asked for');
      },
      listBindings: () => {
        throw new Error('not asked for');
      },
      isServing: () => Promise.resolve(true),
      close: () => undefined,
    }),
    violate(violation, times) {
      const { podName, executablePath, policyName, loadedAs } = violation;
      const key = JSON.stringify([podName, executablePath, policyName, loadedAs, violation.arguments]);
      const previousCount = counts.get(key) ?? 0;
      counts.set(key, previousCount + times);
      const value = { ...violation, occurrences: previousCount + times };
      entries.push({ sequence: entries.length + 1, value, previousCount });
      wake();
    },
    observe(value) {
      observations.push({ sequence: observations.length + 1, value, previousCount: 0 });
      wake();
    },
    setPolicy(key, policy) {
      const mode: PolicyMode = 'protect';
      if (policy === undefined) policies.delete(key);
      else policies.set(key, { state: 'ready', mode, message: '', digest: '', paths: 0, ...policy });
      wake();
    },
    setNode(state) {
      node = { ...node, ...state };
      wake();
    },
    restart() {
      life++;
      entries = [];
      counts = new Map();
      wake();
    },
    setReachable(next) {
      isReachable = next;
      wake();
    },
    get acknowledged() {
      return acknowledged;
    },
    get end() {
      return endOf();
    },
  };
}
