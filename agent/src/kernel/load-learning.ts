// Makes the kernel report the libraries and interpreters of learned containers, and remembers since when it does.

import type { FileChecks } from './file-checks.ts';

/** The settings whose hooks report libraries and interpreters. */
const LEARNED_CHECKS = ['libraries', 'denied'] as const;

export interface LoadLearning {
  /** Resolves when the programs are attached, or have failed. A failure is logged and counted. */
  readonly attach: () => Promise<void>;
  /** Whether the programs were attached at a time, in milliseconds since 1970. */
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
        // After a failure, proposals report that libraries were not learned.
      }
    },
    covers: (timeMs) => timeMs >= sinceMs,
  };
  return learning;
}
