// Answers the agent's liveness and readiness probes.
//
// Kubernetes deletes the previous pod of a DaemonSet as soon as that pod is not ready, even if the new pod does not
// work. So an agent that hands its node over "keeps" its readiness: it stays ready on standby, and for a limited time
// while it takes the node back.

import type { HealthChecks } from '@runtime-enforcer/telemetry/health-endpoint';
import type { NodeAgent } from '../node/node-agent.ts';
import { waitForReleaseFile } from '../node/release-file.ts';

/** The state from which the liveness and readiness probes are answered. Each field is set once its component exists. */
export interface HealthSubjects {
  /**
   * Set while another agent enforces the policies of this node. The readiness probe then fails with this message,
   * unless this agent keeps its readiness.
   */
  standby?: string | undefined;
  /**
   * Set after `agent release` has turned enforcement off on this node, until `agent resume`. The readiness probe then
   * fails with this message.
   */
  released?: string | undefined;
  /**
   * True until the metrics endpoint and the gRPC server listen. An agent that is about to exit because a port is taken
   * must not be ready, or a rollout would continue on the next node.
   */
  isReportingPending?: boolean;
  node?: Pick<NodeAgent, 'synchronized' | 'attached' | 'notCalled'> | undefined;
  policies?: { waitingFor(): string | undefined; unfetched(): readonly string[] } | undefined;
  /**
   * Returns whether the agent has done its own part of starting. If it is still not ready then, it waits for the
   * container runtime or the API server, or has only just received the runtime's list of containers.
   */
  hasDoneOwnPart?: (() => boolean) | undefined;
}

/** Why an agent that owns its node is not ready. */
export interface Unreadiness {
  readonly reason: string;
  /** Whether the agent only waits for the container runtime or the API server, which is no failure of the agent. */
  readonly isWaiting: boolean;
  /** The keys of the policies that the node needs, and that the API server has not delivered. */
  readonly unfetched: readonly string[];
}

export interface NodeHealth extends HealthChecks {
  readonly subjects: HealthSubjects;
  /** Returns undefined if the agent works, and also if the node is released, where no agent could do better. */
  unreadiness(): Unreadiness | undefined;
  /**
   * Keeps the agent ready on standby, provided that it is ready now. Call it just before the agent hands the node over.
   * @param stateDirectory the directory in which `agent release` creates its file
   */
  keepReadiness(stateDirectory: string): void;
}

const NOT_ATTACHED = 'the program is not attached: enforcement was removed from this node';
/** How long an agent stays ready while it takes the node back, not counting the time in which it only waits. */
const TAKE_BACK_MS = 60_000;
const COUNT_INTERVAL_MS = 1_000;

/**
 * Creates the checks behind the liveness and readiness probes. If the eBPF program is attached but the kernel does not
 * call it, only the readiness probe fails. A failed liveness probe would restart the agent, which would not help.
 *
 * The liveness probe fails if the program was detached, so that the restarted agent attaches it again. On a slow node,
 * raise the probe's timeout and not its `failureThreshold`, which would delay that repair.
 */
export function createNodeHealth(): NodeHealth {
  const subjects: HealthSubjects = {};
  /** Set while the agent keeps its readiness. `spentMs` is the part of `TAKE_BACK_MS` that was used by `countedAtMs`. */
  let kept: { spentMs: number; countedAtMs: number; stop(): void } | undefined;

  const findProblems = (): string[] => {
    const { standby, released, node, policies, isReportingPending } = subjects;
    if (standby !== undefined) return [standby];
    if (released !== undefined) return [released];
    const problems: string[] = [];
    if (node?.synchronized !== true) problems.push('waiting for NRI synchronization to complete');
    const waiting = policies === undefined ? 'the agent is starting' : policies.waitingFor();
    if (waiting !== undefined)
      problems.push(`waiting for WorkloadPolicy synchronization to complete: ${waiting}`);
    if (node?.attached === false) problems.push(NOT_ATTACHED);
    if (node?.notCalled !== undefined) problems.push(node.notCalled);
    if (problems.length === 0 && isReportingPending === true)
      problems.push('the servers of the agent are starting');
    return problems;
  };

  const unreadiness = (): Unreadiness | undefined => {
    const { released, node, policies, hasDoneOwnPart } = subjects;
    const problems = findProblems();
    if (problems.length === 0 || released !== undefined) return undefined;
    return {
      reason: problems.join('; '),
      isWaiting: node?.attached === true && node.notCalled === undefined && hasDoneOwnPart?.() === true,
      unfetched: policies?.unfetched() ?? [],
    };
  };

  const stopKeeping = (): void => {
    kept?.stop();
    kept = undefined;
  };

  /** Counts the time since the last call, and stops keeping the readiness once the agent works or is out of time. */
  const countTime = (): void => {
    if (kept === undefined) return;
    const nowMs = performance.now();
    const passedMs = nowMs - kept.countedAtMs;
    kept.countedAtMs = nowMs;
    if (subjects.standby !== undefined) return;
    const problem = unreadiness();
    if (problem?.isWaiting === false) kept.spentMs += passedMs;
    if (problem === undefined || kept.spentMs >= TAKE_BACK_MS) stopKeeping();
  };

  const ready = (): string[] => {
    countTime();
    return kept === undefined ? findProblems() : [];
  };

  return {
    subjects,
    live: () => (subjects.node?.attached === false ? [NOT_ATTACHED] : []),
    ready,
    unreadiness,
    keepReadiness(stateDirectory) {
      if (ready().length > 0) return;
      stopKeeping();
      const stopped = new AbortController();
      const timer = setInterval(countTime, COUNT_INTERVAL_MS).unref();
      const stop = (): void => {
        clearInterval(timer);
        stopped.abort();
      };
      kept = { spentMs: 0, countedAtMs: performance.now(), stop };
      void waitForReleaseFile('set', stateDirectory, stopped.signal).then((mark) => {
        if (mark !== undefined) stopKeeping();
      });
    },
  };
}
