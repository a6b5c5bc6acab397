import { join } from 'node:path';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import { kubernetesBinary } from '../../harness/control-plane/kubernetes-binary.ts';
import type { SuiteReport, SuiteResult, SuiteScope, RunSuite } from '../../harness/runner/report.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import { prometheusBinary } from '../../harness/telemetry/prometheus.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import { setup as packagePlugin } from '../../harness/plugin/package-plugin.ts';

const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** The kubectl suite: the packaged plugin, run by a real kubectl against a real API server. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note(
      'more policies, doctor, faults of the connection, special clusters, the manual and other shells run by name: npm test -- kubectl',
    );
  await prometheusBinary();
  await foreignResources();
  return await runPluginTests(report, import.meta.dirname, scope);
};

/** Builds the required programs, then runs the vitest configuration of a directory. */
export async function runPluginTests(
  report: SuiteReport,
  directory: string,
  scope: SuiteScope = 'whole',
  within: readonly string[] = [],
): Promise<SuiteResult> {
  // A build can take minutes, which must not count towards a test's timeout.
  await etcdBinaries();
  for (const program of PROGRAMS) await kubernetesBinary(program);
  await kubectlDirectory();
  await helmBinary();
  await helmBinary(3);
  await packagePlugin();
  const args = ['--config', join(directory, 'vitest.config.ts')];
  return await runVitestSuite(report, args, { [SCOPE_VARIABLE]: scope }, within);
}
