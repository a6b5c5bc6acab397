import { CommandError } from '../base/command-error.ts';
import { startMetricsEndpoint, startStatusSocket, type RunContext } from '../node/run-context.ts';
import { OwnerBusyError, type Ownership } from '../kernel/owner-lock.ts';
import { problemOf } from '../base/bounded-file.ts';
import type { probeSupportedNode, SupportedNode } from '../node/kernel-side.ts';
import { ensureDirectory } from '../base/writable-directory.ts';
import { readReleaseFile, describeRelease, waitForReleaseFile } from '../node/release-file.ts';
import { LineFile } from '../violations/line-file.ts';
import { readViolationFile } from '../violations/violation-file.ts';
import { createStandaloneAgent } from './standalone-agent.ts';

/** How long each part of the agent may take to stop. Together these limits are less than 5 seconds. */
const AGENT_STOP_MS = 2_000;
const KERNEL_STOP_MS = 1_000;
const SERVER_STOP_MS = 200;
const FLUSH_TIMEOUT_MS = 500;
/** How long a starting agent waits for the previous agent on this node to exit. */
const HANDOVER_MS = 15_000;

/**
 * Starts the standalone agent, which reads policies from a directory. Each started part is added to `context.stops`, so
 * that the caller can stop it even if this function rejects.
 */
export async function startStandalone(
  context: RunContext,
  findFit: typeof probeSupportedNode,
): Promise<void> {
  const { options, log, metrics, out, stops, termination } = context;
  const { violationsFile, learnDirectory } = options;
  if (learnDirectory !== undefined) await ensureDirectory(learnDirectory, '--learn-dir', 0o755);
  const recovered = violationsFile === undefined ? [] : await recover(violationsFile);
  const file =
    violationsFile === undefined
      ? undefined
      : new LineFile({ file: violationsFile, log, counters: metrics.counters });
  await file?.start();
  if (file !== undefined)
    stops.add('violations file', 2 * FLUSH_TIMEOUT_MS, () => file.stop(FLUSH_TIMEOUT_MS));

  await waitWhileReleased(context);
  const fit = findFit({ options, log, failures: metrics.failures });
  const ownership = await becomeOwner(fit, context);
  stops.add('ownership', SERVER_STOP_MS, () => ownership.release());
  const kernel = await fit.open();
  stops.add('kernel', KERNEL_STOP_MS, () =>
    kernel.close({ release: options.onExit === 'release' && termination.aborted }),
  );
  const agent = createStandaloneAgent({
    options,
    kernel,
    recovered,
    file,
    log,
    metrics,
    writeOut: (text) => out.write(text),
  });
  stops.add('agent', AGENT_STOP_MS, () => agent.stop());
  await startStatusSocket(context, stops, () => agent.status());
  await startMetricsEndpoint(context);
  await agent.start();
}

async function recover(file: string): ReturnType<typeof readViolationFile> {
  try {
    return await readViolationFile(file);
  } catch (cause) {
    throw new CommandError(`cannot read the violations file ${file}: ${problemOf(cause)}`, { cause });
  }
}

async function waitWhileReleased({ options, log, termination }: RunContext): Promise<void> {
  const mark = await readReleaseFile(options.stateDirectory);
  if (mark === undefined) return;
  log.error({}, describeRelease(mark));
  await waitForReleaseFile('removed', options.stateDirectory, termination);
  termination.throwIfAborted();
}

async function becomeOwner(
  fit: SupportedNode,
  { log, termination }: RunContext,
): Promise<Pick<Ownership, 'release'>> {
  const signal = AbortSignal.any([termination, AbortSignal.timeout(HANDOVER_MS)]);
  try {
    return await fit.own({ signal, onWait: (sentence) => log.warn({}, sentence) });
  } catch (error) {
    if (termination.aborted || !signal.aborted) throw error;
    // The previous agent has not released the node's lock in time. Try once more to acquire the lock, without waiting.
    // If that fails too, its error tells the user which agent holds the lock, whereas the timeout error does not.
    return await fit.ownNow().catch((cause: unknown) => {
      throw cause instanceof OwnerBusyError ? new CommandError(cause.message, { cause }) : cause;
    });
  }
}
