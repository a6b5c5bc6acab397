import { join } from 'node:path';
import type { RunSuite } from '../../harness/runner/report.ts';
import { runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { hostArchitecture } from '../../../tools/host/architecture.ts';
import { buildGate } from '../../../tools/release/images/gate-build.ts';
import {
  NRI_MODULES,
  nriRuntimeBinary,
  type NriVersion,
} from '../../harness/nri-runtime/nri-runtime-binary.ts';

/**
 * The nri suite: the agent's plugin and the gate against the runtime side of NRI that containerd and CRI-O are built
 * with. The gate is the real program, in a directory that stands for the node's root.
 */
export const run: RunSuite = async (report) => {
  for (const version of Object.keys(NRI_MODULES) as NriVersion[]) {
    await nriRuntimeBinary(version);
  }
  await buildGate(hostArchitecture());
  return await runVitestSuite(report, ['--config', join(import.meta.dirname, 'vitest.config.ts')]);
};
