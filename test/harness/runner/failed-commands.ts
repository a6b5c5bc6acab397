// An assertion on an exit code shows neither the command nor its error. So the harness logs both, and the runner adds
// them to the message of a test that fails.

import { channel } from 'node:diagnostics_channel';

const PREFIX = 'failed command | ';
/** Many tests expect some commands to fail, so the last ones are the likely cause. */
const SHOWN_COMMANDS = 3;
/** In a guest, the tests and their reporter are two bundles in one process, which share no module. */
const FAILED_COMMANDS = channel('runtime-enforcer:failed-command');

interface EndedCommand {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Prints only under vitest, which assigns the output to the running test or set-up. */
export function logIfFailed(argv: readonly string[], { code, stdout, stderr }: EndedCommand): void {
  if (code === 0) return;
  const end = code === null ? 'ended by a signal' : `exit code ${code}`;
  // A terminal, or `2>&1`, leaves the standard error empty.
  const message = `${argv.join(' ')}: ${end}\n${stderr || stdout}`;
  const logged = message.trimEnd().replaceAll(/^/gm, PREFIX);
  FAILED_COMMANDS.publish(logged);
  if (process.env['VITEST'] !== undefined) console.log(logged);
}

/** Returns a function that takes the last commands that have failed in this process since its previous call. */
export function collectFailedCommands(): () => string[] {
  let commands: string[] = [];
  FAILED_COMMANDS.subscribe((logged) => (commands = [...commands, String(logged)].slice(-SHOWN_COMMANDS)));
  return () => commands.splice(0);
}

/**
 * The last commands that {@link logIfFailed} has logged for a test.
 *
 * @param output of vitest's default reporter
 * @param testName undefined for the whole file
 */
export function findFailedCommands(output: string, file: string, testName?: string): string[] {
  const commands: string[] = [];
  for (const block of output.split(/^stdout \| /m)) {
    const [title = '', ...lines] = block.split('\n');
    const isOfTest = testName === undefined || flatten(title).endsWith(flatten(`${file} ${testName}`));
    const logged = lines.filter((line) => line.startsWith(PREFIX));
    if (title.includes(file) && isOfTest && logged.length > 0) commands.push(logged.join('\n'));
  }
  return commands.slice(-SHOWN_COMMANDS);
}

/** The JSON report joins the parts of a test's name with spaces only. */
function flatten(name: string): string {
  return name.replaceAll(' > ', ' ');
}
