// Each upgrade runs during a loop of forbidden execs. The upgrade from the last release is also rolled back, with
// temporary monitor mode and a shell command in place. By default, only the oldest and the last release are played.
// RUNTIME_ENFORCER_SUITE selects a release as `from-RELEASE`.

import { join } from 'node:path';
import { ARCHITECTURES, hostArchitecture } from '../../../tools/host/architecture.ts';
import { AGENT } from '../../../tools/release/bundle/agent-program.ts';
import { nodeRuntime } from '../../../tools/release/images/node-runtime.ts';
import { registryTool } from '../../cluster/registry/registry-server.ts';
import { foreignResources } from '../../harness/chart/foreign-resources.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import {
  isSelected,
  prepareWholeCluster,
  runClusterFile,
  runWholeCluster,
} from '../../harness/whole-cluster/cluster-run.ts';
import { cosignBinary } from './cosign-binary.ts';
import { RELEASE_VARIABLE } from './start-release.ts';
import { LAST_RELEASE, testedReleases } from '../../harness/released/releases.ts';
import { withAddonFor } from '../../../tools/release/images/cross-build.ts';

/** The README from its installation on, `npm run release`, upgrades, and the build of the images in a container. */
export const run: RunSuite = async (report) => {
  const files = ['builder', 'signing'].filter(isSelected);
  const publishes = isSelected('published');
  if (publishes || files.length > 0) await preparePublishing();
  const isAnyRelease =
    'RUNTIME_ENFORCER_SUITE' in process.env || process.env['RUNTIME_ENFORCER_UPGRADES'] === 'all';
  const upgraded = testedReleases(isAnyRelease ? 'whole' : 'part').filter(({ name }) =>
    isSelected(`from-${name}`),
  );
  const needs = { released: upgraded };
  await runWholeCluster('published', report, { applications: true });
  for (const { name } of upgraded) {
    const environment = await prepareWholeCluster(needs);
    report.heading(`from ${name}`);
    const file = name === LAST_RELEASE.name ? 'rollback' : 'upgrade';
    await runClusterFile(file, report, { ...environment, [RELEASE_VARIABLE]: name });
  }
  if (files.length === 0) return report.result();
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts'), ...files]);
};

/** The cluster's network reaches no package registry. */
async function preparePublishing(): Promise<void> {
  await registryTool('docker-registry');
  await cosignBinary();
  await foreignResources();
  for (const architecture of ARCHITECTURES.filter((each) => each !== hostArchitecture())) {
    await nodeRuntime(architecture);
    await withAddonFor(AGENT, architecture);
  }
}
