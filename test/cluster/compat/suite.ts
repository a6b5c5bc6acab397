import { join } from 'node:path';
import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import type { SuiteReport, RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import {
  KUBERNETES_VARIABLE,
  kubernetesBinary,
  mutatingPolicyVersion,
  NEWEST_KUBERNETES,
} from '../../harness/control-plane/kubernetes-binary.ts';

/** The oldest and the newest Kubernetes that the product supports. */
const VERSIONS = ['1.31.14', NEWEST_KUBERNETES];

/** Tests that depend on the API server's version: CRD validation, watches, admission policies and the chart. */
const TESTS: readonly (readonly string[])[] = [
  [configOf('api'), ...['custom-resources', 'admission', 'reflector'].map((name) => `/${name}.api.test.ts`)],
  [configOf('chart'), '/installation.chart.test.ts'],
  [configOf('controller'), '/webhooks.api.test.ts'],
];
const MUTATING_TESTS = [configOf('controller'), '/admission-policies.api.test.ts'];

/** The compat suite runs these tests against other API servers than the default one. */
export const run: RunSuite = async (report) => {
  await etcdBinaries();
  await helmBinary();
  await foreignResources();
  for (const version of VERSIONS) {
    report.heading(`Kubernetes ${version}`);
    if (!(await isBuilt(version, report))) continue;
    const tests = mutatingPolicyVersion(version) === undefined ? TESTS : [...TESTS, MUTATING_TESTS];
    for (const test of tests) await runVitestSuite(report, test, { [KUBERNETES_VARIABLE]: version });
  }
  return report.result();
};

function configOf(directory: string): string {
  return `--config=${join(import.meta.dirname, '..', directory, 'vitest.config.ts')}`;
}

/** One version that cannot be built must not keep the others from being tested. */
async function isBuilt(version: string, report: SuiteReport): Promise<boolean> {
  const start = performance.now();
  try {
    await kubernetesBinary('kube-apiserver', version);
    return true;
  } catch (error) {
    report.failed(`kube-apiserver ${version} is built`, performance.now() - start, String(error));
    return false;
  }
}
