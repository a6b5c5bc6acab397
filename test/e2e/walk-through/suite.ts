// The first steps lead from learning to a denial and back, with the plugin and with kubectl alone. Status,
// Events and Prometheus must show each step. A pod tries a forbidden program in a loop while
// agents are replaced. A failed test prints the logs of the latest agents, also of those that have exited.
//
// RUNTIME_ENFORCER_SUITE selects a part by the name of its file, such as `pages` for the README and the
// guides, `production`, `team`, `team-chart`, `chart-releases`, `conditions`, `shells` or `updates`.

import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { alertmanagerBinary } from '../../harness/telemetry/prometheus.ts';
import { isSelected, runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';
import { APPLICATIONS } from '../../node/applications/applications.ts';
import { buildImage } from '../../node/applications/images.ts';

/**
 * Tests the first-use workflow from installation to uninstallation. When run by name, the suite also tests node
 * diagnosis and repair with doctor and the debugger, the protection of a namespace, conditions, the commands of the
 * README and the guides, the way to production, also with credentials, a team's releases and its own chart, a cluster without shells,
 * and updates of a protected workload.
 */
export const run: RunSuite = async (report, scope) => {
  const walked = await runWholeCluster('walk-through', report, { scope, withoutCollector: true });
  if (scope === 'whole') {
    await runWholeCluster('namespace', report, { applications: true });
    await foreignResources();
    await runWholeCluster('conditions', report, { applications: true, scope: 'part' });
    await runWholeCluster('production', report, { applications: true });
    await runWholeCluster('credentials', report, { applications: true });
    await alertmanagerBinary();
    await runWholeCluster('team', report, { applications: true });
    await runWholeCluster('team-chart', report, { applications: true, withoutCollector: true });
    await runWholeCluster('chart-releases', report, { applications: true, withoutCollector: true });
    await runWholeCluster('pages', report, { applications: true });
    const npm = APPLICATIONS.filter(({ name }) => name === 'npm');
    await runWholeCluster('shells', report, {
      applications: true,
      images: isSelected('shells') ? await Promise.all(npm.map(buildImage)) : [],
    });
    await runWholeCluster('updates', report);
    await runWholeCluster('node-check', report);
    return await runWholeCluster('doctor', report);
  }
  report.note(
    'to test agent rollouts, workload updates and node diagnosis too, run: npm test -- walk-through',
  );
  return walked;
};
