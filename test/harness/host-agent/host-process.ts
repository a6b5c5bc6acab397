import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createInterface } from 'node:readline';
import { NODE_ENVIRONMENT } from '../../../tools/release/images/node-runtime.ts';

const READY_TIMEOUT_MS = 120_000;
const STOP_TIMEOUT_MS = 10_000;
const TAIL_LINES = 20;
/** After the second message, the caller asks the readiness probe, which is more exact than the agent's later log line. */
const START_MESSAGES = ['agent is ready', 'agent has started, but is not ready yet'];

/** A line of the agent's log. */
export interface LogLine {
  readonly msg: string;
  readonly port?: number;
  readonly policy?: string;
  readonly policies?: number;
  readonly generation?: number;
}

/** The process of an agent. */
export interface HostProcess {
  readonly pid: number;
  /** The start time, from `performance.now()`. */
  readonly startedMs: number;
  /** Waits for this log message. Rejects with the end of the log if it does not appear. */
  line(message: string): Promise<LogLine>;
  /** Resolves when the agent logs that it is ready. Rejects like {@link line}. */
  ready(): Promise<void>;
  /** Resident memory in bytes, now. */
  residentBytes(): Promise<number>;
  /** Stops the agent gracefully, and kills it after a timeout. */
  stop(): Promise<void>;
}

/**
 * Starts an agent that does not outlive this process.
 * @param options.logsTo the stream with the log; the other one is ignored
 * @param options.onLine called with each log line
 */
export function startHostProcess(options: {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly logsTo: 'stdout' | 'stderr';
  readonly onLine?: (line: LogLine) => void;
}): HostProcess {
  const { command, env, logsTo, onLine } = options;
  const startedMs = performance.now();
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...command], {
    env: { ...process.env, ...NODE_ENVIRONMENT, ...env },
    stdio: ['ignore', logsTo === 'stdout' ? 'pipe' : 'ignore', 'pipe'],
  });
  const ended = new Promise<void>((resolve) => child.once('close', () => resolve()));
  const tail: string[] = [];
  const byMessage = new Map<string, PromiseWithResolvers<LogLine>>();
  const awaited = (message: string): PromiseWithResolvers<LogLine> => {
    const known = byMessage.get(message) ?? Promise.withResolvers<LogLine>();
    byMessage.set(message, known);
    return known;
  };
  const take = (text: string): void => {
    tail.push(text);
    if (tail.length > TAIL_LINES) tail.shift();
    const line = logLine(text);
    if (line === undefined) return;
    awaited(line.msg).resolve(line);
    onLine?.(line);
  };
  for (const output of [child.stdout, child.stderr])
    if (output !== null) createInterface({ input: output }).on('line', take);

  const line = async (message: string): Promise<LogLine> => {
    const { promise, reject } = awaited(message);
    const fail = (how: string): void =>
      reject(new Error(`the agent ${how} "${message}": ${tail.join('\n')}`));
    const timer = setTimeout(() => fail('does not come to'), READY_TIMEOUT_MS);
    void ended.then(() => fail('ended before'));
    try {
      return await promise;
    } finally {
      clearTimeout(timer);
    }
  };
  return {
    startedMs,
    pid: child.pid ?? 0,
    line,
    async ready() {
      await Promise.race(START_MESSAGES.map(line));
    },
    residentBytes: () => residentBytes(child.pid ?? 0),
    async stop() {
      const timer = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS);
      child.kill('SIGTERM');
      await ended;
      clearTimeout(timer);
    },
  };
}

/** Returns undefined for other output. */
function logLine(text: string): LogLine | undefined {
  if (!text.startsWith('{')) return undefined;
  try {
    const line = JSON.parse(text) as LogLine;
    return typeof line.msg === 'string' ? line : undefined;
  } catch {
    return undefined;
  }
}

async function residentBytes(pid: number): Promise<number> {
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  const kib = /^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1];
  if (kib === undefined) throw new Error(`process ${pid} has no resident memory`);
  return Number(kib) * 1024;
}

/** Returns a function for the processor time, in seconds, that the threads of these processes have used since now. */
export function startCpuClock(pids: readonly number[]): () => number {
  const read = (): number => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const start = read();
  return () => read() - start;
}

/** The scheduler's count is exact. That of `stat` has steps of 10 ms. */
export function cpuSeconds(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8').split(' ')[0]))
    .reduce((sum, nanoseconds) => sum + nanoseconds / 1e9, 0);
}

/** The value of the sample with this name and labels in the text of Prometheus metrics. Throws an Error for none. */
export function sampleOf(text: string, sample: string): number {
  const line = text.split('\n').find((each) => each.startsWith(`${sample} `));
  if (line === undefined) throw new Error(`the agent has no metric ${sample}:\n${text}`);
  return Number(line.slice(sample.length + 1));
}
