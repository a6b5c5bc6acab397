import { writeSync } from 'node:fs';

const STANDARD_OUTPUT = 1;

/** Runs the demo and exits, even if children or connections remain. On failure it prints the reason and exits with 1. */
export async function runAndExit(run: () => Promise<void>): Promise<never> {
  try {
    await run();
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error);
    // Buffered output would be lost on exit.
    writeSync(STANDARD_OUTPUT, `\nA step failed: ${message}\n`);
    process.exit(1);
  }
  process.exit(0);
}
