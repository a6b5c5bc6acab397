import type { Logger } from '@runtime-enforcer/telemetry/logger';
import type { KernelEnforcer } from '../kernel/enforcer.ts';
import { createPeriodicTask } from '../base/periodic-task.ts';

const POLL_MS = 2_000;
/** While the self-test fails, it runs at every poll. */
const POLLS_PER_TEST = 30;

/** Detects a changed override, a detached program, and an attached program that the kernel does not call. */
export interface EnforcementWatch {
  readonly attached: boolean;
  /** Cause and remedy, while the kernel does not call the attached program. */
  readonly notCalled: string | undefined;
  start(): void;
  stop(): Promise<void>;
}

export function createEnforcementWatch(parts: {
  enforcer: Pick<KernelEnforcer, 'override' | 'attached' | 'selfTest'>;
  log: Logger;
  failures: (place: string) => void;
  /** Called when the override, `attached` or `notCalled` has changed. */
  onChange?: (() => void) | undefined;
  lookMs?: number;
}): EnforcementWatch {
  const { enforcer, log, failures, lookMs = POLL_MS } = parts;
  let override = 'none';
  let attached = true;
  let notCalled: string | undefined;
  let pollsUntilTest = 0;

  const test = async (): Promise<void> => {
    if (!attached) {
      pollsUntilTest = 0;
      notCalled = undefined;
      return;
    }
    if (pollsUntilTest-- > 0) return;
    const now = await enforcer.selfTest();
    if (now !== undefined && notCalled === undefined) log.error({}, now);
    if (now === undefined && notCalled !== undefined) log.info({}, 'the kernel calls the program again');
    const previous = notCalled;
    notCalled = now;
    if (now !== previous) parts.onChange?.();
    pollsUntilTest = now === undefined ? POLLS_PER_TEST - 1 : 0;
  };
  const task = createPeriodicTask({
    intervalMs: lookMs,
    async run() {
      const now = enforcer.override();
      if (now !== override) {
        log.warn({ override: now, before: override }, 'override of this node changed');
        override = now;
        parts.onChange?.();
      }
      const isAttached = await enforcer.attached();
      if (isAttached !== attached) {
        if (isAttached) log.info({}, 'the BPF program is attached again');
        else log.error({}, 'enforcement was removed from this node; restart the agent to restore it');
        attached = isAttached;
        parts.onChange?.();
      }
      await test();
    },
    onFailure(err) {
      failures('enforcement_watch');
      log.debug({ err }, 'failed to read the enforcement state; will retry');
    },
  });

  return {
    get attached() {
      return attached;
    },
    get notCalled() {
      return notCalled;
    },
    start: () => task.schedule(0),
    stop: () => task.stop(),
  };
}
