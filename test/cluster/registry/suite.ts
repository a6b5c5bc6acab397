import { join } from 'node:path';
import { helmBinary } from '../../../tools/host/helm-binary.ts';
import { kubectlDirectory } from '../../harness/plugin/kubectl-binary.ts';
import { setup as packagePlugin } from '../../harness/plugin/package-plugin.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { LOOPBACK_ONLY, runVitestSuite } from '../../harness/runner/vitest-suite.ts';
import { registryTool } from './registry-server.ts';

/** The registry suite: the packaged plugin with real registries, and with archives and logins that skopeo writes. */
export const run: RunSuite = async (report) => {
  await registryTool('skopeo');
  await kubectlDirectory();
  await helmBinary();
  await packagePlugin();
  return await runVitestSuite(
    report,
    ['--config', join(import.meta.dirname, 'vitest.config.ts')],
    {},
    LOOPBACK_ONLY,
  );
};
