import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { withCleanUp } from './clean-up.ts';

const STDERR_TAIL_CHARACTERS = 4_000;
const SHOWN_COMMAND_CHARACTERS = 300;

export interface HostCommandOptions {
  cwd?: string;
  /** Variables that the command gets in addition to the environment of this process. */
  env?: Readonly<Record<string, string>>;
  /** Runs the command in a session of its own, so that neither Ctrl-C nor the closing of the terminal interrupts it. */
  detached?: boolean;
}

/**
 * Thrown by {@link runHostCommand} if a command cannot be started, exits with a non-zero code, or is ended by a signal.
 */
export class HostCommandError extends Error {
  readonly stdout: string;

  constructor(argv: readonly string[], reason: string, stdout: string, stderr: string) {
    const command = argv.join(' ');
    const shown =
      command.length > SHOWN_COMMAND_CHARACTERS ? `${command.slice(0, SHOWN_COMMAND_CHARACTERS)}…` : command;
    super(`\`${shown}\` ${reason}${stderr === '' ? '' : `:\n${stderr.trimEnd()}`}`);
    this.name = 'HostCommandError';
    this.stdout = stdout;
  }
}

/**
 * Runs a host command without a shell or standard input.
 *
 * @returns its standard output
 * @throws HostCommandError with the end of its standard error
 */
export async function runHostCommand(
  argv: readonly [string, ...string[]],
  options: HostCommandOptions = {},
): Promise<string> {
  const [program, ...args] = argv;
  const child = spawn(program, args, {
    cwd: options.cwd,
    detached: options.detached,
    env: { ...process.env, ...options.env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const closed = once(child, 'close').catch((cause: unknown) => {
    throw new HostCommandError(argv, 'cannot be started', '', (cause as Error).message);
  });
  const [stdout, stderr] = await Promise.all([text(child.stdout), text(child.stderr), closed]);
  const { exitCode, signalCode } = child;
  if (exitCode === 0) return stdout;
  const reason = signalCode === null ? `exited with code ${String(exitCode)}` : `was ended by ${signalCode}`;
  throw new HostCommandError(argv, reason, stdout, stderr.slice(-STDERR_TAIL_CHARACTERS));
}

/**
 * Runs a host command with the standard input and output of this process. Throws if it fails. If a signal ends this
 * process, the command gets SIGTERM.
 */
export async function runOnTerminal(
  [program, ...args]: readonly [string, ...string[]],
  { env }: Pick<HostCommandOptions, 'env'> = {},
): Promise<void> {
  let child: ChildProcess | undefined;
  const [code] = await withCleanUp(
    async () => {
      child = spawn(program, args, { env: { ...process.env, ...env }, stdio: 'inherit' });
      return (await once(child, 'exit')) as [number | null];
    },
    () => child?.kill(),
  );
  if (code !== 0) throw new Error(`\`${program} ${args[0] ?? ''}\` failed; see its output above`);
}
