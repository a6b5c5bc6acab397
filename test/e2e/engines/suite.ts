// Gives the images to the tools that users have. RUNTIME_ENFORCER_SUITE selects among these files:
//
// - `stores`: Docker with each of its two image stores, and Podman, pull and load the images, and run them.
// - `scanners`: Trivy and Syft list what the images contain. They have no database of vulnerabilities here.
// - `docker-build`: Docker builds and pushes the images with the README's command, and further builds are interrupted.
//
// All programs are real. The registry is a local one, and the builder's base image is made from Debian's packages.
// QEMU's user mode runs the arm64 images. Only `docker-build` has a network, for Debian's and npm's packages.

import { join } from 'node:path';
import { ARCHITECTURES } from '../../../tools/host/architecture.ts';
import { AGENT } from '../../../tools/release/bundle/agent-program.ts';
import { debianPackages } from '../../../tools/release/images/debian-packages.ts';
import { nodeRuntime } from '../../../tools/release/images/node-runtime.ts';
import { registryTool } from '../../cluster/registry/registry-server.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { isSelected } from '../../harness/whole-cluster/cluster-run.ts';
import { withNamespaces } from './namespaces.ts';
import { dockerRoot, podmanRoot, runcBinary, scannerBinary } from './programs.ts';
import { withAddonFor } from '../../../tools/release/images/cross-build.ts';

export const run: RunSuite = async (report) => {
  await download();
  const groups = [
    { files: ['stores', 'scanners'].filter(isSelected), hasNetwork: false },
    { files: ['docker-build'].filter(isSelected), hasNetwork: true },
  ];
  for (const { files, hasNetwork } of groups.filter((group) => group.files.length > 0)) {
    const args = [
      '--config',
      join(import.meta.dirname, 'vitest.config.ts'),
      ...files.map((name) => `/${name}.image.test.ts`),
    ];
    await withNamespaces({ hasNetwork }, async (within) => await runVitestSuite(report, args, {}, within));
  }
  return report.result();
};

/** Fills the cache with everything that the tests without a network need. */
async function download(): Promise<void> {
  await dockerRoot();
  await podmanRoot();
  await runcBinary();
  await scannerBinary('trivy');
  await scannerBinary('syft');
  await registryTool('docker-registry');
  for (const architecture of ARCHITECTURES) {
    await debianPackages(architecture);
    await nodeRuntime(architecture);
    await withAddonFor(AGENT, architecture);
  }
}
