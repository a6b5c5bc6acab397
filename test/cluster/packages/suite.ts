import { runPluginTests } from '../kubectl/suite.ts';
import type { RunSuite } from '../../harness/runner/report.ts';

/** The packages suite: the npm package and the plugin's archive, installed outside the checkout. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note("the other ways to install, and the workflows' set-up, run by name: npm test -- packages");
  return await runPluginTests(report, import.meta.dirname, scope);
};
