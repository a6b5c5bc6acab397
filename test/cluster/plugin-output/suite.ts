import { runPluginTests } from '../kubectl/suite.ts';
import type { RunSuite } from '../../harness/runner/report.ts';

/** Checks that the plugin's output matches the recorded session and escapes control characters. */
export const run: RunSuite = async (report) => await runPluginTests(report, import.meta.dirname);
