// Only one agent enforces policies on a node: the "owner", which holds the node's lock. This loop requests the node
// from the current owner, runs this agent as the owner, and hands the node over when the next agent asks. The code
// calls one such period of ownership a "term". Outside a term, the agent stands by.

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
/**
 * How long the agent still waits for the node's lock after a handover has failed. The other agent may have exited
 * during the handover, and then the lock is about to become free. New containers stay delayed during this wait.
 */
const OWNER_EXIT_MS = 2_000;
/**
 * Extra time for stopping the components, which is slow on a busy node. A timeout would end the agent before it has
 * stored its last violations.
 */
const STOP_RESERVE_MS = 20_000;

/** A period in which this agent owns the node. */
export interface OwnerPeriod {
  /** The components that run while the agent owns the node. They are stopped before the lock is released. */
  readonly stops: StopStack;
  readonly signal: AbortSignal;
  /** Whether the agent is giving up the node because another agent has requested it. */
  readonly isHandingOver: boolean;
}

export interface OwnershipLoop {
  /**
   * Requests the node from the agent that owns it, and runs `serve`. After handing the node over, it stands by until
   * the new agent exits. Rejects if `serve` rejects, or if a component does not stop cleanly.
   */
  run(): Promise<void>;
  /**
   * Stops the components and releases the node's lock. Call it after the termination signal, or after `run` has
   * rejected.
   */
  stop(): Promise<void>;
}

/**
 * Creates the loop in which this agent takes the node's lock, works while it holds the lock, and gives the lock up when
 * the next agent asks for it. Only the agent with the lock enforces policies.
 * @param serve does the work. If it resolves, the agent releases the lock and takes it again. Its errors are ignored
 *   once the agent has begun to give up the lock.
 * @param onStandby receives the reason why this agent does not hold the lock, or undefined once it holds the lock
 */
export function createOwnershipLoop(parts: {
  context: Pick<RunContext, 'log' | 'termination'>;
  node: SupportedNode;
  succession: Pick<Succession, 'prepare' | 'disconnect'>;
  self: AgentIdentity;
  serve: (term: OwnerPeriod) => Promise<void>;
  onStandby: (sentence: string | undefined) => void;
}): OwnershipLoop {
  const { node, succession, self, serve, onStandby } = parts;
  const { log, termination } = parts.context;
  const path = handoverPath(node.lockPath);
  /**
   * The pods of the agents that owned the node before. An agent that restarts in one of them must not take the node
   * back.
   */
  const predecessors = new Set<string>();
  let mayAsk = true;
  /**
   * Whether the readiness probe already shows a specific reason why this agent is waiting. If so, the general message
   * that another agent holds the node's lock must not replace that reason.
   */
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
   * Asks the running agent once to hand the node over to this agent. It first asks whether that agent would agree, and
   * only then connects to the container runtime. A needless connection is avoided because it can delay the node's pods.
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

  /**
   * Runs `serve` while this agent holds the node's lock. If another agent takes over, it resolves with a `Handover`
   * that names that agent. If `serve` ends by itself, it resolves with undefined, and the caller takes the lock again.
   */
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
      // Call `stop` a second time. `serve` may have started further components while the first call was running.
      await stops.stop();
      // Close the runtime connection that this agent made in order to take over from the previous agent. Normally a
      // component has adopted and closed it by now, but not if this agent stops right after the takeover.
      await succession.disconnect();
      // If a component failed to stop, it may still be writing. So keep the lock until the process exits, or the next
      // agent could write at the same time. After the termination signal, the lock is released in any case.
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
      // An attempt to take the node's lock may still be running, and may succeed just now. Wait for it, so that
      // `endCurrent` releases that lock too.
      await acquiring?.catch(() => undefined);
      await endCurrent();
    },
  };
}

interface Handover {
  readonly successor: AgentIdentity;
  readonly taken: Promise<void>;
}

/** Waits for `ms`, or until the signal aborts. Never rejects. */
async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await delay(ms, undefined, { signal }).catch(() => undefined);
}
