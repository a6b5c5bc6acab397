// Waits until no BPF program can still be using a map value that the agent has replaced. Only then may the agent reuse
// what the value referred to.

import type { Native } from './native.ts';

export interface GracePeriod {
  /** Resolves when every BPF program that is running now has finished. Concurrent callers share one wait. */
  passed(): Promise<void>;
}

export function createGracePeriod(native: Pick<Native, 'waitForReaders'>): GracePeriod {
  let running: Promise<void> | undefined;
  let next: Promise<void> | undefined;

  const start = (): Promise<void> => {
    const wait = native.waitForReaders().finally(() => {
      if (running === wait) running = undefined;
    });
    running = wait;
    return wait;
  };

  return {
    passed() {
      if (running === undefined) return start();
      // A wait that is already running may have started before the caller changed the map, so queue another one.
      next ??= running
        .catch(() => undefined)
        .then(() => {
          next = undefined;
          return start();
        });
      return next;
    },
  };
}
