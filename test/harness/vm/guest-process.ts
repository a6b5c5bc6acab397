import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { cacheDirectory } from '../../../tools/host/cache.ts';
import { withFileLock } from '../../../tools/host/file-lock.ts';
import type { GuestOutput } from './guest-output.ts';
import type { Progress } from '../../../tools/host/progress.ts';

const DEFAULT_SLOTS = 2;
/** The exit code of flock when the slot is in use. QEMU never returns it. */
const SLOT_TAKEN = 75;
const SLOT_RETRY_MS = 1_000;
/** A guest's timers run in real time, so one that shares its core does more work in total. */
const GUEST_NICENESS = -7;
/** How long a guest may take to power off after reporting its exit code. */
const POWER_OFF_MS = 10_000;
const STDERR_TAIL_CHARACTERS = 4_000;
const ENDING_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

export interface GuestProcess {
  argv: readonly string[];
  env: Readonly<Record<string, string>>;
  /** Removed when a signal terminates this process. */
  directory: string;
  output: GuestOutput;
  timeoutMs: number;
  /** A guest that has not booted by then is started once more, without this limit. */
  bootTimeoutMs: number;
  progress: Progress;
  signal?: AbortSignal;
}

export interface GuestEnd {
  timedOut: boolean;
  stderr: string;
  durationMs: number;
}

/** Runs QEMU until the guest powers off or this process exits. Waits for a free slot first. */
export async function runGuestProcess(guest: GuestProcess): Promise<GuestEnd> {
  const end = await runInFreeSlot(guest, guest.bootTimeoutMs);
  if (!end.timedOut || guest.output.readySeconds !== undefined) return end;
  // An emulated CPU can lose its timer while the kernel boots. The command has not started, so no result is hidden.
  guest.progress(`the guest has not booted after ${Math.round(end.durationMs / 1_000)} s; starting it again`);
  return await runInFreeSlot(guest, guest.timeoutMs);
}

async function runInFreeSlot(guest: GuestProcess, bootTimeoutMs: number): Promise<GuestEnd> {
  await mkdir(dirname(slotFile(0)), { recursive: true });
  const slots = guestSlots();
  let hasReportedWait = false;
  for (;;) {
    for (let slot = 0; slot < slots; slot++) {
      const end = await runInSlot(guest, slotFile(slot), bootTimeoutMs);
      if (end !== undefined) return end;
    }
    if (!hasReportedWait)
      guest.progress(`waiting: ${slots} guests run on this machine (RUNTIME_ENFORCER_GUESTS)`);
    hasReportedWait = true;
    await sleep(SLOT_RETRY_MS);
  }
}

/** The host's limit of concurrent guests. @throws RangeError for an invalid `RUNTIME_ENFORCER_GUESTS` */
export function guestSlots(): number {
  const text = process.env['RUNTIME_ENFORCER_GUESTS'];
  if (text === undefined) return DEFAULT_SLOTS;
  const slots = Number(text);
  if (!Number.isInteger(slots) || slots < 1) {
    throw new RangeError(`RUNTIME_ENFORCER_GUESTS is ${JSON.stringify(text)}: expected a positive integer`);
  }
  return slots;
}

/** Runs work that needs a core, with one guest fewer. If the host has only one slot, it stays free. */
export async function inGuestSlot(work: () => Promise<void>, progress: Progress): Promise<void> {
  const last = guestSlots() - 1;
  if (last === 0) await work();
  else await withFileLock(slotFile(last), work, () => progress('waiting for a guest to end'));
}

function slotFile(slot: number): string {
  return join(cacheDirectory(), 'locks', `guest-${slot}`);
}

async function runInSlot(
  guest: GuestProcess,
  slot: string,
  bootTimeoutMs: number,
): Promise<GuestEnd | undefined> {
  const start = performance.now();
  // setpriv makes the kernel kill QEMU when this process exits. flock execs QEMU, which then holds the slot.
  const dieWithParent = ['--pdeathsig', 'KILL'];
  const holdSlot = ['flock', '--nonblock', '--no-fork', '--conflict-exit-code', String(SLOT_TAKEN), slot];
  // Without the permission, nice prints a warning and keeps the priority.
  const prefer = ['nice', `--adjustment=${GUEST_NICENESS}`];
  const child = spawn('setpriv', [...dieWithParent, ...holdSlot, ...prefer, ...guest.argv], {
    env: { ...process.env, ...guest.env },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  const end = (): void => void child.kill('SIGKILL');
  guest.signal?.addEventListener('abort', end);
  if (guest.signal?.aborted === true) end();
  const removeSignalHandlers = endOnSignals(child, guest.directory);
  let stderr = '';
  let timedOut = false;
  let powerOff: NodeJS.Timeout | undefined;
  const timeOut = (): void => {
    timedOut = true;
    end();
  };
  const deadline = setTimeout(timeOut, guest.timeoutMs);
  const bootDeadline = setTimeout(timeOut, bootTimeoutMs);
  child.stdout.on('data', (chunk: Buffer) => {
    guest.output.push(chunk);
    if (guest.output.readySeconds !== undefined) clearTimeout(bootDeadline);
    if (guest.output.exitCode === undefined) return;
    clearTimeout(deadline);
    powerOff ??= setTimeout(() => child.kill('SIGKILL'), POWER_OFF_MS);
  });
  child.stderr.on('data', (chunk: Buffer) => {
    stderr = (stderr + chunk.toString()).slice(-STDERR_TAIL_CHARACTERS);
  });
  try {
    const [code] = (await once(child, 'close')) as [number | null];
    if (code === SLOT_TAKEN) return undefined;
    return { timedOut, stderr, durationMs: performance.now() - start };
  } finally {
    clearTimeout(deadline);
    clearTimeout(bootDeadline);
    clearTimeout(powerOff);
    guest.signal?.removeEventListener('abort', end);
    removeSignalHandlers();
    child.kill('SIGKILL');
  }
}

function endOnSignals(child: ChildProcess, directory: string): () => void {
  const end = (signal: NodeJS.Signals): void => {
    child.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
    removeHandlers();
    process.kill(process.pid, signal);
  };
  const removeHandlers = (): void => {
    for (const signal of ENDING_SIGNALS) process.off(signal, end);
  };
  for (const signal of ENDING_SIGNALS) process.on(signal, end);
  return removeHandlers;
}
