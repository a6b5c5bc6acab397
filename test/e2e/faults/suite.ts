// A pod tries a forbidden program in a loop while a component fails. docs/development/benchmarks.md has the
// method and the results. Further files learn and restrict every kind of workload and container, remove each
// capability of the agent, fill the disk of a node that evicts pods,
// and play the quick start, troubleshooting and the first step of break glass.

import type { RunSuite } from '../../harness/runner/report.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';

/**
 * The long end-to-end suite: documented commands, workload and container kinds, and fault injection without and with
 * the NRI validator. The shortest files run first, so that failures show early.
 */
export const run: RunSuite = async (report) => {
  await runWholeCluster('quick-start', report);
  await runWholeCluster('pipeline', report);
  await runWholeCluster('full-disk', report, { withoutCollector: true });
  await runWholeCluster('workloads', report);
  await runWholeCluster('failed-upgrades', report, { withoutCollector: true });
  await runWholeCluster('no-validator', report);
  return await runWholeCluster('faults', report, { newestContainerd: true, nextAgent: true });
};
