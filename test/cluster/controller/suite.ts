import { join } from 'node:path';
import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import { kubernetesBinary } from '../../harness/control-plane/kubernetes-binary.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { SCOPE_VARIABLE } from '../../harness/runner/scope.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';

const PROGRAMS = ['kube-apiserver', 'kube-controller-manager', 'kube-scheduler'] as const;

/** The controller suite: the controller's process, webhooks and admission policies against a real control plane. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note(
      'more kills, revoked permissions, authors, reports and histories of applies run by name: npm test -- controller',
    );
  // Building takes minutes, so it happens here with progress output and outside the tests' time limits.
  await etcdBinaries();
  await helmBinary();
  await helmBinary(3);
  if (scope === 'whole') await foreignResources();
  for (const program of PROGRAMS) await kubernetesBinary(program);
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')], {
    [SCOPE_VARIABLE]: scope,
  });
};
