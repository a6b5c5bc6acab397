import { join } from 'node:path';
import { helmBinary } from '../chart/helm-binary.ts';
import { etcdBinaries } from '../cluster/etcd-binary.ts';
import { kubernetesBinary } from '../cluster/kubernetes-binary.ts';
import type { SuiteReport, SuiteResult, SuiteScope, RunSuite } from '../suites/report.ts';
import { SCOPE_VARIABLE } from '../suites/scope.ts';
import { runVitestSuite } from '../suites/vitest-suite.ts';
import { printProgress } from '../vm/progress.ts';
import { kubectlDirectory } from './kubectl-binary.ts';
import { setup as packagePlugin } from './package-plugin.ts';

const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** The kubectl suite: the packaged plugin, run by a real kubectl against a real API server. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note('more policies and more repairs by doctor run by name: npm test -- kubectl');
  return await runPluginTests(report, import.meta.dirname, scope);
};

/** Builds the required programs, then runs the vitest configuration of a directory. */
export async function runPluginTests(
  report: SuiteReport,
  directory: string,
  scope: SuiteScope = 'whole',
): Promise<SuiteResult> {
  // A build can take minutes, which must not count towards a test's timeout.
  await etcdBinaries(printProgress);
  for (const program of PROGRAMS) await kubernetesBinary(program, printProgress);
  await kubectlDirectory(printProgress);
  await helmBinary(printProgress);
  await packagePlugin();
  return await runVitestSuite(report, ['--config', join(directory, 'vitest.config.ts')], {
    [SCOPE_VARIABLE]: scope,
  });
}
