import { join } from 'node:path';
import { etcdBinaries } from '../../harness/control-plane/etcd-binary.ts';
import { kubernetesBinary } from '../../harness/control-plane/kubernetes-binary.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { alertmanagerBinary, prometheusBinary } from '../../harness/telemetry/prometheus.ts';
import { promtoolBinary } from '../../harness/telemetry/promtool-binary.ts';
import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import { helmBinary } from '../../../tools/host/helm-binary.ts';

/** Checks the rendered chart against the programs, a real API server and promtool. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note(
      'the documented commands, the routes of alerts, the upgrades of the FlowSchema and the migration from Kubewarden run by name: npm test -- chart',
    );
  // Build the tools first, with progress output and outside the test timeouts.
  await helmBinary();
  await promtoolBinary();
  await prometheusBinary();
  if (scope === 'whole') await alertmanagerBinary();
  await etcdBinaries();
  for (const program of ['kube-apiserver', 'kubectl'] as const) await kubernetesBinary(program);
  await foreignResources();
  const omitted =
    scope === 'part' ? ['--exclude', '**/{documents,routes,flow-control,kubewarden}.chart.test.ts'] : [];
  return await runVitestSuite(report, [
    '--config',
    join(import.meta.dirname, 'vitest.config.ts'),
    ...omitted,
  ]);
};
