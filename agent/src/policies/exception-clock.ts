// Ends the exceptions of policies when their `until` time has passed. If an exception only switches to monitor mode,
// the kernel ends it by itself. But if an exception allows further programs, the agent must remove them from the
// kernel.
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { CountFailure } from '../kernel/failures.ts';
import { isOutdated } from './exception-rules.ts';
import type { PolicyEntry } from './policy-entry.ts';

/**
 * How often the agent checks whether an exception has ended. It does not set one long timer for the end time, because
 * that timer would fire at the wrong time if the wall clock were changed or the machine were suspended.
 */
const CLOCK_CHECK_MS = 1_000;
const RETRY_MS = 10_000;

interface ExceptionClockParts {
  /** Recomputes the rules of a policy after one of its exceptions has ended. */
  readonly update: (entry: PolicyEntry) => Promise<void>;
  /**
   * Corrects the times at which the kernel ends temporary monitor mode, if the wall clock has been changed. May throw.
   */
  readonly followClock: () => void;
  readonly log: Logger;
  readonly countFailure: CountFailure;
}

export class ExceptionClock {
  readonly #parts: ExceptionClockParts;
  /**
   * The policies that have exceptions for containers of this node. Each value is the earliest `performance.now()` time
   * at which the agent may again try to remove the policy's ended exceptions. It delays the retry after a failure.
   */
  readonly #watched = new Map<PolicyEntry, number>();
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(parts: ExceptionClockParts) {
    this.#parts = parts;
  }

  /**
   * Starts checking a policy for ended exceptions. The checks continue while any exception of the policy applies on
   * this node, even after the policy is deleted.
   */
  watch(entry: PolicyEntry): void {
    if (this.#isStopped) return;
    if (!this.#watched.has(entry)) this.#watched.set(entry, 0);
    this.#schedule(0);
  }

  stop(): void {
    this.#isStopped = true;
    this.#watched.clear();
    clearTimeout(this.#timer);
  }

  #schedule(delayMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#check(), delayMs).unref();
  }

  #check(): void {
    try {
      this.#parts.followClock();
    } catch (err) {
      this.#parts.countFailure('policy_word');
      this.#parts.log.error({ err }, 'failed to update when temporary monitor mode ends; will retry');
    }
    const nowMs = Date.now();
    let delayMs = CLOCK_CHECK_MS;
    for (const [entry, notBeforeMs] of this.#watched) {
      const rules = Array.from(entry.rules.values()).filter(
        ({ current, wanted }) => (current?.resolution ?? wanted.resolution) !== undefined,
      );
      if (rules.length === 0) this.#watched.delete(entry);
      let isDue = false;
      for (const { current } of rules) {
        if (isOutdated(current, nowMs)) isDue = true;
        else delayMs = Math.min(delayMs, (current?.resolution?.untilMs ?? Infinity) - nowMs);
      }
      if (isDue && performance.now() >= notBeforeMs) void this.#update(entry);
    }
    if (this.#watched.size > 0) this.#schedule(delayMs);
  }

  async #update(entry: PolicyEntry): Promise<void> {
    this.#watched.set(entry, Infinity);
    let notBeforeMs = 0;
    try {
      await this.#parts.update(entry);
    } catch (err) {
      notBeforeMs = performance.now() + RETRY_MS;
      this.#parts.countFailure('exception_end');
      this.#parts.log.error({ err, policy: entry.key }, 'failed to end an exception; will retry');
    }
    if (this.#watched.has(entry)) this.#watched.set(entry, notBeforeMs);
  }
}
