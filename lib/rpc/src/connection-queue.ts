// Limits how many connections to agents are being opened at the same time. In this file, a "turn" is the permission to
// make one attempt to connect. Attempts that ask for no turn are not limited.
//
// Opening a connection takes several milliseconds of CPU time. If a controller that is short of CPU starts thousands at
// once, they all time out. The pings of the established connections then time out too, and everything starts again.
//
// Waiting for an agent that does not answer costs no CPU time and should not hold up other agents. A turn therefore
// expires once the event loop has been idle for a while.

import { performance } from 'node:perf_hooks';

const MAX_OPEN_TURNS = 64;
/**
 * An attempt to connect stops counting towards `MAX_OPEN_TURNS` once the event loop has been idle for this long in
 * total since the attempt began. Such an attempt is assumed to be waiting for its agent, which costs no CPU time.
 */
const SPARE_MS = 250;

/**
 * Lets the next attempt to connect begin. Call it when your attempt has succeeded or failed. Later calls do nothing.
 */
export type EndAttempt = () => void;

export class ConnectionQueue {
  readonly #idleMs: () => number;
  /** The attempts in progress, each with the total idle time that the event loop had when the attempt began. */
  readonly #open = new Map<EndAttempt, number>();
  /** The callbacks of the attempts that wait to begin, oldest first. */
  readonly #waiting = new Set<(endTurn: EndAttempt) => void>();
  #timer: NodeJS.Timeout | undefined;

  /** @param idleMs returns the total idle time of the event loop. Only tests replace it. */
  constructor(idleMs: () => number = () => performance.eventLoopUtilization().idle) {
    this.#idleMs = idleMs;
  }

  /** Resolves when an attempt may begin, or at once when the signal is aborted. */
  async take(signal: AbortSignal): Promise<EndAttempt> {
    const { promise, resolve } = Promise.withResolvers<EndAttempt>();
    const leave = (): void => {
      this.#waiting.delete(resolve);
      resolve(() => undefined);
      this.#grant();
    };
    this.#waiting.add(resolve);
    if (signal.aborted) leave();
    else this.#grant();
    signal.addEventListener('abort', leave);
    const endTurn = await promise;
    signal.removeEventListener('abort', leave);
    return endTurn;
  }

  #grant(): void {
    for (const resolve of this.#waiting) {
      if (this.#open.size >= MAX_OPEN_TURNS) break;
      this.#waiting.delete(resolve);
      const endTurn = (): void => {
        if (this.#open.delete(endTurn)) this.#grant();
      };
      this.#open.set(endTurn, this.#idleMs());
      resolve(endTurn);
    }
    if (this.#waiting.size > 0) {
      this.#timer ??= setInterval(() => this.#expire(), SPARE_MS);
    } else {
      clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }

  #expire(): void {
    const idleMs = this.#idleMs();
    for (const [endTurn, idleAtStartMs] of this.#open) {
      if (idleMs - idleAtStartMs >= SPARE_MS) this.#open.delete(endTurn);
    }
    this.#grant();
  }
}
