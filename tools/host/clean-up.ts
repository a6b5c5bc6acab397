/**
 * Cleans up after a script even if a signal ends it. Node runs no `finally` block in that case, so a temporary file or
 * a container that holds a password would stay behind.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { constants, tmpdir } from 'node:os';
import { join } from 'node:path';

const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;
/** Shells report a program that a signal has ended with this number plus the number of the signal. */
const SIGNAL_EXIT_CODE = 128;

/** The clean-ups of the running calls of {@link withCleanUp}, oldest first. */
const pending = new Set<() => Promise<unknown>>();
/** Set by the first signal. The promise never settles, because the process exits first. */
let stopping: Promise<never> | undefined;

/**
 * Calls `use`, and then `cleanUp`. If SIGINT, SIGTERM or SIGHUP arrives in between, it calls `cleanUp` without waiting
 * for `use`, and ends the process. `cleanUp` is called only once.
 */
export async function withCleanUp<Result>(
  use: () => Promise<Result>,
  cleanUp: () => unknown,
): Promise<Result> {
  // After a signal, nothing new may start, because the process would exit without cleaning it up.
  if (stopping !== undefined) await stopping;
  let cleaning: Promise<unknown> | undefined;
  const cleanUpOnce = async (): Promise<unknown> => await (cleaning ??= Promise.resolve(cleanUp()));
  if (pending.size === 0) for (const signal of STOP_SIGNALS) process.on(signal, onSignal);
  pending.add(cleanUpOnce);
  try {
    return await use();
  } finally {
    // After a signal, `use` usually fails because its files or programs are gone. That error would only mislead.
    if (stopping !== undefined) await stopping;
    await cleanUpOnce().finally(() => {
      pending.delete(cleanUpOnce);
      if (pending.size === 0 && stopping === undefined) {
        for (const signal of STOP_SIGNALS) process.off(signal, onSignal);
      }
    });
  }
}

/** Calls `use` with a new directory in `TMPDIR`, and deletes the directory afterwards, or when a signal arrives. */
export async function withTemporaryDirectory<Result>(
  prefix: string,
  use: (directory: string) => Promise<Result>,
): Promise<Result> {
  let created: Promise<string>;
  return await withCleanUp(
    async () => {
      created = mkdtemp(join(tmpdir(), prefix));
      return await use(await created);
    },
    // After a signal, `use` can still be adding a file, which makes an attempt fail.
    async () => await rm(await created, { recursive: true, maxRetries: 3 }),
  );
}

function onSignal(signal: NodeJS.Signals): void {
  stopping ??= cleanUpAndExit(signal);
}

async function cleanUpAndExit(signal: NodeJS.Signals): Promise<never> {
  // The clean-ups run concurrently, so that one which hangs does not hold up the others.
  const results = await Promise.allSettled(Array.from(pending, async (cleanUp) => await cleanUp()));
  for (const result of results) {
    if (result.status === 'rejected')
      console.error(`the clean-up after ${signal} failed: ${String(result.reason)}`);
  }
  process.exit(SIGNAL_EXIT_CODE + constants.signals[signal]);
}
