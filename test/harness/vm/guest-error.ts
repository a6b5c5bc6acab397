import type { GuestOutput } from './guest-output.ts';
import type { GuestEnd } from './guest-process.ts';

const SHOWN_LINES = 60;

/** A guest stopped without reporting its command's exit code. */
export class GuestError extends Error {
  readonly consoleLog: string;
  readonly output: string;

  constructor(reason: string, guest: { kernel: string }, consoleLog: string, output: string) {
    super(
      [
        `guest with kernel ${guest.kernel}: ${reason}`,
        section('the end of its console', consoleLog),
        section("the end of its command's output", output),
      ].join('\n'),
    );
    this.name = 'GuestError';
    this.consoleLog = consoleLog;
    this.output = output;
  }
}

/** Explains why there is no exit code. */
export function explainEnd(end: GuestEnd, consoleLog: string, output: GuestOutput): string {
  const where = output.readySeconds === undefined ? 'before it had booted' : 'while its command ran';
  if (consoleLog.includes('Kernel panic')) {
    // The end of the console has only the registers and the stack, and not the line that names the fault.
    const causes = consoleLog.match(/(BUG: |Oops: |Kernel panic)[^\r\n]*/g) ?? [];
    return `panicked ${where}: ${causes.join('; ')}`;
  }
  const setupError = /^guest: (.*)$/m.exec(consoleLog);
  if (setupError?.[1] !== undefined) return `could not start: ${setupError[1].trim()}`;
  if (end.timedOut) return `timed out after ${(end.durationMs / 1_000).toFixed(0)} s ${where}`;
  if (end.stderr.trim() !== '') return `QEMU ended ${where}: ${end.stderr.trim()}`;
  return `powered off ${where}`;
}

function section(title: string, text: string): string {
  const lines = text.trimEnd().split('\n').slice(-SHOWN_LINES);
  return [`--- ${title}`, ...lines, '---'].join('\n');
}
