// Makes the kernel report which libraries and interpreters containers use during learning, and remembers when that
// reporting began.

import type { FileChecks } from './file-checks.ts';

/** The policy settings whose BPF programs see libraries and interpreters. Learning attaches the same programs. */
const LEARNED_CHECKS = ['libraries', 'denied'] as const;

export interface LoadLearning {
  /**
   * Attaches the BPF programs that report libraries and interpreters. Never rejects: a failure is logged and counted.
   */
  readonly attach: () => Promise<void>;
  /**
   * Returns whether the kernel was already reporting libraries and interpreters at `timeMs` (milliseconds since 1970).
   */
  readonly covers: (timeMs: number) => boolean;
}

export function createLoadLearning(fileChecks: FileChecks): LoadLearning {
  let sinceMs = Infinity;
  const learning: LoadLearning = {
    async attach() {
      fileChecks.require(learning, LEARNED_CHECKS, 'learning');
      try {
        await fileChecks.reconcile();
        sinceMs = Math.min(sinceMs, Date.now());
      } catch {
        // `reconcile` has logged the failure. `sinceMs` stays unchanged, so proposals say that libraries were not
        // learned.
      }
    },
    covers: (timeMs) => timeMs >= sinceMs,
  };
  return learning;
}
