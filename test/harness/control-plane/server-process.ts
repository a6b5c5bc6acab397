import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream } from 'node:fs';
import { readFile } from 'node:fs/promises';

const TERM_GRACE_MS = 3_000;
const LOG_TAIL_CHARACTERS = 4_000;

/** A program that serves until it is stopped, and that never outlives this process. */
export interface ServerProcess {
  readonly pid: number;
  /** @throws Error with the end of its log, when it has ended without having been stopped */
  assertRunning(): void;
  /** Sends the signal, and SIGKILL after 3 s. Idempotent. */
  stop(signal?: 'SIGTERM' | 'SIGKILL'): Promise<void>;
  /** Suspends the process. */
  pause(): void;
  resume(): void;
  /** The end of its output. */
  logTail(): Promise<string>;
}

/** With the small heaps of a test, Go's default spends a third of the time on garbage collection. */
const GO_ENVIRONMENT = { GOGC: '400' };

/** Starts a program whose output goes to a log file. The kernel ends it when this process ends in whatever way. */
export function startServer(name: string, argv: readonly string[], logFile: string): ServerProcess {
  const log = createWriteStream(logFile, { flags: 'a' });
  const child: ChildProcess = spawn('setpriv', ['--pdeathsig', 'KILL', ...argv], {
    env: { ...process.env, ...GO_ENVIRONMENT },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  child.stdout?.pipe(log, { end: false });
  child.stderr?.pipe(log, { end: false });
  const ended = once(child, 'close').then(() => log.end());
  let failure: string | undefined;
  ended.catch((error: unknown) => (failure = String(error)));
  const hasEnded = (): boolean =>
    failure !== undefined || child.exitCode !== null || child.signalCode !== null;
  return {
    pid: child.pid ?? 0,
    assertRunning() {
      if (!hasEnded()) return;
      const how = failure ?? `with ${child.signalCode ?? `code ${String(child.exitCode)}`}`;
      throw new Error(`${name} ended (${how}); its log is ${logFile}`);
    },
    async stop(signal = 'SIGTERM') {
      if (hasEnded()) return;
      child.kill('SIGCONT');
      child.kill(signal);
      const kill = setTimeout(() => child.kill('SIGKILL'), TERM_GRACE_MS);
      await ended.catch(() => undefined);
      clearTimeout(kill);
    },
    pause: () => void child.kill('SIGSTOP'),
    resume: () => void child.kill('SIGCONT'),
    logTail: async () => (await readFile(logFile, 'utf8').catch(() => '')).slice(-LOG_TAIL_CHARACTERS),
  };
}
