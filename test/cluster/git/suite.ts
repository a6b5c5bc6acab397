import { printProgress } from '../../../tools/host/progress.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { LOOPBACK_ONLY } from '../../harness/runner/vitest-suite.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { runPluginTests } from '../kubectl/suite.ts';
import { argoCdBinary, redisCommand } from './argo-cd.ts';
import { installOpenTofu } from './opentofu.ts';

/** The git suite: a real Argo CD, Helm 4, OpenTofu and a stand-in for Flux apply the chart and the policies. */
export const run: RunSuite = async (report) => {
  await argoCdBinary(printProgress);
  await redisCommand(printProgress);
  // The tests have no network to fetch its packages.
  await installOpenTofu(await createRunDirectory());
  // The application controller serves its metrics on all addresses.
  return await runPluginTests(report, import.meta.dirname, 'whole', LOOPBACK_ONLY);
};
