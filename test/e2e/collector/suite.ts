// The chart's bundled collector on a whole cluster. Its image is a stand-in for the upstream one, with only
// the components that the chart uses. Building it takes minutes, so `npm test` leaves this suite out.

import type { RunSuite } from '../../harness/runner/report.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';

export const run: RunSuite = async (report) => await runWholeCluster('collector', report);
