import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';

/** The archives suite: the plugin's archives for all platforms, installed with krew. */
export const run: RunSuite = async (report) =>
  await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')]);
