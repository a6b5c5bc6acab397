import type { RunSuite } from '../../harness/runner/report.ts';
import { run as runArm64 } from '../arm64/suite.ts';
import { runPlatformBoots } from '../runtime/suite.ts';

/** The short form of the `runtime` and `arm64` suites on the platforms that `npm test` leaves out. */
export const run: RunSuite = async (report) => {
  await runPlatformBoots(report);
  return await runArm64(report, 'part');
};
