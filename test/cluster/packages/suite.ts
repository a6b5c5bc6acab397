import { runPluginTests } from '../kubectl/suite.ts';
import type { RunSuite } from '../../harness/runner/report.ts';

/** The packages suite: the npm package and the plugin's archive, installed outside the checkout. */
export const run: RunSuite = async (report) => await runPluginTests(report, import.meta.dirname);
