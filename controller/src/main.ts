import { setFlagsFromString } from 'node:v8';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { createLogger } from '@runtime-enforcer/telemetry/logger';
import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { formatFlags } from '@runtime-enforcer/flags/command-line';
import { FLAGS, readControllerOptions } from './options.ts';
import { startController } from './program.ts';

const COMPONENT = 'controller';
/**
 * The time that the controller may take to stop after the webhooks' shutdown delay, before it exits by force.
 * Kubernetes would kill the pod after ten seconds.
 */
const STOP_BUDGET_MS = 9_000;
/** The amount of log output that is buffered if stdout is read slowly. Further lines are dropped. */
const MAX_WAITING_BYTES = 1024 * 1024;
const EXIT_FAILED = 1;
/**
 * V8 flags that keep the controller's memory small. They make the garbage collector run before the heap has grown much,
 * and use one thread for young objects. They must be set before much is allocated. `--optimize-for-size` would save
 * little more, and would spend a third of the processor time on garbage collection.
 */
const HEAP_FLAGS = '--semi-space-growth-factor=1 --heap-growing-percent=30 --no-parallel-scavenge';
/**
 * The size of the pools from which Node.js allocates small buffers. It is kept small because every connection holds
 * some small buffers, and each of them keeps its whole pool in memory.
 */
const BUFFER_POOL_BYTES = 8 * 1024;
const STOP_SIGNALS = ['SIGTERM', 'SIGINT'] as const;

async function main(args: readonly string[]): Promise<void> {
  setFlagsFromString(HEAP_FLAGS);
  Buffer.poolSize = BUFFER_POOL_BYTES;
  if (args.includes('--help')) {
    process.stdout.write(`Usage: controller [flags]\n\n${formatFlags(FLAGS)}`);
    return;
  }
  if (args.includes('--version')) {
    process.stdout.write(`${PRODUCT_VERSION}\n`);
    return;
  }
  const options = readControllerOptions(args, process.env);
  const log = createLogger({
    component: COMPONENT,
    level: options.logLevel,
    output: {
      write: (text) => {
        if (process.stdout.writableLength > MAX_WAITING_BYTES) return false;
        process.stdout.write(text);
        return true;
      },
    },
    onDropped: () => undefined,
  });
  const stopped = Promise.withResolvers<NodeJS.Signals>();
  for (const signal of STOP_SIGNALS) process.once(signal, stopped.resolve);
  log.info({ version: PRODUCT_VERSION }, 'starting');
  const controller = await startController(options, log);
  const signal = await stopped.promise;
  log.info({ signal }, 'stopping');
  setTimeout(() => process.exit(EXIT_FAILED), options.webhook.shutdownDelayMs + STOP_BUDGET_MS).unref();
  await controller.stop();
  log.info({}, 'stopped');
}

try {
  await main(process.argv.slice(2));
} catch (error) {
  const hint = error instanceof UsageError ? '\ncontroller --help lists the flags' : '';
  process.stderr.write(`${COMPONENT}: ${describeError(error)}${hint}\n`);
  process.exitCode = EXIT_FAILED;
}
