import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Native } from './native.ts';

export const DEFAULT_LOCK_PATH = '/run/runtime-enforcer/owner.lock';
/**
 * How often a waiting agent tries to take the lock. It is short, because new containers wait while agents change over.
 */
const POLL_MS = 50;
/** How long a reservation keeps other agents from taking the lock, in case the successor has died or hangs. */
const RESERVATION_MS = 10_000;

/**
 * The right to write the node's maps and read its ring buffers, which only one agent has at a time. The commands `agent
 * override` and `agent release` work without it.
 */
export interface Ownership {
  /** A number that increases by one each time an agent takes the lock. */
  readonly epoch: number;
  /** The agent that held the lock before, if the lock file names its pod. */
  readonly previous?: { readonly pid: number; readonly pod: string } | undefined;
  /**
   * Reserves the lock for the agent to which this agent hands the node. Call it just before the lock is released.
   * Without a reservation, a third agent that stands by could take the lock first.
   */
  reserveFor(successor: { readonly pid: number }): Promise<void>;
  release(): void;
}

/** Thrown when another agent already holds the lock for this node. */
export class OwnerBusyError extends Error {
  override readonly name = 'OwnerBusyError';
}

/** The content of the lock file. */
interface OwnerRecord {
  readonly pid: number;
  readonly epoch: number;
  readonly pod?: string | undefined;
  /** The process for which the owner has reserved the lock, and the end of that reservation in ms since 1970. */
  readonly successor?: { readonly pid: number; readonly untilMs: number } | undefined;
  /**
   * Set if the owner marks its answers for the gate. Only the gate of 0.10.0 reads it, and is open without it. A runtime
   * that has started that gate keeps it through all upgrades, so without this field its node would silently be ungated.
   */
  readonly marks?: true | undefined;
}

/**
 * Takes the lock that makes this process the only agent that enforces on this node. The kernel releases the lock when
 * the process exits.
 * @param wait decides what happens if another agent holds the lock, or if the lock is reserved for another agent. If
 *   `wait` is given, the function calls `onWait` once and waits. Otherwise it rejects with an {@link OwnerBusyError}.
 *   `pod` is recorded for the next owner.
 */
export async function acquireOwnership(
  native: Pick<Native, 'tryLock'>,
  path: string,
  wait?: { readonly signal: AbortSignal; readonly onWait: (sentence: string) => void; readonly pod?: string },
  { marks }: Pick<OwnerRecord, 'marks'> = {},
): Promise<Ownership> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  let waited = false;
  for (;;) {
    const lock = native.tryLock(path);
    const last = await readOwner(path);
    // The agent that made a reservation waits for the lock again only after its successor has exited or is overdue. So
    // its own reservation no longer binds it.
    const isOwnRecord = wait !== undefined && last?.pid === process.pid;
    const reservedFor = isOwnRecord ? undefined : findReservation(last);
    if (lock !== undefined && (reservedFor === undefined || reservedFor === process.pid)) {
      const record: OwnerRecord = { pid: process.pid, epoch: (last?.epoch ?? 0) + 1, pod: wait?.pod, marks };
      await writeFile(path, JSON.stringify(record));
      return {
        epoch: record.epoch,
        previous: last?.pod === undefined ? undefined : { pid: last.pid, pod: last.pod },
        async reserveFor({ pid }) {
          const successor = { pid, untilMs: Date.now() + RESERVATION_MS };
          await writeFile(path, JSON.stringify({ ...record, successor } satisfies OwnerRecord));
        },
        release: () => lock.release(),
      };
    }
    lock?.release();
    const pid = reservedFor ?? last?.pid;
    const who = pid === undefined ? 'another agent' : `the agent with pid ${pid}`;
    if (wait === undefined) {
      throw new OwnerBusyError(
        `${who} enforces on this node already (it holds ${path}); stop that agent first`,
      );
    }
    if (!waited) wait.onWait(`${who} enforces on this node; taking over when it ends`);
    waited = true;
    await delay(POLL_MS, undefined, { signal: wait.signal });
  }
}

/** Returns the ID of the process for which the lock is reserved now, if there is one. */
function findReservation(record: OwnerRecord | undefined): number | undefined {
  if (record?.successor === undefined) return undefined;
  const remainingMs = record.successor.untilMs - Date.now();
  // More time than `RESERVATION_MS` remains if the node's clock was set back. The node must not wait for that long.
  return remainingMs > 0 && remainingMs <= RESERVATION_MS ? record.successor.pid : undefined;
}

async function readOwner(path: string): Promise<OwnerRecord | undefined> {
  try {
    const record: unknown = JSON.parse(await readFile(path, 'utf8'));
    if (typeof record !== 'object' || record === null) return undefined;
    const { pid, epoch, pod, successor } = record as Partial<OwnerRecord>;
    if (!Number.isSafeInteger(pid) || !Number.isSafeInteger(epoch)) return undefined;
    return {
      pid,
      epoch,
      pod: typeof pod === 'string' ? pod : undefined,
      successor: Number.isSafeInteger(successor?.pid) ? successor : undefined,
    } as OwnerRecord;
  } catch {
    // The lock file may be empty or partly written. The kernel's lock alone keeps a second owner out, so that is not an
    // error.
    return undefined;
  }
}
