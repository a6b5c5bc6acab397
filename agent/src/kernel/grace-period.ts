// Waits until the BPF programs that are running now have finished. The agent needs this after it has changed a map,
// because a running program may still hold the old value, such as a policy ID. That ID may be reused only afterwards.

import type { Native } from './native.ts';

export interface GracePeriod {
  /**
   * Resolves when every BPF program that is running now has finished. Calls that are made during a wait share the next
   * wait.
   */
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
      // A wait is already in progress, but it may have begun before the caller changed the map. It would then miss BPF
      // programs that have read the old value since. So start another wait after it.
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
