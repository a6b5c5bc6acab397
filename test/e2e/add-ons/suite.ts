import type { RunSuite } from '../../harness/runner/report.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';
import { buildAddOnImages } from './images.ts';

/** Add-ons whose init containers copy code to a volume, under `protect cluster` and through a reset of the node. */
export const run: RunSuite = async (report) =>
  await runWholeCluster('add-ons', report, { images: await buildAddOnImages(), withoutCollector: true });
