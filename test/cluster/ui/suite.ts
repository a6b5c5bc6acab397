import { runPluginTests } from '../kubectl/suite.ts';
import type { RunSuite } from '../../harness/runner/report.ts';
import { installChromium } from '../../harness/plugin/chromium.ts';

/** The ui suite: the page of the packaged plugin in Chromium, against a real API server. */
export const run: RunSuite = async (report) => {
  await installChromium();
  return await runPluginTests(report, import.meta.dirname);
};
