export interface SuiteResult {
  name: string;
  passed: number;
  failed: number;
  skipped: number;
  failures: readonly Failure[];
}

export interface Failure {
  /** The preceding heading, such as the kernel, or an empty string. */
  heading: string;
  test: string;
  message: string;
}

/** `whole` when a suite is selected by name. With `part` it may omit slow tests, and prints a note about them. */
export type SuiteScope = 'whole' | 'part';

/** The type of a suite module's `run` export. */
export type RunSuite = (report: SuiteReport, scope: SuiteScope) => Promise<SuiteResult>;

/** Prints and counts the results of a suite. */
export interface SuiteReport {
  /** A heading, such as the kernel that the next tests run on. Counts nothing. */
  heading(title: string): void;
  /** Prints a line without counting a test. */
  note(line: string): void;
  /** @param tests the number of tests that the line represents; 1 by default */
  passed(name: string, durationMs: number, tests?: number): void;
  /** @param message may have several lines */
  failed(name: string, durationMs: number, message: string): void;
  skipped(name: string, reason: string): void;
  result(): SuiteResult;
}

/** @param write receives lines without a newline */
export function createSuiteReport(name: string, write: (line: string) => void): SuiteReport {
  const failures: Failure[] = [];
  const result: SuiteResult = { name, passed: 0, failed: 0, skipped: 0, failures };
  let heading = '';
  return {
    heading(title) {
      heading = title;
      write(`▸ ${title}`);
    },
    note: (line) => write(`  ${line}`),
    passed(test, durationMs, tests = 1) {
      result.passed += tests;
      write(`  ✔ ${test} (${tests === 1 ? '' : `${tests} tests, `}${milliseconds(durationMs)})`);
    },
    failed(test, durationMs, message) {
      result.failed++;
      failures.push({ heading, test, message });
      write(`  ✖ ${test} (${milliseconds(durationMs)})`);
      for (const line of message.trimEnd().split('\n')) write(`      ${line}`);
    },
    skipped(test, reason) {
      result.skipped++;
      write(`  - ${test} skipped: ${reason}`);
    },
    result: () => ({ ...result, failures: [...failures] }),
  };
}

export interface EndedSuite {
  result: SuiteResult;
  durationMs: number;
}

/** Lines of a failure's message that the summary repeats. */
const SUMMARY_LINES = 30;

/** Lists the duration of each suite and repeats every failure, because CI often keeps only the end of the output. */
export function summaryLines(suites: readonly EndedSuite[]): string[] {
  const width = Math.max(0, ...suites.map(({ result }) => result.name.length));
  const lines = suites.map(
    ({ result, durationMs }) =>
      `${result.failed > 0 ? '✖' : '✔'} ${result.name.padEnd(width)} ${seconds(durationMs).padStart(8)}  ${counts(result)}`,
  );
  for (const { result } of suites) {
    for (const { heading, test, message } of result.failures) {
      lines.push('', ['✖', result.name, ...(heading === '' ? [] : ['›', heading]), '›', test].join(' '));
      const text = message.trimEnd().split('\n');
      for (const line of text.slice(0, SUMMARY_LINES)) lines.push(`    ${line}`);
      if (text.length > SUMMARY_LINES) lines.push(`    … ${text.length - SUMMARY_LINES} more lines above`);
    }
  }
  return lines;
}

/** `N passed, N failed, N skipped`. */
export function counts(result: Pick<SuiteResult, 'passed' | 'failed' | 'skipped'>): string {
  return `${result.passed} passed, ${result.failed} failed, ${result.skipped} skipped`;
}

/** Formats a duration, such as `12.3 s`. */
export function seconds(durationMs: number): string {
  return `${(durationMs / 1_000).toFixed(1)} s`;
}

function milliseconds(durationMs: number): string {
  return `${Math.round(durationMs).toLocaleString('en')} ms`;
}
