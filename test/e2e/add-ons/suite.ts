// In each pod, an init container copies code to an `emptyDir`, and none may cause a violation. Files that the
// application, a sidecar or an ephemeral container writes must be denied. The execs are repeated after a
// restart of a container, a killed agent, and a reset of the node.
//
// The pods are stand-ins, with these real parts:
// - Argo CD: `argocd-dex rundex`, copied with `cp -n`.
// - OpenTelemetry: Python with psutil, as a library.
// - Velero and Elastic: the volumes and the copies.
// - CloudNativePG and Argo Workflows: the volumes and the commands.
// - A mesh's sidecar, which mounts a script and its interpreter by `subPath`: none.

import type { RunSuite } from '../../harness/runner/report.ts';
import { runWholeCluster } from '../../harness/whole-cluster/cluster-run.ts';
import { buildAddOnImages } from './images.ts';

/** Add-ons whose init containers copy code to a volume, under `protect cluster` and through a reset of the node. */
export const run: RunSuite = async (report) =>
  await runWholeCluster('add-ons', report, { images: await buildAddOnImages(), withoutCollector: true });
