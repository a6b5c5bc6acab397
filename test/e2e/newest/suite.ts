// The walk-through and the test of init containers, with the newest Kubernetes, its kubelet, and the newest containerd.
// The first run builds these programs from their Go modules.

import { NEWEST_KUBERNETES } from '../../harness/control-plane/kubernetes-binary.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';
import { buildAddOnImages } from '../add-ons/images.ts';

const NEWEST = { kubernetes: NEWEST_KUBERNETES, newestContainerd: true, withoutCollector: true } as const;

export const run: RunSuite = async (report) => {
  await runWholeCluster('walk-through', report, NEWEST);
  return await runWholeCluster('add-ons', report, { ...NEWEST, images: await buildAddOnImages() });
};
