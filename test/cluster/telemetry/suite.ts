import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { collectorBinary } from '../../harness/telemetry/collector-binary.ts';
import { promtoolBinary } from '../../harness/telemetry/promtool-binary.ts';

/** The telemetry suite: logs and metrics against a real OpenTelemetry Collector and promtool. */
export const run: RunSuite = async (report) => {
  // Building takes minutes, so it happens here with progress output and outside the tests' time limits.
  await collectorBinary();
  await promtoolBinary();
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')]);
};
