import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { formatFlags } from '@runtime-enforcer/flags/command-line';
import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { FLAGS, readDebuggerOptions } from './options.ts';
import { runDebugger } from './program.ts';

const PROGRAM = 'debugger';
const EXIT_FAILED = 1;
const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;

function writeError(line: string): void {
  process.stderr.write(`${PROGRAM}: ${escapeUnprintable(line)}\n`);
}

async function main(args: readonly string[]): Promise<number> {
  if (args.includes('--help')) {
    process.stdout.write(
      `Compares what each agent knows with the API server and with its node's kernel, and reports the differences.\n\nUsage: ${PROGRAM} [flags]\n\n${formatFlags(FLAGS)}`,
    );
    return 0;
  }
  if (args.includes('--version')) {
    process.stdout.write(`${PRODUCT_VERSION}\n`);
    return 0;
  }
  const options = readDebuggerOptions(args, process.env);
  const stopped = new AbortController();
  for (const signal of STOP_SIGNALS) process.once(signal, () => stopped.abort());
  const write = (text: string): void => void process.stdout.write(text);
  return await runDebugger(options, { write, writeError }, stopped.signal);
}

try {
  process.exitCode = await main(process.argv.slice(2));
} catch (error) {
  const hint = error instanceof UsageError ? `; ${PROGRAM} --help lists the flags` : '';
  writeError(`${describeError(error)}${hint}`);
  process.exitCode = EXIT_FAILED;
}
