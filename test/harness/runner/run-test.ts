import { HostCommandError } from '../../../tools/host/host-command.ts';
import type { SuiteReport } from './report.ts';

/**
 * Runs and reports one test. The failure of a command includes its output.
 *
 * @param remedy a line that is appended to a failure
 */
export async function runTest(
  report: SuiteReport,
  name: string,
  test: () => Promise<unknown>,
  remedy = '',
): Promise<void> {
  const start = performance.now();
  try {
    await test();
    report.passed(name, performance.now() - start);
  } catch (error) {
    report.failed(
      name,
      performance.now() - start,
      `${failureOutput(error).trim()}${remedy && `\n${remedy}`}`,
    );
  }
}

function failureOutput(error: unknown): string {
  if (error instanceof HostCommandError) return `${error.stdout}\n${error.message}`;
  return error instanceof Error ? error.message : String(error);
}
