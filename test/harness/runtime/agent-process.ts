import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { AGENT } from '../../../tools/release/bundle/agent-program.ts';
import { eventually } from '../runner/eventually.ts';
import { logIfFailed } from '../runner/failed-commands.ts';

/** The bundled agent in a guest. */
export const AGENT_PROGRAM = '/run/payload/agent/agent.mjs';

/** Node's flags, as in the agent's image. */
const NODE_FLAGS = AGENT.nodeFlags ?? [];
/** An agent logs the second message if it has started while it still lacks a policy, for example. */
const STARTED: readonly unknown[] = ['agent is ready', 'agent has started, but is not ready yet'];
const START_BUDGET_MS = 600_000;
const TAIL_LINES = 12;

/** A JSON log line: on standard error in standalone mode, on standard output in a cluster. */
export type LogRecord = Readonly<Record<string, unknown>>;

export interface AgentProcess {
  readonly pid: number;
  readonly log: readonly LogRecord[];
  /** The lines of standard error that are not JSON, such as startup errors. */
  readonly messages: readonly string[];
  /** The lines of standard output: a violation each. */
  readonly output: readonly string[];
  /** Waits for a record with the given fields, from log index `from`. */
  waitFor(fields: LogRecord, budgetMs?: number, from?: number): Promise<LogRecord>;
  /** Waits for a record that contains all the texts, from log index `from`. */
  waitForText(texts: readonly string[], from?: number, budgetMs?: number): Promise<LogRecord>;
  /** For SIGTERM and SIGKILL, also waits for the exit. */
  signal(name: 'SIGTERM' | 'SIGKILL' | 'SIGSTOP' | 'SIGCONT'): Promise<void>;
  /** Resolves when the agent has exited and its output has been read. */
  readonly ended: Promise<void>;
  /** The exit code, or undefined while it runs or if a signal ended it. */
  readonly exitCode: number | undefined;
}

/** Starts the agent without waiting for readiness. */
export function spawnAgent(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
  program = AGENT_PROGRAM,
): AgentProcess {
  const child = spawn(process.execPath, [...NODE_FLAGS, program, ...args], {
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const log: LogRecord[] = [];
  const messages: string[] = [];
  const output: string[] = [];
  createInterface({ input: child.stdout }).on('line', (line) => {
    // Log records have a component; violations do not.
    const record = parseRecord(line);
    if (record?.['component'] === undefined) output.push(line);
    else log.push(record);
  });
  createInterface({ input: child.stderr }).on('line', (line) => {
    const record = parseRecord(line);
    if (record === undefined) messages.push(line);
    else log.push(record);
  });
  return {
    pid: child.pid ?? 0,
    log,
    messages,
    output,
    waitFor: (fields, budgetMs, from = 0) =>
      eventually(
        () => `the agent logs ${JSON.stringify(fields)}; its last lines:\n${tail(log, messages)}`,
        () => log.slice(from).find((record) => hasFields(record, fields)),
        budgetMs,
      ),
    waitForText: (texts, from = 0, budgetMs) =>
      eventually(
        () => `the agent logs ${texts.join(' and ')}; its last lines:\n${tail(log, messages)}`,
        () => log.slice(from).find((record) => texts.every((text) => JSON.stringify(record).includes(text))),
        budgetMs,
      ),
    ended: once(child, 'close').then(() => undefined),
    signal: async (name) => await sendSignal(child, name),
    get exitCode() {
      return child.exitCode ?? undefined;
    },
  };
}

/** Starts the agent and waits until it has started. On failure it is killed, so that the next agent can own the node. */
export async function startAgent(
  args: readonly string[],
  env: Readonly<Record<string, string>> = {},
): Promise<AgentProcess> {
  const agent = spawnAgent(args, env);
  const ended = agent.ended.then(() => {
    throw new Error(`the agent ended before it was ready:\n${tail(agent.log, agent.messages)}`);
  });
  try {
    const started = eventually(
      () => `the agent starts; its last lines:\n${tail(agent.log, agent.messages)}`,
      () => agent.log.find(({ msg }) => STARTED.includes(msg)),
      START_BUDGET_MS,
    );
    await Promise.race([started, ended]);
    return agent;
  } catch (cause) {
    await agent.signal('SIGKILL');
    throw cause;
  }
}

export async function runAgentCommand(
  args: readonly string[],
): Promise<{ exitCode: number | null; stdout: string; stderr: string }> {
  const child = spawn(process.execPath, [...NODE_FLAGS, AGENT_PROGRAM, ...args], {
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const ended = once(child, 'close') as Promise<[number | null]>;
  const [stdout, stderr] = await Promise.all([textOf(child.stdout), textOf(child.stderr)]);
  const [exitCode] = await ended;
  logIfFailed(['agent', ...args], { code: exitCode, stdout, stderr });
  return { exitCode, stdout, stderr };
}

/** Returns the state of each container by its id, as `agent status` reports it. */
export async function readContainerStates(): Promise<ReadonlyMap<string, string>> {
  const { exitCode, stdout, stderr } = await runAgentCommand(['status', '--json']);
  if (exitCode !== 0) throw new Error(`agent status failed: ${stderr}`);
  const { containers } = JSON.parse(stdout) as { containers: { containerId: string; state: string }[] };
  return new Map(containers.map(({ containerId, state }) => [containerId, state]));
}

async function textOf(stream: NodeJS.ReadableStream): Promise<string> {
  let text = '';
  for await (const chunk of stream) text += chunk.toString();
  return text;
}

function hasFields(record: LogRecord, fields: LogRecord): boolean {
  return Object.entries(fields).every(([name, value]) => record[name] === value);
}

function parseRecord(line: string): LogRecord | undefined {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null ? (value as LogRecord) : undefined;
  } catch {
    return undefined;
  }
}

function tail(log: readonly LogRecord[], messages: readonly string[]): string {
  const records = log.slice(-TAIL_LINES).map((record) => JSON.stringify(record));
  return [...records, ...messages.slice(-TAIL_LINES)].join('\n');
}

async function sendSignal(child: ChildProcess, name: NodeJS.Signals): Promise<void> {
  const running = child.exitCode === null && child.signalCode === null;
  if (!running) return;
  const ended = once(child, 'exit');
  child.kill(name);
  if (name === 'SIGTERM' || name === 'SIGKILL') await ended;
}
