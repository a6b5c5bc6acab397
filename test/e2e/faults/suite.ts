// A pod tries a forbidden program in a loop while a component fails. docs/development/benchmarks.md has the
// method. Further files learn and restrict every kind of workload and container, remove each
// capability of the agent, fill the disk of a node that evicts pods, upgrade beside a pod that is slow to stop,
// and play the quick start, troubleshooting and the pauses of break glass. The files gate-* show that a protected
// container waits while its node has no agent, and that the gate keeps no node down.

import type { RunSuite } from '../../harness/runner/report.ts';
import { LAST_RELEASE, LAST_WITHOUT_GATE } from '../../harness/released/releases.ts';
import {
  isSelected,
  prepareWholeCluster,
  runClusterFile,
  runWholeCluster,
} from '../../harness/whole-cluster/cluster-run.ts';

const PLAIN = { withoutCollector: true } as const;

/**
 * The long end-to-end suite: documented commands, workload and container kinds, and fault injection without and with
 * the NRI validator. The shortest files run first, so that failures show early.
 */
export const run: RunSuite = async (report) => {
  await runWholeCluster('quick-start', report);
  await runWholeCluster('pipeline', report);
  await runWholeCluster('full-disk', report, PLAIN);
  await runWholeCluster('slow-stop', report, PLAIN);
  await runWholeCluster('workloads', report);
  await runWholeCluster('failed-upgrades', report, PLAIN);
  await runWholeCluster('gate-events', report, PLAIN);
  if (isSelected('gate-events-newest')) {
    report.heading('with the newest containerd');
    await runClusterFile(
      'gate-events',
      report,
      await prepareWholeCluster({ ...PLAIN, newestContainerd: true }),
    );
  }
  await runWholeCluster('gate-control', report, { ...PLAIN, released: [LAST_WITHOUT_GATE] });
  await runWholeCluster('gate-upgrades', report, { ...PLAIN, released: [LAST_RELEASE] });
  await runWholeCluster('gate-resets', report, { ...PLAIN, hasJournal: true });
  await runWholeCluster('gate-daemon-sets', report, PLAIN);
  await runWholeCluster('gate-outage', report, PLAIN);
  return await runWholeCluster('faults', report, { newestContainerd: true, nextAgent: true });
};
