import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';

const USAGE_EXIT_CODE = 2;

/**
 * Runs the main function of an npm script, and handles `--help`. It prints an error without a stack trace, and adds the
 * usage if the arguments were wrong.
 */
export async function runScript(name: string, usage: string, main: () => Promise<void>): Promise<void> {
  if (process.argv.includes('--help')) {
    console.log(usage);
    return;
  }
  try {
    await main();
  } catch (error) {
    const isUsage =
      error instanceof UsageError ||
      error instanceof RangeError ||
      (error instanceof TypeError && 'code' in error && String(error.code).startsWith('ERR_PARSE_ARGS'));
    console.error(`${name}: ${describeError(error)}${isUsage ? `\n${usage}` : ''}`);
    process.exitCode = isUsage ? USAGE_EXIT_CODE : 1;
  }
}

/** Quotes a string if necessary, so that a POSIX shell reads it as one literal word. */
export function toShellWord(text: string): string {
  return /^[\w./:@-]+$/.test(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
