import { join } from 'node:path';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import { kubernetesBinary } from '../../harness/control-plane/kubernetes-binary.ts';

/** The Kubernetes programs that the tests start. Shared packages are compiled once. */
const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** The api suite: everything that talks to Kubernetes, against a real control plane of this machine. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note('more agents and writers, revoked permissions and the debugger run by name: npm test -- api');
  // Built here, with progress output and outside the time limit of a test.
  await etcdBinaries();
  await helmBinary();
  for (const program of PROGRAMS) await kubernetesBinary(program);
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')], {
    [SCOPE_VARIABLE]: scope,
  });
};
