import { execFile } from 'node:child_process';
import { setFlagsFromString } from 'node:v8';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { createLogger, type Logger } from '@runtime-enforcer/telemetry/logger';
import { createBoundedOutput } from '../base/bounded-output.ts';
import { startMetrics } from '../base/metrics.ts';
import { probeSupportedNode } from '../node/kernel-side.ts';
import { ensureDirectory } from '../base/writable-directory.ts';
import type { RunOptions } from '../options/run-options.ts';
import type { RunContext } from '../node/run-context.ts';
import { createStopStack } from '../base/stop-stack.ts';
import { once } from 'node:events';

/** How much output may wait to be written, separately for standard output and for standard error. */
const MAX_WAITING_OUTPUT_BYTES = 4 * 1024 * 1024;
const FLUSH_TIMEOUT_MS = 500;

/**
 * The V8 flags that reduce the agent's memory use. They are set after the modules are loaded, but before much is
 * allocated. Setting them earlier would make V8 reject the code cache of Node's own modules, and compile them again.
 */
const START_V8_FLAGS = [
  // Grow the heap slowly, because the memory that it takes while policies load stays resident.
  '--semi-space-growth-factor=1',
  '--heap-growing-percent=50',
  // Use only the interpreter and the compiler Maglev. Once Turbofan has run, 6 MiB of its code stay in the working set.
  // Sparkplug would save an eighth of the processor time in a flood of execs, but it would add 3 MiB and slow the start.
  '--no-turbofan',
  '--no-sparkplug',
  // Optimize only code that runs very often. Optimizing takes time and memory, which code that runs only at startup
  // does not justify.
  '--invocation-count-for-maglev=2500',
  '--no-use-osr',
  // The young generation is small, so one thread collects it faster than several.
  '--no-parallel-scavenge',
  // Do not optimize WebAssembly. Optimizing the HTTP parser of undici would take 17 MiB.
  '--no-wasm-tier-up',
  '--no-wasm-dynamic-tiering',
].join(' ');
/**
 * The V8 flag that is set once the agent is ready. It lets V8 optimize a long loop while the loop runs, because slow
 * loops would delay container starts.
 */
const READY_V8_FLAGS = '--use-osr';
/**
 * The V8 flag that is set once the agent has tried to load its first policies, which on a slow node can be after the
 * agent is ready. It makes full garbage collections rarer, because they delay container starts.
 */
const LOADED_V8_FLAGS = '--heap-growing-percent=100';

/**
 * Runs the agent until SIGTERM or SIGINT and returns the exit code. Rejects if the agent cannot start, or if it fails
 * later, for example because a component does not stop during a handover.
 */
export async function runAgent(
  options: RunOptions,
  findFit: typeof probeSupportedNode = probeSupportedNode,
): Promise<number> {
  const metrics = startMetrics();
  const { counters } = metrics;
  const onOutputError = (): void => counters.add('output_errors');
  const out = createBoundedOutput(process.stdout, MAX_WAITING_OUTPUT_BYTES, onOutputError);
  const errors = createBoundedOutput(process.stderr, MAX_WAITING_OUTPUT_BYTES, onOutputError);
  // In a cluster, log to standard output, where log collectors expect it. A standalone agent prints its violations to
  // standard output, so it logs to standard error.
  const logOutput = options.cluster === undefined ? errors : out;
  const log = createLogger({
    component: 'agent',
    level: options.logLevel,
    output: logOutput,
    onDropped: () => counters.add('log_lines_dropped'),
  });
  const stops = createStopStack((name, error) =>
    log.error({ err: error, part: name }, 'agent component failed to stop'),
  );

  /**
   * Exits after an unexpected error, because the state in memory can no longer be trusted. The kernel keeps enforcing.
   */
  const onFault = (error: unknown): void => {
    log.error({ err: error }, 'agent exits after an internal error; the kernel keeps enforcing');
    void logOutput.flush(FLUSH_TIMEOUT_MS).then(() => process.exit(1));
  };
  process.on('uncaughtException', onFault);
  process.on('unhandledRejection', onFault);

  const termination = watchForTermination();
  const terminated = once(termination, 'abort');
  const context: RunContext = {
    options,
    log,
    metrics,
    out,
    stops,
    termination,
    onStarted: () => setFlagsFromString(READY_V8_FLAGS),
    onPoliciesLoaded: () => setFlagsFromString(LOADED_V8_FLAGS),
  };
  const start = async (): Promise<void> => {
    await ensureDirectory(options.stateDirectory, '--state-dir', 0o700);
    log.info({ version: PRODUCT_VERSION, pid: process.pid, node: process.version }, 'starting agent');
    // Import dynamically, so that the standalone agent does not load the modules for Kubernetes, and vice versa.
    if (options.cluster === undefined) {
      const { startStandalone } = await import('../standalone/run-standalone.ts');
      setFlagsFromString(START_V8_FLAGS);
      await startStandalone(context, findFit);
      context.onPoliciesLoaded();
      context.onStarted();
      log.info({}, 'agent is ready');
      notifySystemd(log);
    } else {
      const { runCluster } = await import('../cluster/run-cluster.ts');
      setFlagsFromString(START_V8_FLAGS);
      await runCluster(context, options.cluster, findFit);
    }
  };

  try {
    await Promise.race([start(), terminated]);
    await terminated;
    log.info({ signal: termination.reason as string, onExit: options.onExit }, 'stopping agent');
    return 0;
  } catch (error) {
    if (termination.aborted) return 0;
    throw error;
  } finally {
    await stops.stop();
    metrics.stop();
    await Promise.all([out.flush(FLUSH_TIMEOUT_MS), errors.flush(FLUSH_TIMEOUT_MS)]);
  }
}

/**
 * Reports readiness to systemd, for a unit with `Type=notify`. It runs `systemd-notify`, because Node cannot write to a
 * Unix datagram socket.
 */
function notifySystemd(log: Logger): void {
  if (!process.env['NOTIFY_SOCKET']) return;
  execFile('systemd-notify', ['--ready'], (err) => {
    if (err) log.error({ err }, 'reporting readiness to systemd failed');
  });
}

/** Handles SIGTERM and SIGINT. The first signal requests a graceful stop, and a second one exits immediately. */
function watchForTermination(): AbortSignal {
  const abort = new AbortController();
  const onSignal = (signal: NodeJS.Signals): void => {
    if (abort.signal.aborted) process.exit(1);
    abort.abort(signal);
  };
  process.on('SIGTERM', onSignal);
  process.on('SIGINT', onSignal);
  return abort.signal;
}
