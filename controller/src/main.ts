import { setFlagsFromString } from 'node:v8';
import { PRODUCT_VERSION } from '@runtime-enforcer/api/platform/version';
import { createLogger } from '@runtime-enforcer/telemetry/logger';
import { describeError, UsageError } from '@runtime-enforcer/api/base/errors';
import { formatFlags } from '@runtime-enforcer/flags/command-line';
import { FLAGS, readControllerOptions } from './options.ts';
import { startController } from './program.ts';

const COMPONENT = 'controller';
/** Kubernetes kills the pod ten seconds after the webhooks' shutdown delay; the lease must be released before. */
const STOP_BUDGET_MS = 9_000;
/** Log output that is buffered for a slow reader. */
const MAX_WAITING_BYTES = 1024 * 1024;
const EXIT_FAILED = 1;
/**
 * These flags collect the heap before it grows much, and the young generation with one thread. They must be set before
 * much is allocated. `--optimize-for-size` would save little more, and spend a third of the processor time on collections.
 */
const HEAP_FLAGS = '--semi-space-growth-factor=1 --heap-growing-percent=30 --no-parallel-scavenge';
/** Each connection holds small buffers, and with each of them the whole pool that it was allocated from. */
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
