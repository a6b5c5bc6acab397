import { runPluginTests } from '../kubectl/suite.ts';
import type { RunSuite } from '../../harness/runner/report.ts';

/** Checks that the plugin's output matches the recorded session, escapes control characters, and serves the scripts of earlier releases. */
export const run: RunSuite = async (report, scope) => {
  if (scope === 'part')
    report.note(
      'all command lines of the releases, and control characters in every command, run by name: npm test -- plugin-output',
    );
  return await runPluginTests(report, import.meta.dirname, scope);
};
