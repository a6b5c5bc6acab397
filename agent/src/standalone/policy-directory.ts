// Watches the policy files in a directory, and reports their changes in order. It uses file system notifications, and
// also polls, because not every file system sends them.

import { setTimeout as delay } from 'node:timers/promises';
import { createDirectoryWatch } from '@runtime-enforcer/certs/directory-watch';
import type { Logger } from '@runtime-enforcer/telemetry/logger';
import { CommandError } from '../base/command-error.ts';
import type { AgentCounters } from '../base/metrics.ts';
import { problemOf } from '../base/bounded-file.ts';
import { createPeriodicTask } from '../base/periodic-task.ts';
import { createDirectoryScan, DEBOUNCE_MS, type FileChange, type ScanResult } from './directory-scan.ts';

/** The shortest interval at which the directory is polled. */
const RESCAN_MS = 500;
/**
 * The fraction of the time that may be spent polling. A large directory is therefore scanned less often, but the pause
 * between two scans never exceeds `RESCAN_MAX_MS`.
 */
const MAX_SCAN_SHARE = 0.05;
const RESCAN_MAX_MS = 10_000;
/** Notifications within this time cause one scan. */
const COALESCE_MS = 20;

export interface PolicyDirectory {
  /**
   * Starts watching, and resolves when `onChanges` has processed the existing files. Rejects with a
   * {@link CommandError} if the directory cannot be read. If reading fails later, the policies stay as they are.
   */
  start(): Promise<void>;
  /** Stops watching, and resolves when a running call of `onChanges` has finished. */
  stop(): Promise<void>;
}

/**
 * Creates the watcher of a policy directory.
 * @param options.onChanges receives the changed files; it is not called again until it has resolved, and must not
 * reject
 */
export function createPolicyDirectory(options: {
  directory: string;
  onChanges: (changes: readonly FileChange[]) => Promise<void>;
  /** Called once, after `onChanges` has processed the existing files and before it gets any later change. */
  onScanned?: () => Promise<void>;
  log: Logger;
  counters: AgentCounters;
}): PolicyDirectory {
  const { directory, onChanges, log, counters } = options;
  const files = createDirectoryScan(directory);
  let isStarted = false;
  let lastProblem = '';

  const watch = createDirectoryWatch(directory, () => {
    if (isStarted) task.schedule(COALESCE_MS);
  });

  const scan = async (): Promise<ScanResult> => {
    // The watch starts before the scan, so that no change is missed.
    if (!(await watch.follow()))
      log.debug({ directory }, 'watching the policy directory failed; falling back to polling');
    const result = await files.scan();
    if (result.changes.length > 0) await onChanges(result.changes);
    return result;
  };

  const reportProblem = (problem: string): void => {
    if (problem === lastProblem) return;
    lastProblem = problem;
    if (problem === '') {
      log.info({ directory }, 'reading the policy directory works again');
    } else {
      counters.add('policy_files_unreadable');
      log.error({ directory, problem }, 'reading the policy directory failed; the policies stay unchanged');
    }
  };

  const task = createPeriodicTask({
    intervalMs: RESCAN_MAX_MS,
    async run() {
      const startedAt = performance.now();
      const { changing, partial, tooMany } = await scan();
      reportProblem(tooMany ? 'it has too many files; put several policies into each file' : '');
      if (partial) task.schedule(0);
      else if (changing) task.schedule(DEBOUNCE_MS);
      else task.schedule(Math.max(RESCAN_MS, (performance.now() - startedAt) / MAX_SCAN_SHARE));
    },
    onFailure(error) {
      reportProblem(problemOf(error));
      task.schedule(RESCAN_MS);
    },
  });

  return {
    async start() {
      try {
        for (let result = await scan(); result.changing || result.partial; result = await scan()) {
          if (!result.partial) await delay(DEBOUNCE_MS);
        }
      } catch (cause) {
        throw new CommandError(
          `cannot read the policy directory ${directory}: ${problemOf(cause)}; --policy-dir names a directory of YAML files`,
          { cause },
        );
      }
      await options.onScanned?.();
      isStarted = true;
      // Picks up changes made during the first scan.
      task.schedule(COALESCE_MS);
    },
    async stop() {
      watch.close();
      await task.stop();
    },
  };
}
