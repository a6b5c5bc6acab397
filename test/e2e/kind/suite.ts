// `npm test -- kind` builds kind from its Go module, and runs it with Debian's Podman in a guest. The steps of
// `npm run demo:kind` create a control plane and a worker, build and load the images, and check both nodes.
//
// The installation does not use kind's own control plane. Under emulation, that API server exceeds its time
// limit for a write during `helm install`. So the suite ends it, and connects kind's two node containers,
// with their kubelet configuration, to a control plane on the host. Then:
//
// - The first node joins. The demo checks it, installs the chart and denies a program, twice. The chart gets
//   higher CPU limits, and no value for kind. The tests' toolbox stands in for the image busybox.
// - A Job waits for the worker, which joins with the startup taint and without the agent's image. A pod that
//   bypasses the scheduler runs unchecked there. The Job must wait until the agent has started, and its first
//   forbidden exec must be denied.
// - An exec is denied on each node. It must be counted once, for that node.
//
// The node image is not kind's, because the tests use no registry. It has Debian's systemd and containerd,
// the tests' Kubernetes programs, the same mounts, and a similar OCI hook. The cluster has no kindnet,
// kube-proxy and CoreDNS; the host routes and resolves in their place.
//
// Other suites cover a node without securityfs, one in its own PID namespace, and `agent.mountBpfFs`.

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { buildTestImages } from '../../harness/images/build.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { createRunDirectory } from '../../harness/vm/run-directory.ts';
import { preparePrograms, runClusterFile } from '../../harness/whole-cluster/cluster-run.ts';
import { createCollectorImage } from '../../harness/whole-cluster/collector-image.ts';
import { DISK_VARIABLE } from '../../harness/whole-cluster/whole-cluster.ts';
import { laptopDisk } from './laptop-disk.ts';
import { ARCHIVES_VARIABLE, LOAD_VARIABLE } from './names.ts';

/** The kind suite: two nodes on one kernel, created by kind with Podman in a guest. */
export const run: RunSuite = async (report) => {
  await preparePrograms();
  const directory = await createRunDirectory();
  try {
    const disk = await laptopDisk([...(await buildTestImages()), await createCollectorImage(directory)]);
    const archives = join(directory, 'images');
    const printed = await runHostCommand(['npm', 'run', 'images', '--', '--output', archives], {
      cwd: REPOSITORY,
    });
    return await runClusterFile('kind', report, {
      [DISK_VARIABLE]: disk,
      [ARCHIVES_VARIABLE]: archives,
      [LOAD_VARIABLE]: /^.* kind load .*/m.exec(printed)?.[0] ?? 'false',
    });
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
};
