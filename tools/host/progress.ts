/** A callback that reports progress. It receives one line that describes the current step. */
export type Progress = (line: string) => void;

/** Writes progress lines to stderr, so that they never mix with a program's results on stdout. */
export function printProgress(line: string): void {
  process.stderr.write(`· ${line}\n`);
}
