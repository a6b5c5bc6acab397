import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';

/** Builds, inspects and runs the images of `npm run images`. */
export const run: RunSuite = async (report) =>
  await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')]);
