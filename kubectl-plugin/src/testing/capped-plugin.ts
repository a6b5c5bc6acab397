import { execFile } from 'node:child_process';
import { join } from 'node:path';

const MAIN = join(import.meta.dirname, '../main.ts');
/** Node.js maps this much for compiled code and thread stacks, and uses little of it. */
const RESERVED_MIB = 600;

/** Runs the plugin with caps on its memory and its processor time. Beyond one, `code` is the name of a signal. */
export async function runCapped(
  args: readonly string[],
  { memoryMib, cpuSeconds }: { readonly memoryMib: number; readonly cpuSeconds: number },
): Promise<{ readonly code: number | string; readonly output: string }> {
  const caps = `ulimit -c 0 && ulimit -d ${(RESERVED_MIB + memoryMib) * 1024} && ulimit -t ${cpuSeconds}`;
  return await new Promise((resolve) => {
    execFile(
      'sh',
      ['-c', `${caps} && exec "$@"`, 'sh', process.execPath, MAIN, ...args],
      (error, stdout, stderr) =>
        resolve({ code: error?.signal ?? error?.code ?? 0, output: stdout + stderr }),
    );
  });
}
