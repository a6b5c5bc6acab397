import type { RunSuite } from '../../harness/runner/report.ts';
import { runPlatformBoots } from '../runtime/suite.ts';

/** Runs the tests of the `runtime` suite for nodes with systemd, which `npm test` leaves out. */
export const run: RunSuite = async (report) => {
  report.note('containerd 1.7 and arm64 run by name: npm test -- runtime arm64');
  await runPlatformBoots(report);
  return report.result();
};
