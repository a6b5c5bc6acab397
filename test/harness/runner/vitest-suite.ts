import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join, relative } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { HostCommandError, runHostCommand } from '../../../tools/host/host-command.ts';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { findFailedCommands } from './failed-commands.ts';
import type { SuiteReport, SuiteResult, SuiteScope } from './report.ts';
import { SCOPE_VARIABLE } from './scope.ts';
import { type UnitFile, parseVitestReport, WHOLE_FILE } from './vitest-results.ts';

/** Runs a command in a network namespace that has only loopback. */
export const LOOPBACK_ONLY = ['unshare', '--net', 'sh', '-c', 'ip link set lo up && exec "$@"', 'sh'];

export async function runUnitSuite(report: SuiteReport): Promise<SuiteResult> {
  return await runVitestSuite(report, ['--project=!features']);
}

/** The tests on the cluster in memory. By name, it plays 200 companies and 200 sequences. */
export async function runFeatureSuite(report: SuiteReport, scope: SuiteScope): Promise<SuiteResult> {
  const env = scope === 'whole' ? { SEEDS: process.env['SEEDS'] ?? '200' } : {};
  return await runVitestSuite(report, ['--project=features'], { ...env, [SCOPE_VARIABLE]: scope });
}

/**
 * Runs vitest. Reports one line for the passed tests of each file, and one for each other test.
 *
 * @param env added to the environment
 * @param within a wrapper command, such as `unshare --net`
 */
export async function runVitestSuite(
  report: SuiteReport,
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  within: readonly string[] = [],
): Promise<SuiteResult> {
  const start = performance.now();
  const { failed: failedBefore } = report.result();
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-unit-'));
  const reportFile = join(directory, 'report.json');
  try {
    const failure = await runVitest(reportFile, args, env, within);
    const text = await readFile(reportFile, 'utf8').catch(() => undefined);
    if (text !== undefined)
      for (const file of parseVitestReport(text)) reportFileResult(file, report, failure);
    if (failure !== undefined && (text === undefined || report.result().failed === failedBefore)) {
      report.failed('vitest', performance.now() - start, failure);
    }
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
  return report.result();
}

async function runVitest(
  reportFile: string,
  args: readonly string[],
  env: Readonly<Record<string, string>>,
  within: readonly string[],
): Promise<string | undefined> {
  try {
    // Only the default reporter prints the errors of hooks.
    const output = [
      '--silent=passed-only',
      '--reporter=json',
      `--outputFile.json=${reportFile}`,
      '--reporter=default',
    ];
    const [program = 'vitest', ...words] = [...within, 'vitest', 'run', ...output, ...args];
    await runHostCommand([program, ...words], { cwd: REPOSITORY, env });
    return undefined;
  } catch (error) {
    if (!(error instanceof HostCommandError)) return String(error);
    return stripVTControlCharacters(`${error.message}\n${error.stdout}`);
  }
}

/** @param failure vitest's output, if it failed */
function reportFileResult({ path, outcomes }: UnitFile, report: SuiteReport, failure = ''): void {
  const file = relative(REPOSITORY, path);
  const passed = outcomes.filter((test) => test.outcome === 'passed');
  if (passed.length > 0) {
    const durationMs = passed.reduce((sum, test) => sum + test.durationMs, 0);
    report.passed(file, durationMs, passed.length);
  }
  // Vitest reports the tests after a failed set-up as skipped too.
  const hasFailure = outcomes.some((test) => test.outcome === 'failed');
  const whySkipped = hasFailure ? 'not run; see the failure in its file' : 'left out by its author';
  for (const test of outcomes) {
    if (test.outcome === 'failed') {
      const testName = test.name === WHOLE_FILE ? undefined : test.name;
      const commands = findFailedCommands(failure, basename(path), testName);
      report.failed(
        `${file}: ${test.name}`,
        test.durationMs,
        [test.message || failure, ...commands].join('\n'),
      );
    } else if (test.outcome === 'skipped') report.skipped(`${file}: ${test.name}`, whySkipped);
  }
}
