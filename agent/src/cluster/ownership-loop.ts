// Only one agent enforces on a node: the one that holds the owner lock. This loop requests the node from its owner,
// serves a term as the owner, and hands the node over when the next agent asks. In between, the agent stands by.

import { setTimeout as delay } from 'node:timers/promises';
import type { RunContext } from '../node/run-context.ts';
import { createStopStack, type StopStack } from '../base/stop-stack.ts';
import type { Ownership } from '../kernel/owner-lock.ts';
import {
  describeAgent,
  type AgentIdentity,
  type HandoverAnswer,
  previewHandover,
  requestHandover,
  createHandoverSocket,
  handoverPath,
} from '../node/handover.ts';
import type { SupportedNode } from '../node/kernel-side.ts';
import type { Succession } from './succession.ts';

const UNREACHABLE_RETRY_MS = 250;
const UNRESPONSIVE_RETRY_MS = 5_000;
/** A request also fails when the owner exits. New containers are then held for this long, in case its lock becomes free. */
const OWNER_EXIT_MS = 2_000;
/** On a busy node, components stop slowly. A timeout would end the agent before it has stored its last violations. */
const STOP_RESERVE_MS = 20_000;

/** A period in which this agent owns the node. */
export interface NodeTerm {
  /** The components of the term. They stop before the lock is released. */
  readonly stops: StopStack;
  readonly signal: AbortSignal;
  /** Whether the term ends because another agent requested the node. */
  readonly isHandingOver: boolean;
}

export interface OwnershipLoop {
  /**
   * Requests the node from its owner. After handing it over, stands by until the successor exits. Rejects if `serve`
   * rejects or a term does not stop cleanly.
   */
  run(): Promise<void>;
  /** Ends the current term. Call it after the termination, or after `run` has rejected. */
  stop(): Promise<void>;
}

/**
 * @param serve runs a term, and resolves to start the next one. Errors after the end of the term are ignored
 * @param onStandby receives the reason why this agent does not own the node, or undefined when it does
 */
export function createOwnershipLoop(parts: {
  context: Pick<RunContext, 'log' | 'termination'>;
  node: SupportedNode;
  succession: Pick<Succession, 'prepare' | 'disconnect'>;
  self: AgentIdentity;
  serve: (term: NodeTerm) => Promise<void>;
  onStandby: (sentence: string | undefined) => void;
}): OwnershipLoop {
  const { node, succession, self, serve, onStandby } = parts;
  const { log, termination } = parts.context;
  const path = handoverPath(node.lockPath);
  /** Pods of previous owners. An agent that restarts in one of them must not take the node back. */
  const predecessors = new Set<string>();
  let mayAsk = true;
  /** Whether the agent has a more specific reason for its standby than the held lock. */
  let hasReason = false;
  let acquiring: Promise<Pick<Ownership, 'release'>> | undefined;
  let endCurrent = (): Promise<void> => Promise.resolve();

  const standBy = (sentence: string): void => {
    hasReason = true;
    onStandby(sentence);
  };
  const remember = (pods: readonly string[]): void => {
    for (const pod of pods) if (pod !== self.pod) predecessors.add(pod);
  };

  /**
   * Makes one attempt to get the node. The agent connects to the runtime only for an owner that would hand over, because
   * each registration can delay the pods of the node.
   */
  const request = async (owned: AbortSignal): Promise<HandoverAnswer> => {
    const isOwned = (): boolean => owned.aborted;
    const preview = await previewHandover({ path, self, done: owned });
    if (preview.kind !== 'accepted') return preview;
    remember(preview.predecessors);
    await succession.prepare(owned, standBy);
    if (isOwned()) return preview;
    const answer = await requestHandover({ path, self, done: owned });
    if (answer.kind === 'accepted') {
      remember(answer.predecessors);
      log.info({}, 'the current agent accepted the handover');
      await answer.ended;
    }
    if (answer.kind !== 'refused') await pause(OWNER_EXIT_MS, owned);
    if (!isOwned()) await succession.disconnect();
    return answer;
  };

  const requestUntilOwned = async (owned: AbortSignal): Promise<void> => {
    const isOwned = (): boolean => owned.aborted;
    while (!isOwned()) {
      const answer = await request(owned);
      if (isOwned()) return;
      switch (answer.kind) {
        case 'accepted':
          log.warn({}, 'the current agent did not complete the handover; will retry');
          break;
        case 'refused':
          log.warn({ reason: answer.reason }, 'the current agent refused the handover; standing by');
          standBy(`another agent owns this node: ${answer.reason}; taking over when it ends`);
          return;
        case 'silent':
          log.warn({ reason: answer.reason }, 'the current agent does not answer; will retry the handover');
          await pause(UNRESPONSIVE_RETRY_MS, owned);
          break;
        case 'unreachable':
          await pause(UNREACHABLE_RETRY_MS, owned);
      }
    }
  };

  const own = async (): Promise<Pick<Ownership, 'release'>> => {
    const owned = new AbortController();
    hasReason = false;
    const asking = mayAsk ? requestUntilOwned(owned.signal) : Promise.resolve();
    const onWait = (sentence: string): void => {
      log.warn({}, sentence);
      if (mayAsk && !hasReason) onStandby(sentence);
    };
    try {
      return await node.own({ signal: termination, onWait });
    } finally {
      owned.abort();
      await asking;
    }
  };

  /** Resolves with the handover, or with undefined if this agent starts another term. */
  const holdTerm = async (ownership: Pick<Ownership, 'release'>): Promise<Handover | undefined> => {
    const over = new AbortController();
    const handover = Promise.withResolvers<Handover>();
    const problems: string[] = [];
    const stops = createStopStack((part, error) => {
      problems.push(part);
      log.error({ err: error, part }, 'an agent component failed to stop');
    }, STOP_RESERVE_MS);
    let isHandingOver = false;
    let serving: Promise<void> = Promise.resolve();
    let ending: Promise<void> | undefined;
    const end = async (): Promise<void> => {
      socket.stop();
      over.abort();
      await stops.stop();
      await serving.catch(() => undefined);
      // Stops components that were still starting.
      await stops.stop();
      // The term may have ended before it adopted the connection.
      await succession.disconnect();
      // If a component is still running, the lock is held until the process exits.
      if (problems.length === 0 || termination.aborted) ownership.release();
    };
    const endOnce = (): Promise<void> => (ending ??= end());
    endCurrent = endOnce;
    const checked = async (): Promise<void> => {
      await endOnce();
      if (problems.length > 0) throw new Error(`components failed to stop: ${problems.join(', ')}`);
    };

    const socket = createHandoverSocket({
      path,
      predecessors: () => (self.pod === '' ? [...predecessors] : [...predecessors, self.pod]),
      refuse: ({ pod }) =>
        predecessors.has(pod) ? `pod ${pod} has handed this node over before` : undefined,
      async handOver(successor, taken) {
        isHandingOver = true;
        log.info({ successor }, 'handing this node over');
        onStandby(`handing this node over to ${describeAgent(successor)}`);
        try {
          await checked();
          handover.resolve({ successor, taken });
        } catch (error) {
          handover.reject(error);
          throw error;
        }
      },
    });
    await socket.start();
    const { signal } = over;
    if (signal.aborted) return handover.promise;
    onStandby(undefined);
    serving = serve({
      stops,
      signal,
      get isHandingOver() {
        return isHandingOver;
      },
    });
    const nextTerm = serving.then(
      () => (signal.aborted ? handover.promise : undefined),
      (error: unknown) => {
        if (signal.aborted) return handover.promise;
        throw error;
      },
    );
    const outcome = await Promise.race([handover.promise, nextTerm]);
    if (outcome === undefined) await checked();
    return outcome;
  };

  return {
    async run() {
      while (!termination.aborted) {
        acquiring = own();
        const handover = await holdTerm(await acquiring);
        if (handover === undefined) continue;
        const successor = describeAgent(handover.successor);
        log.info({}, `handed this node over to ${successor}; standing by`);
        onStandby(`handed this node over to ${successor}; taking over again if it ends`);
        mayAsk = false;
        await handover.taken;
      }
    },
    async stop() {
      // The lock can become free together with the termination, and then starts one more term.
      await acquiring?.catch(() => undefined);
      await endCurrent();
    },
  };
}

interface Handover {
  readonly successor: AgentIdentity;
  readonly taken: Promise<void>;
}

/** Ends early when the signal aborts. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}
