// The default certificate mode runs on a tainted node, with the CSI driver from its own chart. cert-manager's
// controllers and CA injector run in a small program built from its Go packages, without its webhook.

import { join } from 'node:path';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';

/** Installs the chart with cert-manager on a real node, and with both major versions of Helm on a control plane. */
export const run: RunSuite = async (report) => {
  await helmBinary(3);
  // This also prepares the control plane and the plugin for the other tests.
  await runWholeCluster('cert-manager', report, { certManager: true });
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')]);
};
