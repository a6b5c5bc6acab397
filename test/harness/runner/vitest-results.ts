/** The name of a failure that belongs to no test. */
export const WHOLE_FILE = 'the file';

/** The result of a test, or of a file that could not run. */
export type UnitOutcome =
  | { outcome: 'passed'; name: string; durationMs: number }
  | { outcome: 'failed'; name: string; durationMs: number; message: string }
  | { outcome: 'skipped'; name: string };

export interface UnitFile {
  /** Absolute path. */
  path: string;
  outcomes: readonly UnitOutcome[];
}

interface JsonAssertion {
  fullName: string;
  status: string;
  duration?: number | null;
  failureMessages?: readonly string[] | null;
}

interface JsonFile {
  name: string;
  status: string;
  message?: string;
  assertionResults: readonly JsonAssertion[];
}

/**
 * Parses vitest's JSON report. A file that fails to load, or whose hook fails, counts as one more failed test. The
 * report omits the errors of hooks.
 *
 * @throws SyntaxError or TypeError for a malformed report
 */
export function parseVitestReport(text: string): UnitFile[] {
  const report = JSON.parse(text) as { testResults: readonly JsonFile[] };
  return report.testResults.map((file) => {
    const outcomes = file.assertionResults.map(outcomeOf);
    if (file.status === 'failed' && outcomes.every(({ outcome }) => outcome !== 'failed')) {
      outcomes.push({ outcome: 'failed', name: WHOLE_FILE, durationMs: 0, message: file.message ?? '' });
    }
    return { path: file.name, outcomes };
  });
}

function outcomeOf(test: JsonAssertion): UnitOutcome {
  const durationMs = test.duration ?? 0;
  switch (test.status) {
    case 'passed':
      return { outcome: 'passed', name: test.fullName, durationMs };
    case 'failed': {
      const message = (test.failureMessages ?? []).join('\n');
      return { outcome: 'failed', name: test.fullName, durationMs, message };
    }
    default:
      return { outcome: 'skipped', name: test.fullName };
  }
}
