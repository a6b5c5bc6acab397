import type { SuiteReport } from './report.ts';

export interface PartReport extends SuiteReport {
  /** Call once when the part has finished. */
  end(): void;
}

/** Creates reports for concurrent parts. The first unfinished part prints immediately; later parts are buffered. */
export function createPartReports(report: SuiteReport, parts: number): PartReport[] {
  const buffered: (() => void)[][] = Array.from({ length: parts }, () => []);
  const ended = new Set<number>();
  let turn = 0;
  const emit = (part: number, print: () => void): void => {
    if (part === turn) print();
    else buffered[part]?.push(print);
  };
  const advance = (): void => {
    while (ended.has(turn)) {
      turn++;
      for (const print of buffered[turn] ?? []) print();
    }
  };
  return buffered.map((_, part) => ({
    heading: (title) => emit(part, () => report.heading(title)),
    note: (line) => emit(part, () => report.note(line)),
    passed: (name, durationMs, tests) => emit(part, () => report.passed(name, durationMs, tests)),
    failed: (name, durationMs, message) => emit(part, () => report.failed(name, durationMs, message)),
    skipped: (name, reason) => emit(part, () => report.skipped(name, reason)),
    result: () => report.result(),
    end: () => {
      ended.add(part);
      advance();
    },
  }));
}

/** Runs parts concurrently and reports them in order. Rejects as soon as one part rejects. */
export async function runParts<Part>(
  parts: readonly Part[],
  concurrency: number,
  report: SuiteReport,
  run: (part: Part, report: SuiteReport) => Promise<unknown>,
): Promise<void> {
  const reports = createPartReports(report, parts.length);
  const waiting = parts.map((part, index) => ({ part, turn: reports[index] }));
  const work = async (): Promise<void> => {
    for (let next = waiting.shift(); next?.turn !== undefined; next = waiting.shift()) {
      await run(next.part, next.turn);
      next.turn.end();
    }
  };
  await Promise.all(Array.from({ length: concurrency }, work));
}
