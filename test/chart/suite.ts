import { join } from 'node:path';
import { etcdBinaries } from '../cluster/etcd-binary.ts';
import { kubernetesBinary } from '../cluster/kubernetes-binary.ts';
import type { RunSuite } from '../suites/report.ts';
import { runVitestSuite } from '../suites/vitest-suite.ts';
import { promtoolBinary } from '../telemetry/promtool-binary.ts';
import { printProgress } from '../vm/progress.ts';
import { foreignResources } from './foreign-resources.ts';
import { helmBinary } from './helm-binary.ts';

/** Checks the rendered chart against the programs, a real API server and promtool. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part') report.note('the documented commands run by name: npm test -- chart');
  // Build the tools first, with progress output and outside the test timeouts.
  await helmBinary(printProgress);
  await promtoolBinary(printProgress);
  await etcdBinaries(printProgress);
  for (const program of ['kube-apiserver', 'kubectl'] as const)
    await kubernetesBinary(program, printProgress);
  await foreignResources(printProgress);
  const omitted = scope === 'part' ? ['--exclude', '**/documents.chart.test.ts'] : [];
  return await runVitestSuite(report, [
    '--config',
    join(import.meta.dirname, 'vitest.config.ts'),
    ...omitted,
  ]);
};
