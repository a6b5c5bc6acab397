import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { alertmanagerBinary } from '../../harness/telemetry/prometheus.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';

/** From a denial on a node, through Prometheus and Alertmanager, to a team's chat. */
export const run: RunSuite = async (report) => {
  // The cluster runs without access to the network.
  await alertmanagerBinary();
  await foreignResources();
  return await runWholeCluster('alerts', report, { applications: true });
};
